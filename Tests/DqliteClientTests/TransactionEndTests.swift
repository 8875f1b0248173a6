import DqliteProtocol
import NIOCore
import NIOEmbedded
import TestTraits
import Testing

@testable import DqliteClient

/// Tests how transactions end, and which outcome the client reports.
@Suite(.exclusive) struct TransactionEndTests {
    struct ClosureError: Error {}

    @Test func requestsInTransactionRequireTransaction() async throws {
        let test = try await TestConnection(.protobuf)
        let task = Task {
            try await test.connection.withTransaction { transaction in
                try await transaction.execute("DELETE FROM t")
                _ = try await transaction.query("SELECT 1").collect()
                try await transaction.withPreparedStatement("DELETE FROM s") { _ = try await $0.execute() }
                throw ClosureError()
            }
        }
        func next(_ isInTransaction: Bool, _ body: Response.Body) async throws -> ReceivedRequest {
            let request = try await test.next()
            #expect(request.isInTransaction == isInTransaction, "\(request.body)")
            try await test.respond(to: request, body)
            return request
        }
        #expect(try await next(false, done).sql == "BEGIN IMMEDIATE")
        #expect(try await next(true, done).sql == "DELETE FROM t")
        #expect(try await next(true, part([1])).sql == "SELECT 1")
        _ = try await next(false, .statement(StatementResponse(statementID: 3)))
        #expect(try await next(true, done).body == .exec(ExecRequest(statementID: 3)))
        #expect(try await next(false, .empty(EmptyResponse())).body == .finalize(FinalizeRequest(statementID: 3)))
        #expect(try await next(false, done).sql == "ROLLBACK")
        await #expect(throws: ClosureError.self) { try await task.value }

        async let after = test.connection.execute("DELETE FROM t")
        _ = try await next(false, done)
        _ = try await after
    }

    @Test func commitAndPreparedStatementsRequireTransaction() async throws {
        let test = try await TestConnection(.protobuf)
        let preparing = Task { try await test.connection.prepare("DELETE FROM s") }
        try await test.expect("DELETE FROM s", .statement(StatementResponse(statementID: 3)))
        let statement = try await preparing.value
        async let value: Void = test.connection.withTransaction { _ in _ = try await statement.execute() }
        for isInTransaction in [false, true, true] {
            let request = try await test.next()
            #expect(request.isInTransaction == isInTransaction)
            try await test.respond(to: request, done)
        }
        try await value
    }

    @Test(arguments: bothEncodings)
    func nothingIsSentAfterNodeRollsBack(
        _ encoding: WireEncoding
    ) async throws {
        let codes: [UInt64] = encoding == .dqlite ? [516, 4, 7, 9, 10, 778, 11, 13] : [516]
        for code in codes {
            let test = try await TestConnection(encoding)
            let task = Task {
                try await test.connection.withTransaction { transaction in
                    await #expect(throws: DqliteError.self) {
                        try await transaction.execute("INSERT INTO t VALUES (1)")
                    }
                    let error = await #expect(throws: DqliteError.self) {
                        try await transaction.execute("INSERT INTO t VALUES (2)")
                    }
                    #expect(error?.code == .transactionEnded && error?.outcome == .notCommitted)
                    let query = await #expect(throws: DqliteError.self) { try await transaction.query("SELECT 1") }
                    #expect(query?.code == .transactionEnded)
                }
            }
            try await test.expect("BEGIN IMMEDIATE", done)
            try await test.expect("INSERT INTO t VALUES (1)", failure(code, "it is over", .notCommitted))
            try await test.expect("ROLLBACK", failure(1, "cannot rollback - no transaction is active"))
            let error = await #expect(throws: DqliteError.self) { try await task.value }
            #expect(error?.code == .transactionEnded && error?.outcome == .notCommitted, "\(code)")
            #expect((error?.underlyingError as? DqliteError)?.server?.extendedResultCode == code)
            #expect(try await test.sent().isEmpty)
        }
    }

    @Test func constraintViolationWithRollbackEndsTransaction()
        async throws
    {
        for (sql, ends) in [("INSERT OR ROLLBACK INTO t VALUES (1)", true), ("INSERT INTO t VALUES (1)", false)] {
            let test = try await TestConnection(.dqlite)
            let task = Task {
                try await test.connection.withTransaction { transaction in
                    _ = try? await transaction.execute(DqliteQuery(unsafeSQL: sql))
                }
            }
            try await test.expect("BEGIN IMMEDIATE", done)
            try await test.expect(sql, failure(2067, "UNIQUE constraint failed"))
            try await test.expect(ends ? "ROLLBACK" : "COMMIT", done)
            if ends {
                let error = await #expect(throws: DqliteError.self) { try await task.value }
                #expect(error?.outcome == .notCommitted)
            } else {
                try await task.value
            }
        }
    }

    @Test func errorWhileReadingRowsCanEndTransaction() async throws {
        let test = try await TestConnection(.dqlite)
        let task = Task {
            try await test.connection.withTransaction { transaction in
                _ = try? await transaction.query("SELECT n FROM t").collect()
            }
        }
        try await test.expect("BEGIN IMMEDIATE", done)
        let query = try await test.next()
        try await test.respond(to: query, part([1], more: true))
        try await test.respond(to: query, failure(10, "disk I/O error"))
        try await test.expect("ROLLBACK", done)
        let error = await #expect(throws: DqliteError.self) { try await task.value }
        #expect(error?.code == .transactionEnded)
    }

    @Test func rejectedCommitHasCorrectOutcome() async throws {
        for (encoding, sql, code, outcome) in [
            (WireEncoding.protobuf, "DELETE FROM t", UInt64(516), DqliteError.Outcome.notCommitted),
            (.protobuf, "COMMIT", 516, .unknown), (.protobuf, "DELETE FROM t", 1, .unknown),
            (.dqlite, "DELETE FROM t", 1, .unknown),
        ] {
            let test = try await TestConnection(encoding)
            let task = Task {
                try await test.connection.withTransaction { _ = try await $0.execute(DqliteQuery(unsafeSQL: sql)) }
            }
            try await test.expect("BEGIN IMMEDIATE", done)
            try await test.expect(sql, done)
            try await test.expect("COMMIT", failure(code, "refused", .notCommitted))
            try await test.expect("ROLLBACK", failure(1, "any message"))
            let error = await #expect(throws: DqliteError.self) { try await task.value }
            #expect(error?.outcome == outcome, "\(encoding) \(sql) \(code)")
        }
    }

    @Test func dqliteEncodingHidesOutcomeAfterTriggerRollsBack() async throws {
        for (encoding, outcome) in [(WireEncoding.dqlite, DqliteError.Outcome.unknown), (.protobuf, .notCommitted)] {
            let test = try await TestConnection(encoding)
            let task = Task {
                try await test.connection.withTransaction { transaction in
                    // The node responds as if a trigger had run RAISE(ROLLBACK), which ends the transaction.
                    _ = try? await transaction.execute("INSERT INTO t VALUES (1)")
                    throw ClosureError()
                }
            }
            try await test.expect("BEGIN IMMEDIATE", done)
            try await test.expect("INSERT INTO t VALUES (1)", failure(1811, "no", .notCommitted))
            try await test.expect("ROLLBACK", failure(1, "cannot rollback"))
            let error = await #expect(throws: (any Error).self) { try await task.value }
            if outcome == .unknown {
                #expect((error as? DqliteError)?.outcome == .unknown, "\(encoding)")
            } else {
                #expect(error is ClosureError, "\(encoding)")
            }
        }
    }

    @Test func noStatementOfAnotherTaskFollowsTheEndOfATransaction() async throws {
        let test = try await TestConnection(.dqlite)
        let task = Task {
            try await test.connection.withTransaction { transaction in
                await withTaskGroup(of: Void.self) { group in
                    for number in 1...2 {
                        group.addTask { _ = try? await transaction.execute("INSERT INTO t VALUES (\(number))") }
                    }
                }
            }
        }
        try await test.expect("BEGIN IMMEDIATE", done)
        let first = try await test.next()
        while test.connection.transactionSlot.current?.scheduler.change({ $0.hasWaiters }) != true {
            await Task.yield()
        }
        try await test.respond(to: first, failure(13, "database or disk is full"))
        try await test.expect("ROLLBACK", failure(1, "no transaction"))
        let error = await #expect(throws: DqliteError.self) { try await task.value }
        #expect(error?.outcome == .notCommitted)
    }

    /// Only the end of such a write tells whether it has failed.
    @Test(arguments: bothEncodings, [false, true])
    func commitWaitsForTheUnreadRowsOfAWrite(_ encoding: WireEncoding, fails: Bool) async throws {
        let test = try await TestConnection(encoding)
        let task = Task {
            try await test.connection.withTransaction { _ = try await $0.query("DELETE FROM t RETURNING n") }
        }
        try await test.expect("BEGIN IMMEDIATE", done)
        if encoding == .dqlite { try await test.expectRevisionCheck() }
        let write = try await test.next()
        let state = try #require(test.connection.transactionSlot.current)
        try await test.respond(to: write, part([1], more: true))
        while !state.hasFinished { await Task.yield() }
        try #require(try await test.sent().isEmpty)
        try await test.respond(to: write, fails ? failure(1, "cannot send a row", .notCommitted) : part([2]))
        try await test.expect(fails ? "ROLLBACK" : "COMMIT", done)
        #expect((try? await task.value) == nil ? fails : !fails)
    }

    @Test(arguments: bothEncodings)
    func connectionHasOneOpenTransaction(_ encoding: WireEncoding) async throws {
        let test = try await TestConnection(encoding)
        async let value: Void = test.connection.withTransaction { _ in
            let error = await #expect(throws: DqliteError.self) {
                try await test.connection.withTransaction { _ in Issue.record("the closure ran") }
            }
            #expect(error?.code == .transactionInProgress && error?.outcome == .notCommitted)
        }
        try await test.expect("BEGIN IMMEDIATE", done)
        try await test.expect("COMMIT", done)
        try await value
        async let again: Void = test.connection.withTransaction { _ in }
        try await test.expect("BEGIN IMMEDIATE", done)
        try await test.expect("COMMIT", done)
        try await again
    }

    @Test(arguments: bothEncodings)
    func sendsNoRollbackWithoutBegin(_ encoding: WireEncoding) async throws {
        let test = try await TestConnection(encoding)
        let task = Task {
            withUnsafeCurrentTask { $0?.cancel() }
            try await test.connection.withTransaction { _ in Issue.record("the closure ran") }
        }
        let error = await #expect(throws: DqliteError.self) { try await task.value }
        #expect(error?.code == .cancelled)
        #expect(try await test.sent().isEmpty)
    }

    @Test func canceledTaskWaitsForCommit() async throws {
        let test = try await TestConnection(.protobuf)
        let task = Task { try await test.connection.withTransaction { _ in } }
        try await test.expect("BEGIN IMMEDIATE", done)
        let commit = try await test.next()
        task.cancel()
        try await test.respond(to: commit, done)
        try await task.value
        #expect(try await test.sent().isEmpty)
    }
}
