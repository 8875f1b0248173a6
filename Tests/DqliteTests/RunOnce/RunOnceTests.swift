import Dqlite
import DqliteTesting
import NIOCore
import Synchronization
import TestTraits
import Testing

@testable import DqliteEngine

/// Tests the paths on which only a repeatable closure starts over (rule 82).
@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct RunOnceTests {
    @Test(arguments: Route.writing) func closureStartsOnlyWithTheLock(route: Route) async throws {
        try await route.with { client, witness in
            let isOver = Mutex(false)
            let (starts, start) = AsyncStream.makeStream(of: Void.self)
            // The node refuses a BEGIN that has waited for five seconds, so the client has to send another one.
            async let holder: Void = witness.write { transaction in
                start.yield()
                try await transaction.add(1)
                try await Task.sleep(for: .seconds(isTimeSimulated ? 3 : 0.1))
                try await transaction.add(2)
                try await Task.sleep(for: .seconds(isTimeSimulated ? 3 : 0.1))
                isOver.withLock { $0 = true }
            }
            for await _ in starts.prefix(1) {}
            var runs = 0
            try await client.write { transaction in
                runs += 1
                #expect(isOver.withLock { $0 })
                try await transaction.add(3)
            }
            try await holder
            #expect(runs == 1)
            #expect(try await witness.numbers() == [1, 2, 3])
        }
    }

    @Test(arguments: [false, true]) func onlyTheOutermostCallDecides(repeatable: Bool) async throws {
        try await Route.ownNode.with { client, database in
            var runs = 0
            let count = try? await client.write(repeatable: repeatable) { transaction in
                try await transaction.write(repeatable: !repeatable) { inner in
                    runs += 1
                    try await inner.add(1)
                    if runs == 1 { try database.refuseWrite() }
                    return try await inner.numbers().count
                }
            }
            #expect(repeatable ? runs == 2 && count == 1 : runs == 1 && count == nil)
        }
    }

    @Test func localReadRunsExecuteAndBatches() async throws {
        try await Route.localReads.with { client, _ in
            var (batch, runs) = (DqliteBatch(), 0)
            let sum = batch.add("SELECT sum(n) FROM wide WHERE n <= \(4)")
            try await client.read { transaction in
                runs += 1
                try await transaction.execute("SELECT * FROM wide")
                try await transaction.execute("-- nothing")
                try await transaction.execute("SELECT \(1), ';'; SELECT \(2), \(3); -- the end")
                try await transaction.withPreparedStatement("SELECT ?") { try await $0.execute(1) }
                #expect(try await transaction.execute(batch)[sum].value(as: Int.self) == 10)
                // This error shows that the last statement runs, and with its own value.
                await #expect(throws: DqliteError.self) {
                    try await transaction.execute("SELECT \(1); SELECT abs(\(Int64.min))")
                }
                var writing = batch
                writing.add("DELETE FROM wide")
                let error = await #expect(throws: DqliteError.self) { try await transaction.execute(writing) }
                #expect(error?.server?.resultCodeName == "SQLITE_READONLY" && error?.failedStatement == 1)
            }
            #expect(runs == 1)
        }
    }

    @Test(arguments: [false, true]) func localReadThatNeedsASessionSaysSo(repeatable: Bool) async throws {
        try await Route.localReads.with { client, _ in
            var runs = 0
            do {
                try await client.read(repeatable: repeatable) { transaction in
                    runs += 1
                    try await transaction.execute("SAVEPOINT own; RELEASE own")
                }
                #expect(repeatable && runs == 2)
            } catch let error as DqliteError {
                #expect(!repeatable && runs == 1 && !error.canBeRetried)
                #expect(error.description.contains("needs a session"))
            }
        }
    }

    @Test func memberThatLagsFailsNoClosure() async throws {
        try await TurnCluster.with("CREATE TABLE t (n)") { turns in
            let (id, leader) = (turns.followerIDs[0], turns.leader)
            var settings = DqliteClientConfiguration(seeds: turns.cluster.addresses, database: "test")
            settings.preferredReader = turns.cluster.addresses[Int(id) - 1]
            settings.callTimeout = .seconds(30)
            try await DqliteClient.withClient(configuration: settings, logger: Copies.logger) { client in
                var runs = 0
                // The data of a snapshot is current enough if it was so at the beginning.
                let counts = try await client.reading(.local(maximumLag: .milliseconds(10))).read { transaction in
                    runs += 1
                    let first = try await transaction.numbers()
                    turns.cluster.disconnect(id)
                    try await leader.add(1)
                    try await Task.sleep(for: .milliseconds(50))
                    return [first, try await transaction.numbers()]
                }
                #expect(counts == [[], []] && runs == 1)
                try await client.add(2)
                let numbers = try await client.reading(.local).read { transaction in
                    runs += 1
                    return try await transaction.numbers()
                }
                #expect(numbers == [1, 2] && runs == 2)
                // The client tries the member again after a second.
                try await Task.sleep(for: .milliseconds(1100))
                try await client.withOptimisticTransaction(repeatable: false) { snapshot, writes in
                    runs += 1
                    writes.add("INSERT INTO t VALUES (\(try await snapshot.numbers().count + 1))")
                }
                #expect(try await leader.numbers() == [1, 2, 3])
                #expect(runs == 3)
            }
        }
    }

    @Test(arguments: [Route.ownNode, .socket]) func fullDiskFailsNoRead(route: Route) async throws {
        try await route.with { client, database async throws in
            var runs = 0
            func count(_ transaction: DqliteTransaction) async throws -> Int {
                runs += 1
                _ = try await transaction.numbers()
                try database.refuseWrite()
                return try await transaction.value("SELECT count(*) FROM wide")
            }
            for _ in 0..<3 { #expect(try await client.read(count) == 300) }
            #expect(runs == 3)
        }
    }

    /// One request can check 10,000 reads.
    @Test(arguments: sampled([10_001, 1])) func optimisticConflictIsATemporaryError(reads: Int) async throws {
        try await Route.socket.with { client, witness in
            for conflicts in [true, false] {
                var (source, runs) = ((1...100).makeIterator(), 0)
                do {
                    try await client.withOptimisticTransaction(repeatable: false) { snapshot, writes in
                        runs += 1
                        for _ in 1..<reads { _ = try await snapshot.value("SELECT 1", as: Int.self) }
                        _ = try await snapshot.numbers()
                        if conflicts { try await witness.add(0) }
                        while let item = source.next() { writes.add("INSERT INTO t VALUES (\(item))") }
                    }
                    #expect(!conflicts)
                } catch let error as DqliteError {
                    #expect(conflicts && error.canBeRetried, "\(error)")
                }
                let stored = try await witness.numbers()
                #expect(stored == (conflicts ? [0] : Array(0...100)) && runs == 1)
            }
        }
    }

    @Test func failedQueryOfAnOptimisticTransactionStoresNothing() async throws {
        try await Route.ownNode.with { client, witness in
            var runs = 0
            let error = await #expect(throws: DqliteError.self) {
                try await client.withOptimisticTransaction(repeatable: false) { snapshot, writes in
                    runs += 1
                    _ = try? await snapshot.query("SELECT * FROM missing")
                    writes.add("INSERT INTO t VALUES (1)")
                }
            }
            #expect(error?.message == "no such table: missing" && error?.outcome == .notCommitted && runs == 1)
            let stored = try await witness.numbers()
            #expect(stored == [])
        }
    }

    @Test(.enabled(if: isTimeSimulated, "a slow machine can end any turn"))
    func refutedTurnIsTheLastOneUntilTheLeaderChanges() async throws {
        try await TurnCluster.with(TurnCluster.differingSchema) { turns in
            let first = await turns.run(1, on: [turns.follower]) { transaction, _ in try await transaction.add(-1) }[0]
            let error = #expect(throws: DqliteError.self) { try first.get() }
            #expect(error?.canBeRetried == true && turns.counts.replayed == 1)
            try await Task.sleep(for: .seconds(5))
            for result in await turns.run(10, on: [turns.follower], { try await $0.add($1 + 1) }) { try result.get() }
            #expect(try await turns.leader.numbers() == Array(0...10))
            #expect(turns.counts.replayed == 1)
            _ = try await turns.leader.cluster.transferLeadership(to: turns.followerIDs[1])
            _ = try await turns.follower.write { try await $0.numbers() }
            #expect(turns.counts.replayed == 2)
        }
    }

    @Test func timeZonesDifferIfOneChangeDoes() {
        func digest(summer: Range<Int>) -> UInt64 { TimeZoneDigest.digest { summer.contains($0) ? 7200 : 3600 } }
        let summers = [
            1_700_000_000..<1_710_000_000, 1_700_000_001..<1_710_000_000, 1_700_000_000..<1_710_003_600, 0..<0,
        ]
        #expect(Set(summers.map(digest) + [TimeZoneDigest.digest { _ in 0 }]).count == 5)
        #expect(digest(summer: 0..<0) == TimeZoneDigest.digest { _ in 3600 })
    }
}
