import Dqlite
import Synchronization
import TestSupport
import TestTraits
import Testing

/// An outcome stays true, whatever the closure does afterwards (rule 70).
@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct WholeTransactionTests {
    @Test(.realSockets, arguments: Route.writing) func writeStaysIfItsRowsAreNotRead(route: Route) async throws {
        try await route.with { client, witness async throws in
            try await client.write { transaction in
                let archive: DqliteQuery = "INSERT INTO t SELECT n FROM wide RETURNING n, zeroblob(30000)"
                for try await _ in try await transaction.query(archive) { break }
                try await transaction.execute("DELETE FROM wide")
                _ = try await transaction.query("UPDATE t SET n = -n RETURNING zeroblob(3000)")
            }
            #expect(try await witness.numbers() == Array(-300 ... -1))
        }
    }

    @Test(arguments: Route.writing) func insertOfManyRowsFailsAsAWhole(route: Route) async throws {
        try await route.with { client, witness async throws in
            try await client.write { transaction in
                try await transaction.add(750)
                let error = await #expect(throws: DqliteError.self) {
                    try await transaction.insert(into: "t", columns: ["n"], rows: 0..<2000)
                }
                #expect(error?.violatedConstraint == "t.n" && error?.outcome == .notCommitted)
            }
            #expect(try await witness.numbers().count == 1)
        }
    }

    @Test(arguments: Route.writing) func conflictThatRollsBackNamesOnlyItsColumn(route: Route) async throws {
        try await route.with { client, witness async throws in
            let error = await #expect(throws: DqliteError.self) {
                try await client.write { try await $0.execute("INSERT OR ROLLBACK INTO t VALUES (1), (1)") }
            }
            #expect(error?.violatedConstraint == "t.n")
            #expect(try await witness.numbers() == [])
        }
    }

    @Test(arguments: Route.writing) func failedSavepointsSpareOtherTasks(route: Route) async throws {
        try await route.with { client, witness async throws in
            try await client.write { transaction in
                try await inTasks(40) { number in
                    switch number % 4 {
                    case 0: try await transaction.add(number)
                    // The task belongs to the savepoint, whichever value it uses.
                    case 1: try await transaction.write { _ in try await transaction.add(number) }
                    case 2: _ = try await transaction.read { try await $0.numbers() }
                    default: try? await transaction.write { for _ in 1...2 { try await $0.add(number) } }
                    }
                }
            }
            #expect(try await witness.numbers() == (0..<40).filter { $0 % 4 < 2 })
        }
    }

    @Test(arguments: Route.writing, [false, true])
    func otherTaskWaitsForAnIdleSavepoint(route: Route, writes: Bool) async throws {
        try await route.with { client, witness async throws in
            let (start, starter) = AsyncStream.makeStream(of: Void.self)
            try await client.write { transaction in
                let other = Task {
                    for await _ in start {}
                    if writes { try await transaction.add(1) }
                    return try await transaction.numbers()
                }
                try? await transaction.write { savepoint in
                    try await savepoint.add(2)
                    starter.finish()
                    try await Task.sleep(for: .milliseconds(1500))
                    throw ProgramError()
                }
                let seen = try await other.value
                #expect(seen == (writes ? [1] : []))
            }
            #expect(try await witness.numbers() == (writes ? [1] : []))
        }
    }

    @Test(arguments: [false, true]) func taskForWhichASavepointWaitsFailsWithTheCause(polls: Bool) async throws {
        try await Route.ownNode.with(callTimeout: .seconds(2)) { client, witness async throws in
            let (start, starter) = AsyncStream.makeStream(of: Void.self)
            let hasFailed = Atomic(false)
            try await client.write { transaction in
                try await inTasks(2) { number in
                    guard number == 0 else {
                        for await _ in start {}
                        let error = await #expect(throws: DqliteError.self) { try await transaction.add(1) }
                        #expect(error?.code == .deadlineExceeded && error?.outcome == .notCommitted)
                        #expect(error?.description.contains("another task's nested write or read") == true)
                        return hasFailed.store(true, ordering: .relaxed)
                    }
                    try await transaction.write { savepoint in
                        starter.finish()
                        try await eventually {
                            if polls { _ = try await savepoint.numbers() }
                            return hasFailed.load(ordering: .relaxed)
                        }
                        try await savepoint.add(2)
                    }
                }
            }
            #expect(try await witness.numbers() == [2])
        }
    }

    @Test func otherTaskOutwaitsASavepointThatKeepsWriting() async throws {
        try await Route.ownNode.with(callTimeout: .seconds(2)) { client, witness async throws in
            let (start, starter) = AsyncStream.makeStream(of: Void.self)
            try await client.write { transaction in
                try await inTasks(2) { number in
                    guard number == 0 else {
                        for await _ in start {}
                        return try await transaction.add(0)
                    }
                    try await transaction.write { savepoint in
                        starter.finish()
                        for row in 1...6 { try await savepoint.execute("INSERT INTO t VALUES (\(row) + pause(500))") }
                    }
                }
            }
            #expect(try await witness.numbers() == Array(0...6))
        }
    }

    @Test func nothingSucceedsInASavepointAfterItHasFailed() async throws {
        try await Route.ownNode.with { client, witness async throws in
            let error = await #expect(throws: DqliteError.self) { try await client.write(self.outliveASavepoint) }
            #expect(error?.code == .transactionEnded)
            try await client.write { transaction in
                var escaped: DqliteTransaction?
                try? await transaction.write {
                    escaped = $0
                    throw ProgramError()
                }
                try? await escaped?.add(3)
                try await transaction.add(4)
            }
            #expect(try await witness.numbers() == [4])
        }
    }

    private func outliveASavepoint(_ transaction: DqliteTransaction) async throws {
        let (half, reporter) = AsyncStream.makeStream(of: Void.self)
        var task: Task<Void, any Error>?
        try? await transaction.write { _ in
            task = Task {
                try await transaction.write { inner in
                    reporter.finish()
                    _ = try await inner.execute("INSERT INTO t VALUES (1 + pause(500))")
                }
            }
            for await _ in half {}
            throw ProgramError()
        }
        try await task?.value
    }

    @Test(arguments: Route.writing) func caughtErrorsHideNeitherChangesNorARollback(route: Route) async throws {
        try await route.with { client, witness async throws in
            try await client.execute("CREATE TABLE u (n UNIQUE ON CONFLICT ROLLBACK)")
            var outcome: DqliteError.Outcome?
            let error = await #expect(throws: DqliteError.self) {
                try await client.write { transaction in
                    do throws(DqliteError) {
                        try await transaction.execute("INSERT INTO t VALUES (1); INSERT INTO t VALUES (1)")
                    } catch { outcome = error.outcome }
                    _ = try? await transaction.execute("INSERT INTO u VALUES (1), (1)")
                    try await transaction.add(2)
                }
            }
            #expect(outcome == .unknown && error?.outcome == .notCommitted)
            #expect(try await witness.numbers() == [])
        }
    }

    @Test func halfOfASavepointIsNeverCommitted() async throws {
        try await Route.ownNode.with { client, witness async throws in
            let (half, reporter) = AsyncStream.makeStream(of: Void.self)
            let (rest, starter) = AsyncStream.makeStream(of: Void.self)
            var task: Task<Void, any Error>?
            try? await client.write { transaction in
                task = Task {
                    try await transaction.write { savepoint in
                        try await savepoint.add(1)
                        reporter.finish()
                        for await _ in rest {}
                    }
                }
                for await _ in half {}
            }
            starter.finish()
            await #expect(throws: DqliteError.self) { try await task?.value }
            #expect(try await witness.numbers() == [])
        }
    }

    @Test func moreTasksThanRequestsShareATransaction() async throws {
        try await Route.ownNode.with { client, witness async throws in
            try await client.write { transaction in
                try await inTasks(1200) {
                    try await transaction.execute("INSERT INTO t VALUES (\($0) + pause(\($0 == 0 ? 500 : 0)))")
                }
            }
            #expect(try await witness.numbers().count == 1200)
        }
    }

    @Test(arguments: Route.writing) func loopOverRowsCanPrepareAndInsert(route: Route) async throws {
        try await route.with { client, witness async throws in
            let rows: DqliteQuery = "SELECT n, zeroblob(6000) FROM wide"
            try await client.write { transaction in
                for try await number in try await transaction.values(rows, as: Int.self) where number == 1 {
                    try await transaction.withPreparedStatement("INSERT INTO t VALUES (?)") { try await $0.execute(0) }
                }
                for try await number in try await transaction.values(rows, as: Int.self) where number == 1 {
                    try await transaction.insert(into: "t", columns: ["n"], rows: 1...300)
                }
            }
            #expect(try await witness.numbers() == Array(0...300))
        }
    }

    @Test(arguments: Route.writing, [false, true])
    func interruptedWriteEndsItsTransactionOnce(route: Route, isCanceled: Bool) async throws {
        try await route.with(callTimeout: .seconds(5)) { client, witness async throws in
            var runs = 0
            let error = await #expect(throws: DqliteError.self) {
                try await client.write(repeatable: true) { transaction in
                    runs += 1
                    try await transaction.add(0)
                    await self.stop("SELECT n + pause(10) FROM wide", in: transaction, isCanceled: isCanceled)
                }
            }
            #expect(runs == 1 && error?.canBeRetried == false && error?.outcome == .notCommitted)
            #expect(error?.description.contains("timed out or was canceled") == true)
            #expect(try await witness.numbers() == [])
        }
    }

    @Test(arguments: [Route.ownNode, .socket]) func savepointWithAShortCanceledWriteFailsAlone(route: Route)
        async throws
    {
        try await route.with(callTimeout: .seconds(5)) { client, witness async throws in
            try await client.withTransaction { transaction in
                try await transaction.add(0)
                await self.stop("SELECT n + pause(1) FROM wide", in: transaction, isCanceled: true)
            }
            #expect(try await witness.numbers() == [0])
        }
    }

    /// Inserts rows in a savepoint, stops that after 50 ms, and ignores the error.
    private func stop(_ rows: String, in transaction: DqliteTransaction, isCanceled: Bool) async {
        let options = DqliteCallOptions(timeout: isCanceled ? nil : .milliseconds(50))
        await withTaskGroup(of: Void.self) { group in
            group.addTask {
                _ = try? await transaction.write {
                    try await $0.execute(DqliteQuery(unsafeSQL: "INSERT INTO t " + rows), options: options)
                }
            }
            guard isCanceled else { return }
            try? await Task.sleep(for: .milliseconds(50))
            group.cancelAll()
        }
    }
}
