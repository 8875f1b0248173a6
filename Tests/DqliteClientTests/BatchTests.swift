import DqliteProtocol
import TestTraits
import Testing

@testable import DqliteClient

@Suite(.exclusive) struct BatchTests {
    @Test func statementsAreSentBeforeResponsesArrive() async throws {
        let test = try await TestConnection(.protobuf)
        async let results = test.connection.withTransaction { transaction in
            try await transaction.pipeline(["DELETE FROM a", "DELETE FROM b WHERE id = \(1)"])
        }
        try await test.expect("BEGIN IMMEDIATE", done)
        let requests = [try await test.next(), try await test.next()]
        #expect(requests.map(\.sql) == ["DELETE FROM a", "DELETE FROM b WHERE id = ?"])
        #expect(requests.allSatisfy { $0.isInTransaction })
        for (index, request) in requests.enumerated() {
            try await test.respond(
                to: request, .result(ResultResponse(lastInsertRowID: 0, rowsAffected: UInt64(index))))
        }
        try await test.expect("COMMIT", done)
        #expect(try await results.map(\.changes) == [0, 1])
    }

    @Test func firstErrorIsThrownAndRollsBack() async throws {
        let test = try await TestConnection(.protobuf)
        let task = Task {
            try await test.connection.withTransaction { transaction in
                try await transaction.pipeline(["DELETE FROM a", "DELETE FROM b", "DELETE FROM c"])
            }
        }
        try await test.expect("BEGIN IMMEDIATE", done)
        try await test.expect("DELETE FROM a", done)
        try await test.expect("DELETE FROM b", failure(787, "FOREIGN KEY constraint failed", .notCommitted))
        try await test.expect("DELETE FROM c", failure(1, "no such table: c", .notCommitted))
        try await test.expect("ROLLBACK", done)
        let error = await #expect(throws: DqliteError.self) { try await task.value }
        #expect(error?.isForeignKeyViolation == true && error?.sql == "DELETE FROM b")
    }

    /// Old versions of C dqlite allow only 255 parameters.
    @Test(arguments: [(WireEncoding.protobuf, false), (.dqlite, false), (.dqlite, true)])
    func insertSplitsManyRows(_ encoding: WireEncoding, isOld: Bool) async throws {
        let test = try await TestConnection(encoding)
        async let inserting: Void = test.connection.withTransaction { transaction in
            try await transaction.insert(
                into: "a\"b", columns: ["x", "y"], rows: (0..<1200).map { ($0, "\($0)") })
        }
        try await test.expect("BEGIN IMMEDIATE", done)
        if encoding == .dqlite { try await test.expectRevisionCheck(isOld: isOld) }
        try await test.expect("SAVEPOINT dqlite_1", done)
        for rows in isOld ? Array(repeating: 127, count: 9) + [57] : [500, 500, 200] {
            let request = try await test.next()
            guard case .execSQL(let message) = request.body else {
                Issue.record("\(request.body)")
                return
            }
            #expect(message.sql.hasPrefix("INSERT INTO \"a\"\"b\" (\"x\", \"y\") VALUES (?, ?), (?, ?)"))
            #expect(message.parameters.count == 2 * rows)
            try await test.respond(
                to: request, .result(ResultResponse(lastInsertRowID: 0, rowsAffected: UInt64(rows))))
        }
        if encoding == .protobuf {
            let counts = RowsResponse(columns: ["column1"], values: [.integer(7), .integer(1300)])
            try await test.expect("VALUES (last_insert_rowid()), (total_changes())", .rows(counts))
            let request = try await test.next()
            let state = SessionState(lastInsertRowID: 7, changes: 1200, totalChanges: 1300)
            #expect(request.body == .resumeSession(ResumeSessionRequest(state: state)))
            try await test.respond(to: request, .empty(EmptyResponse()))
        }
        try await test.expect("RELEASE dqlite_1", done)
        try await test.expect("COMMIT", done)
        try await inserting
    }
}
