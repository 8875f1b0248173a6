import DqliteProtocol
import NIOCore
import NIOEmbedded
import TestTraits
import Testing

@testable import DqliteClient

@Suite(.exclusive) struct TransactionTests {
    struct ClosureError: Error {}

    @Test(arguments: bothEncodings)
    func commitsWhenClosureReturns(_ encoding: WireEncoding) async throws {
        let test = try await TestConnection(encoding)
        async let value = test.connection.withTransaction { transaction in
            try await transaction.execute("INSERT INTO t VALUES (1)").lastInsertRowID
        }
        try await test.expect("BEGIN IMMEDIATE", done)
        try await test.expect(
            "INSERT INTO t VALUES (1)", .result(ResultResponse(lastInsertRowID: 9, rowsAffected: 1)))
        try await test.expect("COMMIT", done)
        #expect(try await value == 9)
        #expect(try await test.sent().isEmpty)
    }

    @Test func eachModeSendsItsOwnBegin() async throws {
        for (mode, sql) in [
            (DqliteTransaction.Mode.immediate, "BEGIN IMMEDIATE"), (.deferred, "BEGIN DEFERRED"),
            (.exclusive, "BEGIN EXCLUSIVE"),
        ] {
            let test = try await TestConnection(.protobuf)
            async let value: Void = test.connection.withTransaction(mode) { _ in }
            try await test.expect(sql, done)
            try await test.expect("COMMIT", done)
            try await value
        }
    }

    @Test(arguments: bothEncodings)
    func rollsBackWhenClosureThrows(_ encoding: WireEncoding) async throws {
        let test = try await TestConnection(encoding)
        let task = Task { try await test.connection.withTransaction { _ in throw ClosureError() } }
        try await test.expect("BEGIN IMMEDIATE", done)
        try await test.expect("ROLLBACK", done)
        await #expect(throws: ClosureError.self) { try await task.value }
    }

    @Test(arguments: bothEncodings)
    func rollsBackWhenTaskIsCanceled(_ encoding: WireEncoding) async throws {
        let test = try await TestConnection(encoding)
        let task = Task {
            try await test.connection.withTransaction { transaction in
                try await transaction.execute("UPDATE t SET x = 1")
            }
        }
        try await test.expect("BEGIN IMMEDIATE", done)
        let update = try await test.next()
        task.cancel()
        #expect(try await test.next().isCancellation)
        if encoding == .dqlite {
            try await test.respond(to: update, failure(9, "interrupted"))
            try await test.respond(to: update, .empty(EmptyResponse()))
        }
        try await test.expect("ROLLBACK", done)
        let error = await #expect(throws: DqliteError.self) { try await task.value }
        #expect(error?.code == .cancelled && error?.outcome == .notCommitted)
    }

    @Test func canceledTransactionIsNotCommitted() async throws {
        let test = try await TestConnection(.protobuf)
        let task = Task {
            try await test.connection.withTransaction { _ in withUnsafeCurrentTask { $0?.cancel() } }
        }
        try await test.expect("BEGIN IMMEDIATE", done)
        try await test.expect("ROLLBACK", done)
        let error = await #expect(throws: DqliteError.self) { try await task.value }
        #expect(error?.code == .cancelled)
    }

    @Test func transactionIsUnusableAfterItsClosure() async throws {
        let test = try await TestConnection(.protobuf)
        async let transaction = test.connection.withTransaction { $0 }
        try await test.expect("BEGIN IMMEDIATE", done)
        try await test.expect("COMMIT", done)
        let kept = try await transaction
        let error = await #expect(throws: DqliteError.self) { try await kept.execute("DELETE FROM t") }
        #expect(error?.code == .transactionEnded && error?.outcome == .notCommitted)
        #expect(try await test.sent().isEmpty)
    }

    @Test func failsIfBeginFails() async throws {
        let test = try await TestConnection(.protobuf)
        let task = Task { try await test.connection.withTransaction { _ in Issue.record("the closure ran") } }
        try await test.expect("BEGIN IMMEDIATE", failure(5, "database is locked", .notCommitted))
        let error = await #expect(throws: DqliteError.self) { try await task.value }
        #expect(error?.server?.extendedResultCode == 5 && error?.outcome == .notCommitted)
        #expect(try await test.sent().isEmpty)
    }

    @Test func rollsBackAfterBeginTimesOut() async throws {
        let test = try await TestConnection(.protobuf) { $0.callTimeout = .seconds(1) }
        let task = Task { try await test.connection.withTransaction { _ in Issue.record("the closure ran") } }
        _ = try await test.next()
        await test.channel.testingEventLoop.advanceTime(by: .seconds(1))
        #expect(try await test.next().isCancellation)
        await test.channel.testingEventLoop.advanceTime(by: .seconds(1))
        try await test.expect("ROLLBACK", failure(1, "cannot rollback - no transaction is active"))
        let error = await #expect(throws: DqliteError.self) { try await task.value }
        #expect(error?.code == .deadlineExceeded)
    }

    @Test func rollsBackIfCommitFails() async throws {
        let test = try await TestConnection(.protobuf)
        let task = Task { try await test.connection.withTransaction { _ in } }
        try await test.expect("BEGIN IMMEDIATE", done)
        try await test.expect("COMMIT", failure(787, "FOREIGN KEY constraint failed", .notCommitted))
        try await test.expect("ROLLBACK", done)
        let error = await #expect(throws: DqliteError.self) { try await task.value }
        #expect(error?.server?.extendedResultCode == 787 && error?.outcome == .notCommitted)
    }

    @Test func outcomeIsUnknownIfLeadershipIsLostDuringCommit() async throws {
        let test = try await TestConnection(.dqlite)
        let task = Task { try await test.connection.withTransaction { _ in } }
        try await test.expect("BEGIN IMMEDIATE", done)
        try await test.expect("COMMIT", failure(10506, "leadership lost"))
        try await test.expect("ROLLBACK", failure(10250, "not leader"))
        let error = await #expect(throws: DqliteError.self) { try await task.value }
        #expect(error?.code == .leadershipLost && error?.outcome == .unknown)
        try await test.channel.closeFuture.get()
    }

    @Test func closesConnectionIfRollbackFails() async throws {
        let test = try await TestConnection(.dqlite)
        let task = Task { try await test.connection.withTransaction { _ in throw ClosureError() } }
        try await test.expect("BEGIN IMMEDIATE", done)
        try await test.expect("ROLLBACK", failure(10, "disk I/O error"))
        await #expect(throws: ClosureError.self) { try await task.value }
        try await test.channel.closeFuture.get()
    }

    @Test func failsIfConnectionIsLost() async throws {
        let test = try await TestConnection(.protobuf)
        let task = Task {
            try await test.connection.withTransaction { try await $0.execute("DELETE FROM t") }
        }
        try await test.expect("BEGIN IMMEDIATE", done)
        _ = try await test.next()
        try await test.channel.close()
        let error = await #expect(throws: DqliteError.self) { try await task.value }
        #expect(error?.code == .connectionClosed)
        #expect(error?.outcome == .notCommitted)
    }
}
