import Dqlite
import DqliteTesting
import Foundation
import ServiceLifecycle
import Synchronization
import TestSupport
import TestTraits
import Testing

/// Tests `whileLeading`, and the calls of other copies, through temporary errors and planned changes of the leader.
@Suite(.exclusive, .timeLimit(.minutes(1)))
struct LeaderWorkClusterTests {
    private final class Counter: Sendable {
        private let value = Atomic(0)

        var count: Int { self.value.load(ordering: .relaxed) }

        @discardableResult
        func next() -> Int { self.value.add(1, ordering: .relaxed).newValue }
    }

    private struct Failure: Error {}

    @Test(arguments: [false, true])
    func writeOutlastsLock(inTransaction: Bool) async throws {
        let (locks, sends) = (Counter(), Counter())
        try await DqliteTestCluster.withDatabases(nodes: 1, migrations: Outbox.migrations) {
            $0.callTimeout = .milliseconds(500)
        } running: { database in
            try await database.whileLeading {
                for try await rows in database.observe("SELECT id FROM outbox") where !rows.isEmpty {
                    sends.next()
                    try await eventually { locks.count > 0 }
                    if inTransaction {
                        try await database.withTransaction {
                            _ = try await $0.execute("DELETE FROM outbox", options: .patient)
                        }
                    } else {
                        try await database.execute("DELETE FROM outbox")
                    }
                }
            }
        } _: { cluster in
            let database = try cluster.database(1)
            try await database.post(["one"])
            try await eventually { sends.count == 1 }
            try await database.withTransaction(options: .patient) { _ in
                locks.next()
                try await Task.sleep(for: .seconds(1))
            }
            try await database.waitUntilOutboxIsEmpty()
            #expect(sends.count == 1)
        }
    }

    @Test func writeOutlastsLackOfSpace() async throws {
        let runs = Counter()
        try await DqliteTestCluster.withDatabases(nodes: 1, migrations: Outbox.migrations) {
            $0.makePatient()
            $0.node.limits.databases = 2
        } _: { cluster in
            let database = try cluster.database(1)
            let new = try await database.database(named: "new")
            try await database.database(named: "old").migrate(Outbox.migrations)
            async let working: Void = database.whileLeading {
                runs.next()
                try await new.execute("CREATE TABLE t (x)")
            }
            try await eventually { runs.count == 1 }
            let error = await #expect(throws: DqliteError.self) { try await new.execute("CREATE TABLE u (x)") }
            #expect(error?.server?.resultCodeName == "SQLITE_FULL")
            try await database.deleteDatabase(named: "old")
            try await eventually { try await database.databaseNames() == ["new", "test"] }
            await cluster.stop(1)
            try await working
            #expect(runs.count == 1)
        }
    }

    /// A frozen leader continues in this state until it cancels its work. Its row's ID may belong to a new message.
    @Test(arguments: [false, true])
    func formerLeaderDeletesNothingOnItsSuccessor(hasSteppedDown: Bool) async throws {
        try await DqliteTestCluster.withDatabases(nodes: 2, migrations: Outbox.migrations) {
            $0.makePatient()
        } _: { cluster in
            let (former, address) = (try cluster.database(2), cluster.addresses[1])
            try await former.post(["new"])
            let run = WorkerRun(on: former.client) { hasSteppedDown ? nil : address }
            _ = try await run.perform {
                let options = DqliteCallOptions(timeout: .milliseconds(200))
                _ = try? await former.execute("DELETE FROM outbox", options: options)
                _ = try? await former.withTransaction(options: options) { try await $0.execute("DELETE FROM outbox") }
            }
            #expect(try await former.value("SELECT count(*) FROM outbox", as: Int.self) == 1)
        }
    }

    @Test func onlyTemporaryErrorsRunTheClosureAgain() async throws {
        try await DqliteTestCluster.withDatabases(nodes: 1) { cluster in
            let (database, runs) = (try cluster.database(1), Counter())
            let errors = [
                DqliteError(.deadlineExceeded, outcome: .unknown), DqliteError(.noLeader),
                DqliteError(.sqlite, server: .init(extendedResultCode: 5, message: "")), DqliteError(.leadershipLost),
                DqliteError(.sqlite, server: .init(extendedResultCode: 1, message: "")),
            ]
            let error = await #expect(throws: DqliteError.self) {
                try await database.whileLeading { throw errors[runs.next() - 1] }
            }
            #expect(error?.server?.extendedResultCode == 1)
            await cluster.stop(1)
            try await database.whileLeading { throw Failure() }
        }
    }

    @Test func errorOfWorkFailsTheTest() async throws {
        await #expect(throws: Failure.self) {
            try await DqliteTestCluster.withDatabases(nodes: 1) { _ in
            } running: {
                try await $0.whileLeading { throw Failure() }
            } _: { cluster in
                try await eventually { cluster.node(1)?.status == nil }
                _ = try await cluster.leader()
            }
        }
    }

    /// The rows of one result take much longer than the time limit of the test.
    @Test(arguments: sampled([false, true]))
    func plannedChangesSendNothingTwice(isSendCancelable: Bool) async throws {
        let outbox = Outbox {
            let send: @Sendable () async throws -> Void = { try await Task.sleep(for: .milliseconds(700)) }
            if isSendCancelable { try await send() } else { try await Task { try await send() }.value }
        }
        try await DqliteTestCluster.withDatabases(migrations: Outbox.migrations) {
            $0.makePatient()
        } running: {
            try await outbox.sendOutbox(of: $0)
        } _: { cluster in
            let texts = (1...200).map { "\($0)" }
            try await cluster.database(1).post(texts)
            for change in 0..<3 {
                let count = outbox.sentCount
                try await eventually { outbox.sentCount > count }
                let leader = try await cluster.leader()
                if change == 0 { try await cluster.database(leader % 3 + 1).cluster.transferLeadership() }
                if change == 1 { await cluster.stop(leader) }
            }
            let sent = outbox.sent
            #expect(sent == Array(texts.prefix(sent.count)))
            for id in cluster.ids { cluster.kill(id) }
        }
    }

    @Test func databaseThatStopsFirstLetsTheRowFinish() async throws {
        let outbox = Outbox { try await Task.sleep(for: .milliseconds(200)) }
        try await DqliteTestCluster.withDatabases(nodes: 1, migrations: Outbox.migrations) {
            $0.makePatient()
        } _: { cluster in
            let database = try cluster.database(1)
            try await database.post(["one"])
            async let working: Void = outbox.sendOutbox(of: database)
            try await eventually { outbox.sent == ["one"] }
            await cluster.stop(1)
            try await working
            try await cluster.start(1)
            #expect(try await cluster.database(1).value("SELECT count(*) FROM outbox", as: Int.self) == 0)
        }
    }

    @Test func jobThatIsMarkedFirstIsNotCutOff() async throws {
        let (begun, done) = (Counter(), Counter())
        try await DqliteTestCluster.withDatabases(nodes: 1, migrations: Outbox.migrations) {
            $0.makePatient()
        } running: { database in
            try await database.whileLeading {
                for try await rows in database.observe("SELECT id FROM outbox WHERE text NOTNULL") {
                    for row in rows {
                        try await database.execute("UPDATE outbox SET text = NULL WHERE id = \(row.decode(Int.self))")
                        begun.next()
                        try await Task.sleep(for: .milliseconds(400))
                        done.next()
                    }
                }
            }
        } _: { cluster in
            try await cluster.database(1).post(["a", "b", "c", "d"])
            try await eventually { begun.count > 0 }
        }
        #expect(done.count == 4)
    }

    @Test func closureWithoutLiveQueryIsCanceledButCanWrite() async throws {
        let runs = Counter()
        try await DqliteTestCluster.withDatabases(migrations: Outbox.migrations) {
            $0.makePatient()
        } running: { database in
            try await database.whileLeading {
                guard runs.next() == 1 else { return }
                try? await Task.sleep(for: .seconds(3600))
                try await database.post(["last words"])
            }
        } _: { cluster in
            try await eventually { runs.count == 1 }
            try await cluster.node(1)?.transferLeadership()
            #expect(try await cluster.database(2).value("SELECT count(*) FROM outbox", as: Int.self) == 1)
        }
    }

    @Test func slowRowDelaysTransferOnlyUntilTheTimeout() async throws {
        let outbox = Outbox { try await Task.sleep(for: .seconds(3600)) }
        try await DqliteTestCluster.withDatabases(migrations: Outbox.migrations) {
            $0.makePatient()
            $0.handoverTimeout = .milliseconds(200)
        } running: {
            try await outbox.sendOutbox(of: $0)
        } _: { cluster in
            try await cluster.database(1).post(["one"])
            try await eventually { outbox.sentCount == 1 }
            // After a transfer that fails, the closure runs again.
            await #expect(throws: DqliteNodeError.self) { try await cluster.node(1)?.transferLeadership(to: 9) }
            try await eventually { outbox.sentCount == 2 }
            try await cluster.node(1)?.transferLeadership()
            try await eventually { outbox.sentCount == 3 }
        }
    }

    @Test(arguments: sampled([.protobuf, .dqlite] as [DqliteConnectionConfiguration.Encoding]))
    func callsOfOtherCopiesSurviveShortShutdown(encoding: DqliteConnectionConfiguration.Encoding) async throws {
        try await DqliteTestCluster.withDatabases(migrations: Outbox.migrations) {
            ($0.callTimeout, $0.client.connection.encoding) = (.seconds(50), encoding)
            $0.node.timeouts.shutdown = .milliseconds(1)
        } _: { cluster in
            // The dqlite encoding cannot tell a client that its write is not committed.
            try await self.runLongCalls(in: cluster, writes: encoding == .protobuf) { await cluster.stop($0) }
        }
    }

    /// A `ServiceGroup` cancels the database when another of its services fails.
    @Test func callsOfOtherCopiesSurviveCancellationOfLeader() async throws {
        let failing = Mutex<UInt64?>(nil)
        await #expect(throws: Failure.self) {
            try await DqliteTestCluster.withDatabases(migrations: Outbox.migrations) {
                $0.callTimeout = .seconds(50)
            } running: { database in
                try await eventually {
                    if let id = failing.withLock({ $0 }), id == database.status?.id { throw Failure() }
                    return Task.isShuttingDownGracefully
                }
            } _: { cluster in
                // The error of the work would hide that of a call.
                do {
                    try await self.runLongCalls(in: cluster) { leader in failing.withLock { $0 = leader } }
                } catch {
                    Issue.record(error)
                }
            }
        }
    }

    /// Ends the leader while another copy runs a read, a write, a write that waits for the lock, and a transaction.
    private func runLongCalls(in cluster: DqliteTestCluster, writes: Bool = true, end: (UInt64) async -> Void)
        async throws
    {
        let leader = try await cluster.leader()
        let copy = try cluster.database(leader % 3 + 1)
        // SQLite reads the clock once, so this is endless if it begins before that time, and short afterwards.
        let time = Date().timeIntervalSince1970 + 0.5
        let count: DqliteQuery = """
            WITH n(i) AS (
                SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE (julianday('now') - 2440587.5) * 86400 < \(time)
            ) SELECT count(*) FROM n
            """
        try await withThrowingTaskGroup(of: Void.self) { group in
            let insert: DqliteQuery = "INSERT INTO outbox (text) SELECT (\(count))"
            group.addTask {
                _ = try await copy.withTransaction(.deferred, repeatable: true) {
                    try await $0.value(count, as: Int.self)
                }
            }
            if writes {
                group.addTask { try await copy.execute(insert) }
                group.addTask { try await copy.execute(insert) }
                group.addTask {
                    try await copy.withTransaction(repeatable: true) { _ = try await $0.execute(insert) }
                }
            }
            try await eventually { Date().timeIntervalSince1970 > time + 0.01 }
            await end(leader)
            try await group.waitForAll()
        }
        let texts = try await copy.values("SELECT text FROM outbox", as: String.self).collect()
        #expect(texts == (writes ? ["1", "1", "1"] : []))
    }
}
