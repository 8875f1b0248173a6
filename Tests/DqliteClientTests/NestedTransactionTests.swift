import DqliteProtocol
import NIOCore
import NIOEmbedded
import TestTraits
import Testing

@testable import DqliteClient

@Suite(.exclusive) struct NestedTransactionTests {
    struct ClosureError: Error {}

    @Test(arguments: bothEncodings)
    func nestedTransactionIsSavepoint(_ encoding: WireEncoding) async throws {
        let test = try await TestConnection(encoding)
        async let value: Void = test.connection.withTransaction { transaction in
            try await transaction.withTransaction { nested in
                try await nested.execute("DELETE FROM a")
                await #expect(throws: ClosureError.self) {
                    try await nested.withTransaction { _ in throw ClosureError() }
                }
            }
            try await transaction.execute("DELETE FROM b")
        }
        for sql in [
            "BEGIN IMMEDIATE", "SAVEPOINT dqlite_1", "DELETE FROM a", "SAVEPOINT dqlite_2",
            "ROLLBACK TO dqlite_2; RELEASE dqlite_2", "RELEASE dqlite_1", "DELETE FROM b", "COMMIT",
        ] {
            try await test.expect(sql, done)
        }
        try await value
        #expect(try await test.sent().isEmpty)
    }

    /// The node would compile the statements for each new name, and drop those of the program from its cache.
    @Test func savepointsReuseOnlyReleasedNames() async throws {
        let test = try await TestConnection(.protobuf)
        async let value: Void = test.connection.withTransaction { transaction in
            try? await transaction.withTransaction { _ in throw ClosureError() }
            for _ in 0..<2 { try await transaction.withTransaction { try await $0.withTransaction { _ in } } }
        }
        let undone = ["SAVEPOINT dqlite_1", "ROLLBACK TO dqlite_1; RELEASE dqlite_1"]
        let nested = ["SAVEPOINT dqlite_1", "SAVEPOINT dqlite_2", "RELEASE dqlite_2", "RELEASE dqlite_1"]
        for sql in ["BEGIN IMMEDIATE"] + undone + nested + nested + ["COMMIT"] { try await test.expect(sql, done) }
        try await value
    }

    /// If the outer transaction continued, it would commit the changes of the nested transaction.
    @Test func transactionEndsIfSavepointCannotBeRolledBack() async throws {
        let test = try await TestConnection(.protobuf)
        let task = Task {
            try await test.connection.withTransaction { transaction in
                try? await transaction.withTransaction { _ in throw ClosureError() }
            }
        }
        try await test.expect("BEGIN IMMEDIATE", done)
        try await test.expect("SAVEPOINT dqlite_1", done)
        try await test.expect("ROLLBACK TO dqlite_1; RELEASE dqlite_1", failure(10, "disk I/O error"))
        try await test.expect("ROLLBACK", done)
        let error = await #expect(throws: DqliteError.self) { try await task.value }
        #expect(error?.code == .transactionEnded && error?.outcome == .notCommitted)
    }

    @Test func errorOfStatementHasOutcomeOfTransaction() async throws {
        let other = DqliteError(.connectionClosed, outcome: .unknown)
        for isOther in [false, true] {
            let test = try await TestConnection(.protobuf)
            let task = Task {
                try await test.connection.withTransaction { transaction in
                    do throws(DqliteError) {
                        _ = try await transaction.value("DELETE FROM t RETURNING n", as: String.self)
                    } catch {
                        #expect(error.code == .decoding && error.outcome == .unknown)
                        throw isOther ? other : error
                    }
                }
            }
            try await test.expect("BEGIN IMMEDIATE", done)
            try await test.expect("DELETE FROM t RETURNING n", part([1]))
            try await test.expect("ROLLBACK", done)
            let error = await #expect(throws: DqliteError.self) { try await task.value }
            // An error that does not come from this transaction keeps its outcome.
            #expect(error?.outcome == (isOther ? .unknown : .notCommitted))
        }
    }
}
