import DqliteProtocol
import NIOCore
import NIOEmbedded
import TestTraits
import Testing

@testable import DqliteClient

/// Tests that no call of another task runs in a transaction that the client has begun for itself (rule 70).
@Suite(.exclusive, .timeLimit(.minutes(1))) struct ConnectionGateTests {
    private static let row = "INSERT INTO t VALUES (?)"
    private static let other = "DELETE FROM other"

    /// Returns an INSERT that has a part for each row.
    private static func insert(rows: Int) -> DqliteQuery {
        var query = DqliteQuery(unsafeSQL: "INSERT INTO t ", isReadOnly: false)
        query.append(manyRows: Array(1...rows), "(?)", ifEmpty: "") { $0.append($1) }
        query.finishRows(deferringKeys: false, limits: RowParts.Limits(values: 0, partValues: 1))
        return query
    }

    private func startWaiting(
        on test: TestConnection, _ call: @escaping @Sendable () async throws -> Void
    ) async -> Task<Void, any Error> {
        let task = Task { try await call() }
        while !test.connection.gate.hasWaiters { await Task.yield() }
        return task
    }

    enum Call: CaseIterable { case execute, query, prepared, transaction }

    /// The other call arrives during BEGIN, during a part, or during ROLLBACK.
    @Test(arguments: Call.allCases, 0..<3) func otherCallFollowsTheRollback(_ call: Call, arrival: Int) async throws {
        let test = try await TestConnection(.protobuf)
        let connection: DqliteConnection = test.connection
        let statement = DqlitePreparedStatement(
            connection: connection, sql: Self.other, transaction: nil, response: StatementResponse())
        let inserting = Task { try await connection.execute(Self.insert(rows: 1)) }
        var other: Task<Void, any Error>?
        for (index, sql) in ["BEGIN IMMEDIATE", Self.row, "ROLLBACK"].enumerated() {
            let request = try await test.next()
            #expect(request.sql == sql)
            if index == arrival {
                other = await self.startWaiting(on: test) {
                    switch call {
                    case .execute: try await connection.execute(DqliteQuery(unsafeSQL: Self.other))
                    case .query: _ = try await connection.query(DqliteQuery(unsafeSQL: Self.other)).collect()
                    case .prepared: try await statement.execute()
                    case .transaction: try await connection.withTransaction { _ in }
                    }
                }
            }
            #expect(try await test.sent().isEmpty)
            try await test.respond(to: request, index == 1 ? failure(2067, "UNIQUE constraint failed: t.n") : done)
        }
        await #expect(throws: DqliteError.self) { try await inserting.value }
        let request = try await test.next()
        #expect(!request.isInTransaction)
        try await test.respond(to: request, call == .query ? part([]) : done)
        if call == .transaction { try await test.expect("COMMIT", done) }
        try await other?.value
    }

    @Test func transactionBeginsAfterEarlierCalls() async throws {
        let test = try await TestConnection(.protobuf)
        let earlier = Task { try await test.connection.execute(DqliteQuery(unsafeSQL: Self.other)) }
        let request = try await test.next()
        let batch = await self.startWaiting(on: test) { try await test.connection.execute(DqliteBatch()) }
        #expect(try await test.sent().isEmpty)
        try await test.respond(to: request, done)
        for sql in ["BEGIN IMMEDIATE", "COMMIT"] { try await test.expect(sql, done) }
        _ = try await (earlier.value, batch.value)
    }

    @Test func canceledCallKeepsTheConnectionUntilItsRollback() async throws {
        let test = try await TestConnection(.protobuf)
        let inserting = Task { try await test.connection.execute(Self.insert(rows: 1)) }
        try await test.expect("BEGIN IMMEDIATE", done)
        var request = try await test.next()
        let other = await self.startWaiting(on: test) {
            try await test.connection.execute(DqliteQuery(unsafeSQL: Self.other))
        }
        inserting.cancel()
        try await test.respond(to: request, done)
        repeat { request = try await test.next() } while request.sql == nil
        #expect(request.sql == "ROLLBACK" && test.connection.gate.hasWaiters)
        try await test.respond(to: request, done)
        try await test.expect(Self.other, done)
        try await other.value
        #expect(await #expect(throws: DqliteError.self) { try await inserting.value }?.code == .cancelled)
    }

    @Test(arguments: [DqliteError.Code.cancelled, .deadlineExceeded])
    func callThatStopsWaitingIsNotSent(code: DqliteError.Code) async throws {
        let test = try await TestConnection(.protobuf)
        let inserting = Task { try await test.connection.execute(Self.insert(rows: 1)) }
        try await test.expect("BEGIN IMMEDIATE", done)
        let request = try await test.next()
        let other = await self.startWaiting(on: test) {
            try await test.connection.execute("DELETE FROM t", options: DqliteCallOptions(timeout: .nanoseconds(10)))
        }
        if code == .cancelled { other.cancel() }
        while test.connection.gate.hasWaiters {
            await test.channel.testingEventLoop.advanceTime(by: .nanoseconds(code == .cancelled ? 0 : 1))
        }
        let error = await #expect(throws: DqliteError.self) { try await other.value }
        #expect(error?.code == code && error?.outcome == .notCommitted)
        try await test.respond(to: request, done)
        try await test.expect("COMMIT", done)
        _ = try await inserting.value
        async let next = test.connection.execute(DqliteQuery(unsafeSQL: Self.other))
        try await test.expect(Self.other, done)
        _ = try await next
    }

    /// The 17 parts need two rounds. The statements that count them return 0.
    @Test func commitHasTheTimeOfAllRounds() async throws {
        let test = try await TestConnection(.protobuf) { $0.callTimeout = .seconds(5) }
        let inserting = Task { try await test.connection.write { try await $0.execute(Self.insert(rows: 17)) } }
        var request = try await test.next()
        while request.sql != "COMMIT" {
            let isQuery: Bool = request.sql?.hasPrefix("VALUES") == true
            let body: Response.Body = isQuery ? part([0, 0]) : done
            try await test.respond(to: request, request.sql == nil ? .empty(EmptyResponse()) : body)
            request = try await test.next()
        }
        await test.channel.testingEventLoop.advanceTime(by: .seconds(14))
        try await test.respond(to: request, done)
        _ = try await inserting.value
    }
}
