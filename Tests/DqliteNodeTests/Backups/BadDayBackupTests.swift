import DqliteClient
import DqliteProtocol
import DqliteTesting
import Foundation
import Logging
import NodeProcess
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// A backup gives back what was asked for, or says that it cannot (rule 66).
@Suite(.exclusive, .timeLimit(.minutes(5)))
struct BadDayBackupTests {
    private func count(_ table: String, in file: String) throws -> String? {
        try runSQLite("SELECT count(*) FROM \(table)", in: file).first
    }

    @Test func momentsOfAWrongClockAreRestoredByTheirNumbers() async throws {
        try await BackupSite.with { site in
            try await site.withCluster(nodes: 1) { cluster, client in
                for step in 1...4 {
                    try await client.write(step...step)
                    try await cluster.waitForBackup()
                }
            }
            // The time of a round is only in its name.
            let history = try await DqliteBackupReader(site.settings).history
            let last = try #require(history.rounds.last)
            var wrong = try #require(history.round(numbered: last.number - 2))
            let name = history.name(of: wrong)
            wrong.time.milliseconds += 3_600_000
            try await site.base.put(history.name(of: wrong), bytes: try #require(try await site.base.get(name)))
            try await site.base.delete(name)

            let error = await #expect(throws: DqliteNodeError.self) { try await site.restore(at: last.time) }
            #expect(error?.message.contains("clocks of the leaders differed") == true)
            #expect(error?.message.contains("\(last.number) (\(last.time))") == true)
            #expect(try await site.checkAllMoments().suffix(4) == [1, 2, 3, 4])
        }
    }

    @Test(arguments: [false, true]) func timeInAnOutageIsNoQuietTime(isLong: Bool) async throws {
        try await BackupSite.with { site in
            try await site.withCluster(nodes: 1) { cluster, client in
                try await client.write(1...1)
                try await cluster.waitForBackup()
                try await Task.sleep(for: .seconds(12))
                let quiet = DqliteBackupTime.now
                try await Task.sleep(for: .seconds(1))
                try await site.goDown()
                try await client.write(2...2)
                try await BackupSite.wait { try await cluster.backup().error != "" }
                try await client.write(3...3)
                // Times have whole milliseconds, and the failed round can be in the same one.
                try await Task.sleep(for: .milliseconds(2))
                let lacking = DqliteBackupTime.now
                if isLong { try await BackupSite.wait { try await cluster.backup().behind } }
                try await Task.sleep(for: .seconds(2))
                try await site.comeUp()
                try await cluster.waitForBackup()

                #expect(try self.count("step", in: await site.restore(at: quiet)) == "1")
                let error = await #expect(throws: DqliteNodeError.self) { try await site.restore(at: lacking) }
                #expect(error?.message.contains("the backup was behind from") == true)
                #expect(try await DqliteBackupReader(site.settings).timeline.count { $0.holeSince != nil } == 1)
                #expect(try await site.checkAllMoments().last == 3)
            }
        }
    }

    @Test func quietTimeBeforeAFailoverIsNoHole() async throws {
        try await BackupSite.with { site in
            try await site.withCluster { cluster, client in
                try await client.write(1...1)
                try await cluster.waitForBackup()
                let quiet = DqliteBackupTime.now
                try await Task.sleep(for: .seconds(12))
                // The next leader finds a change as soon as it can read the storage.
                site.state.withLock { $0.hangs = true }
                cluster.kill(try await cluster.leader())
                try await client.write(2...2)
                site.state.withLock { $0.hangs = false }
                try await cluster.waitForBackup()
                #expect(try self.count("step", in: await site.restore(at: quiet)) == "1")
                #expect(try await DqliteBackupReader(site.settings).timeline.allSatisfy { $0.holeSince == nil })
            }
        }
    }

    @Test func lagIsUnknownUntilANewLeaderHasReadTheStorage() async throws {
        try await BackupSite.with { site in
            try await site.withCluster { cluster, client in
                try await client.write(1...1)
                try await cluster.waitForBackup()
                try await site.goDown()
                try await client.write(2...2)
                cluster.kill(try await cluster.leader())
                try await BackupSite.wait { try await cluster.backup().error != "" }
                let status = try await DqliteCluster(members: cluster.addresses, logger: BackupSite.logger).status()
                #expect(status.continuousBackup?.isBehind == true && status.continuousBackup?.lag == nil)
            }
        }
    }

    @Test func errorNamesTheLastMomentOfADeletedDatabase() async throws {
        try await BackupSite.with { site in
            try await site.withCluster(nodes: 1) { cluster, client in
                for step in 1...30 {
                    try await client.write(step...step)
                    if step <= 9 {
                        try await client.database(named: "gone").execute(
                            "CREATE TABLE IF NOT EXISTS t (a); INSERT INTO t VALUES (1)")
                    }
                    if step == 10 { try await client.deleteDatabase(named: "gone") }
                    try await cluster.waitForBackup()
                }
                let message = await #expect(throws: DqliteNodeError.self) { try await site.restore("gone") }?.message
                let number = try #require(message?.firstMatch(of: /point (\d+),/).flatMap { UInt64($0.1) })
                let backup = try await DqliteBackupReader(site.settings)
                try await backup.selecting(moment: number).restore("gone", to: site.path + "/out.db")
                #expect(try self.count("t", in: site.path + "/out.db") == "9")
                #expect(try await backup.selecting(moment: number + 1).databases().databases.map(\.name) == ["ledger"])
                let unknown = await #expect(throws: DqliteNodeError.self) { try await site.restore("never") }?.message
                #expect(unknown?.hasSuffix("choose an earlier time") == true)
            }
        }
    }

    @Test(arguments: sampled([[0, 1, 2], [1, 0, 2], [1, 2, 0]])) func stopsInAnyOrderStoreEverything(order: [Int])
        async throws
    {
        let log = RecordedLog()
        try await BackupSite.with { site in
            try await site.withCluster(logger: Logger(label: "test") { _ in log }) {
                $0.continuousBackup.interval = .seconds(3600)
            } _: { cluster, client in
                try await client.write(1...3)
                let leader = try await cluster.leader()
                let ids = [leader] + cluster.ids.filter { $0 != leader }
                for position in order {
                    await cluster.stop(ids[position])
                    // A leader without a majority steps down meanwhile.
                    try await Task.sleep(for: .seconds(5))
                }
                #expect(try await site.checkAllMoments().last == 3)
                #expect(log.events.withLock { !$0.contains { $0.message.contains("may lack the last changes") } })
            }
        }
    }

    @Test(arguments: [false, true]) func newLeaderStoresItsFirstRoundWithoutAQuorum(listsLate: Bool) async throws {
        try await BackupSite.with { site in
            try await site.withCluster {
                $0.continuousBackup.interval = .seconds(3600)
            } _: { cluster, client in
                try await client.write(1...1)
                let first: UInt64 = try await cluster.leader()
                let member = try #require(cluster.node(first)?.member.withLock { $0 })
                await member.backup.status.storeChanges(within: .seconds(60))
                site.state.withLock { $0.hangs = listsLate }
                try await cluster.node(first)?.transferLeadership(to: nil)
                let leader: UInt64 = try await cluster.leader(except: first)
                if !listsLate { try await cluster.waitForBackup() }
                try await client.write(2...2)
                for id in cluster.ids where id != leader { cluster.kill(id) }
                let driver = try #require(cluster.node(leader)?.member.withLock { $0 }).driver
                // The lease ends before the leadership.
                try await BackupSite.wait {
                    (try? await driver.waitUntilCurrent(atMost: .milliseconds(10), retries: false)) == nil
                }
                site.state.withLock { $0.hangs = false }
                await cluster.stop(leader)
                #expect(try await site.checkAllMoments().last == 2)
            }
        }
    }

    @Test func followerSaysWhatItsFailedLeaderHasLeftOut() async throws {
        let log = RecordedLog()
        try await BackupSite.with { site in
            try await site.withCluster(logger: Logger(label: "test") { _ in log }) {
                $0.continuousBackup.interval = .seconds(3600)
            } _: { cluster, client in
                try await cluster.waitForBackup()
                let leader = try await cluster.leader()
                let followers = cluster.ids.filter { $0 != leader }
                await cluster.stop(followers[0])
                try await client.write(1...3)
                cluster.kill(leader)
                try await Task.sleep(for: .seconds(4))
                log.events.withLock { $0 = [] }
                await cluster.stop(followers[1])
                #expect(log.events.withLock { $0.contains { $0.message.contains("may lack the last changes") } })
            }
        }
    }

    @Test(arguments: [false, true]) func nodeSaysWhetherItsLastChangesAreMissing(hangs: Bool) async throws {
        let log = RecordedLog()
        try await BackupSite.with { site in
            try await site.withCluster(nodes: 1, logger: Logger(label: "test") { _ in log }) { cluster, client in
                try await client.write(1...1)
                try await cluster.waitForBackup()
                site.state.withLock { $0.hangs = hangs }
                try await client.write(2...2)
                await cluster.stop(1)
                let warns = log.events.withLock { $0.contains { $0.message.contains("may lack the last changes") } }
                #expect(warns == hangs)
                #expect(try await site.checkAllMoments().last == (hangs ? 1 : 2))
            }
        }
    }

    @Test func convergesWithoutLocalSpace() async throws {
        try await BackupSite.with { site in
            try await site.withCluster(nodes: 1) { cluster, client in
                // A node cannot create its temporary file in place of a directory.
                let data = try #require(cluster.node(1)?.member.withLock { $0 }).directory.path
                try FileManager.default.createDirectory(
                    atPath: data + "/round.partial", withIntermediateDirectories: false)
                try await client.execute("CREATE TABLE ballast AS SELECT randomblob(1500000) AS value")
                try await client.execute("CREATE TABLE hot AS SELECT randomblob(200000) AS value")
                let end = ContinuousClock.now + .seconds(20)
                while .now < end, (try? await site.restore()) == nil {
                    try await client.execute("UPDATE hot SET value = randomblob(200000)")
                }
                #expect(.now < end)
            }
        }
    }

    @Test func keepsTheLastStateOfADatabaseWithoutABase() async throws {
        try await BackupSite.with { site in
            try await site.withCluster(nodes: 1, configure: { $0.continuousBackup.retention = .seconds(2) }) {
                cluster, client in
                let large = try await client.database(named: "large")
                try await large.execute("CREATE TABLE t AS SELECT 'old' AS a, randomblob(1500000) AS value")
                try await cluster.waitForBackup()
                try await large.execute("UPDATE t SET a = 'new'")
                try await cluster.waitForBackup()
                site.state.withLock { $0.refuses = { $0.contains("/bases/") } }
                try await large.execute("UPDATE t SET a = 'bad', value = randomblob(1500000)")
                var step = 0
                try await BackupSite.wait {
                    step += 1
                    // A database that stayed would need its old rounds, because it gets no base either.
                    try await client.database(named: "brief-\(step)").execute("CREATE TABLE t (a)")
                    try await Task.sleep(for: .milliseconds(200))
                    try await client.deleteDatabase(named: "brief-\(step)")
                    return try await cluster.backup().error.contains("\"large\" cannot be restored")
                }
                let backup = try await DqliteBackupReader(site.settings)
                let message = await #expect(throws: DqliteNodeError.self) { try await site.restore("large") }?.message
                let number = try #require(message?.split(separator: "--moment ").last.flatMap { UInt64($0) })
                #expect(number < backup.timeline[0].number)
                try await backup.selecting(moment: number).restore("large", to: site.path + "/out.db")
                #expect(try runSQLite("SELECT a FROM t", in: site.path + "/out.db") == ["new"])
            }
        }
    }

    @Test func fullStorageRecoversWhenMomentsExpire() async throws {
        try await BackupSite.with { site in
            try await site.withCluster(nodes: 1, configure: { $0.continuousBackup.retention = .seconds(8) }) {
                cluster, client in
                try await client.write(1...1)
                for _ in 0..<4 {
                    try await client.execute("REPLACE INTO item VALUES (1000, randomblob(1500000))")
                    try await cluster.waitForBackup()
                }
                try await client.execute("DELETE FROM item WHERE rowid = 1000")
                try await cluster.waitForBackup()
                // The storage accepts nothing, not even an empty object, until something is deleted.
                site.state.withLock { $0.isFull = true }
                try await client.write(2...2)
                try await BackupSite.wait { try await cluster.backup().error != "" }
                try await cluster.waitForBackup()
                #expect(try self.count("step", in: await site.restore()) == "2")
                try await BackupSite.wait { try await !site.objects(in: "oldest").isEmpty }
                #expect(try await DqliteBackupReader(site.settings).check() == [])
            }
        }
    }

    @Test func restoreReplacesOnlyADatabaseOutsideOfDataDirectories() async throws {
        try await BackupSite.with { site in
            try await site.withCluster(nodes: 1) { cluster, client in
                try await client.write(1...1)
                try await cluster.waitForBackup()
                let (backup, files) = (try await DqliteBackupReader(site.settings), FileManager.default)
                let data = try #require(cluster.node(1)?.member.withLock { $0 }).directory.path
                try files.createSymbolicLink(atPath: site.path + "/link", withDestinationPath: data + "/databases")
                for path in [data + "/databases/ledger", data + "/new", site.path + "/link/new"] {
                    let error = await #expect(throws: DqliteNodeError.self) {
                        try await backup.restore("ledger", to: path)
                    }
                    #expect(error?.message.contains("dqlite import") == true)
                }
                await #expect(throws: DqliteNodeError.self) { try await backup.restoreAll(to: data + "/all") }
                #expect(!files.fileExists(atPath: data + "/all"))

                let file = URL(filePath: site.path + "/out.db")
                for text in ["notes", "a text that is longer than the header of a database"] {
                    try Data(text.utf8).write(to: file)
                    await #expect(throws: DqliteNodeError.self) { try await site.restore() }
                    #expect(try String(contentsOf: file, encoding: .utf8) == text)
                }
                try Data().write(to: file)
                for _ in 0..<2 { #expect(try self.count("step", in: await site.restore()) == "1") }
            }
        }
    }
}
