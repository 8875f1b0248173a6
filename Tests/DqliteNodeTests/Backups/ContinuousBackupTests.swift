import DqliteClient
import DqliteLog
import DqliteProtocol
import DqliteRaft
import DqliteTesting
import Foundation
import Logging
import NodeProcess
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// `scripts/test-s3` runs these tests against MinIO and a stand-in for AWS too.
@Suite(.exclusive, .timeLimit(.minutes(5)))
struct ContinuousBackupTests {
    /// Makes a database larger than those that a round stores whole, with the small sizes of the tests.
    private static let ballast: DqliteQuery = "CREATE TABLE ballast AS SELECT randomblob(1500000) AS value"

    @Test(arguments: sampled([1, 2] as [UInt64])) func everyMomentIsAPrefixOfTheTransactions(seed: UInt64) async throws
    {
        try await BackupSite.with { site in
            try await site.withCluster { cluster, client in
                var random = SeededRandom(seed: seed)
                var (step, isDown) = (0, false)
                for fault in (0..<9).shuffled(using: &random) + (0..<5).map({ _ in random.below(9) }) {
                    for _ in 0..<4 {
                        try await client.write(step + 1...step + 3)
                        step += 3
                        try await Task.sleep(for: .milliseconds(random.below(150)))
                    }
                    let (leader, any) = (try await cluster.leader(), cluster.ids[random.below(3)])
                    switch fault {
                    case 0: try? await cluster.node(leader)?.transferLeadership()
                    case 1, 2:
                        cluster.kill(fault == 1 ? leader : any)
                        try await cluster.start(fault == 1 ? leader : any)
                    case 3:
                        await cluster.stop(leader)
                        try await cluster.start(leader)
                    case 4:
                        try await isDown ? site.comeUp() : site.goDown()
                        isDown.toggle()
                    case 5: _ = try? await client.execute("VACUUM")
                    case 6: site.state.withLock { $0.failing = $0.failing.isEmpty ? ["put"] : [] }
                    case 7:
                        // The leader continues to store rounds, while another one has begun.
                        cluster.disconnect(leader)
                        _ = try await cluster.leader(except: leader)
                        cluster.reconnect(leader)
                    default:
                        let file = site.path + "/import.db"
                        try Data().write(to: URL(filePath: file))
                        try runSQLite((1...step).map(Ledger.transaction).joined(separator: ";"), in: file)
                        if random.once(in: 2) { try? await client.deleteDatabase(named: "ledger") }
                        try await BackupSite.wait {
                            (try? await client.importDatabase(named: "ledger", from: file, replacing: true)) != nil
                        }
                    }
                    // Most faults of the storage last for one more fault of the cluster.
                    guard ![4, 6].contains(fault) else { continue }
                    site.state.withLock { $0.failing = [] }
                    if exchange(&isDown, with: false) { try await site.comeUp() }
                }
                site.state.withLock { $0.failing = [] }
                if isDown { try await site.comeUp() }
                try await cluster.waitForBackup()
                let steps = try await site.checkAllMoments()
                #expect(steps.last == step && Set(steps).count > 10)
                #expect(try await !site.objects(in: "bases").isEmpty)
            }
        }
    }

    @Test(.realSockets) func restoresTheTimeBeforeAMistake() async throws {
        try await BackupSite.with { site in
            try await site.withCluster(nodes: 1) { cluster, client in
                let start = DqliteBackupTime(milliseconds: DqliteBackupTime.now.milliseconds - 1)
                try await client.write(1...20)
                try await cluster.waitForBackup()
                let before = DqliteBackupTime.now
                try await BackupSite.wait { DqliteBackupTime.now > before }
                try await client.execute("DELETE FROM item")
                try await cluster.waitForBackup()
                #expect(try runSQLite("SELECT count(*) FROM item", in: await site.restore()) == ["0"])
                try await client.deleteDatabase(named: "ledger")
                try await BackupSite.wait { try await DqliteBackupReader(site.settings).databases().databases.isEmpty }

                var ledger = try Ledger(path: site.path + "/plain.db")
                #expect(try ledger.check(await site.restore(at: before)) == 20)
                let deleted = await #expect(throws: DqliteNodeError.self) { try await site.restore() }
                #expect(deleted?.message.contains("choose an earlier time") == true)
                let early = await #expect(throws: DqliteNodeError.self) { try await site.restore(at: start) }
                #expect(early?.message.contains("no restore point that early") == true)
            }
        }
    }

    @Test func rollingRestartStoresNoBaseAndLosesNoChange() async throws {
        try await BackupSite.with { site in
            // Only a transfer or a stop causes further rounds.
            try await site.withCluster(configure: { $0.continuousBackup.interval = .seconds(3600) }) {
                cluster, client in
                try await client.execute(Self.ballast)
                try await client.write(1...1)
                let member = try #require(cluster.node(try await cluster.leader())?.member.withLock { $0 })
                try await BackupSite.wait {
                    await member.backup.status.storeChanges(within: .seconds(5))
                    return try await cluster.backup().lagMilliseconds == 0
                }
                let bases = try await site.objects(in: "bases")
                #expect(!bases.isEmpty)
                for (position, id) in [3, 2, 1, 2, 3].enumerated() {
                    try await client.write(position + 2...position + 2)
                    await cluster.stop(UInt64(id))
                    try await cluster.start(UInt64(id))
                    try await cluster.waitUntilEqual()
                    // The node knows no change from before its start.
                    try await cluster.makeLeader(UInt64(id))
                    try await cluster.waitForBackup()
                }
                try await client.write(7...7)
                for id in cluster.ids { await cluster.stop(id) }
                #expect(try await site.objects(in: "bases") == bases)
                #expect(try await site.checkAllMoments().last == 7)
            }
        }
    }

    @Test func oneRequestServesAllTenantsAndAnIdleClusterStoresNothing() async throws {
        try await BackupSite.with { site in
            try await site.withCluster(nodes: 1) {
                ($0.continuousBackup.sizes, $0.continuousBackup.interval) = (.init(), .seconds(3600))
                $0.storage.checkpointPages = 1
            } _: { cluster, client in
                let member = try #require(cluster.node(1)?.member.withLock { $0 })
                // A node keeps fewer idle databases open than these, and a restore opens fewer files at once.
                let names = (0..<sized(20, full: 140)).map { "tenant \($0)" } + ["Caf\u{E9}", "Cafe\u{301}"]
                for sql in ["CREATE TABLE t AS SELECT 0 AS a", "UPDATE t SET a = a + NUMBER"] {
                    try await cluster.waitForBackup()
                    let before = site.requests.count { $0.method == "put" }
                    for (number, name) in names.enumerated() {
                        let query = DqliteQuery(unsafeSQL: sql.replacing("NUMBER", with: "\(number + 1)"))
                        try await client.database(named: name).execute(query)
                    }
                    await member.backup.status.storeChanges(within: .seconds(60))
                    #expect(site.requests.count { $0.method == "put" } == before + 1)
                }
                try await BackupSite.wait { site.requests.count { $0.method == "list" } == 5 }
                let count = site.requests.count
                for _ in 0..<360 { await member.backup.status.storeChanges(within: .seconds(60)) }
                #expect(site.requests.count == count)

                try await DqliteBackupReader(site.settings).restoreAll(to: site.path + "/all")
                let files = try BackupFolder.databases(in: site.path + "/all")
                #expect(files.count == names.count)
                for (name, file) in files {
                    let number = try #require(names.firstIndex { $0.utf8.elementsEqual(name.utf8) })
                    #expect(try runSQLite("SELECT a FROM t", in: file) == ["\(number + 1)"])
                }
            }
        }
    }

    @Test(arguments: sampled([false, true])) func absentStorageDelaysNoWriteAndShowsInTheReport(hangs: Bool)
        async throws
    {
        try await BackupSite.with { site in
            try await site.withCluster(nodes: 1) { cluster, client in
                try await client.write(1...5)
                try await cluster.waitForBackup()
                if hangs { site.state.withLock { $0.hangs = true } } else { try await site.goDown() }
                var step = 5
                try await BackupSite.wait {
                    step += 1
                    try await client.write(step...step)
                    try await Task.sleep(for: .milliseconds(200))
                    return try await cluster.backup().behind
                }
                let report = try await cluster.backup()
                #expect(report.lagMilliseconds > 10_000 && report.error.isEmpty == hangs && step > 10)
                #expect(!report.error.contains(BackupSite.keys.id))
                if hangs { site.state.withLock { $0.hangs = false } } else { try await site.comeUp() }
                try await cluster.waitForBackup()
                #expect(try await cluster.backup().error == "")
                #expect(try await site.checkAllMoments().last == step)
            }
        }
    }

    @Test func deletesOnlyWhatNoRetainedMomentNeeds() async throws {
        try await BackupSite.with { site in
            site.state.withLock { $0.failing = ["delete"] }
            try await site.withCluster(nodes: 1, configure: { $0.continuousBackup.retention = .seconds(2) }) {
                cluster, client in
                try await client.database(named: "idle").execute("CREATE TABLE t AS SELECT 'kept' AS a")
                try await client.database(named: "gone").execute("CREATE TABLE t AS SELECT 'a secret' AS a")
                try await cluster.waitForBackup()
                #expect(try await site.contains("a secret"))
                try await client.deleteDatabase(named: "gone")
                var step = 0
                func write(until condition: () async throws -> Bool) async throws {
                    try await BackupSite.wait {
                        step += 1
                        try await client.write(step...step)
                        try await Task.sleep(for: .milliseconds(50))
                        return try await condition()
                    }
                }
                try await write { try await cluster.backup().error != "" }
                let old = Set(try await site.objects(in: "rounds"))
                site.state.withLock { $0.failing = [] }
                try await write { try await old.isDisjoint(with: site.objects()) }
                try await cluster.waitForBackup()
                await cluster.stop(1)

                let moments = try await DqliteBackupReader(site.settings).moments
                #expect(moments[0].milliseconds <= DqliteBackupTime.now.milliseconds - 2000)
                let steps = try await site.checkAllMoments()
                #expect(steps.count == moments.count && steps[0] > 1 && steps.last == step)
                #expect(try runSQLite("SELECT a FROM t", in: await site.restore("idle", at: moments[0])) == ["kept"])
                #expect(try await !site.contains("a secret"))
            }
        }
    }

    /// The round with the deleted database also has the only copy of another one.
    @Test func deletedDatabaseExpiresInAnIdleCluster() async throws {
        try await BackupSite.with { site in
            try await site.withCluster(nodes: 1) {
                ($0.continuousBackup.interval, $0.continuousBackup.retention) = (.milliseconds(500), .seconds(8))
            } _: { cluster, client in
                try await cluster.waitForBackup()
                try await client.database(named: "idle").execute("CREATE TABLE t AS SELECT 'kept' AS a")
                try await client.database(named: "gone").execute("CREATE TABLE t AS SELECT 'a secret' AS a")
                try await cluster.waitForBackup()
                let start: ContinuousClock.Instant = .now
                try await client.deleteDatabase(named: "gone")
                while try await site.contains("a secret") {
                    try #require(.now - start < .seconds(30))
                    try await Task.sleep(for: .milliseconds(500))
                }
                #expect(.now - start >= .seconds(8))
                #expect(try runSQLite("SELECT a FROM t", in: await site.restore("idle")) == ["kept"])
            }
        }
    }

    /// Each start stores an idle round at once, and each run ends before the next one is due.
    @Test func deletedDatabaseExpiresAlthoughTheNodeRunsOnlyBriefly() async throws {
        try await BackupSite.with { site in
            try await site.withCluster(nodes: 1) {
                $0.continuousBackup.retention = .seconds(24)
            } _: { cluster, client in
                try await client.database(named: "gone").execute("CREATE TABLE t AS SELECT 'a secret' AS a")
                try await cluster.waitForBackup()
                let start: ContinuousClock.Instant = .now
                try await client.deleteDatabase(named: "gone")
                while try await site.contains("a secret") {
                    try #require(.now - start < .seconds(45))
                    await cluster.stop(1)
                    try await Task.sleep(for: .milliseconds(1200))
                    try await cluster.start(1)
                    try await Task.sleep(for: .seconds(2))
                }
                #expect(.now - start >= .seconds(24))
            }
        }
    }

    @Test(arguments: sampled(["bases", "part", "rounds", "newest"])) func nextLeaderReplacesLostObjects(kind: String)
        async throws
    {
        try await BackupSite.with { site in
            try await site.withCluster(nodes: 1) { cluster, client in
                try await client.execute(Self.ballast)
                for step in 1...3 {
                    try await cluster.waitForBackup()
                    try await client.write(step...step)
                }
                await cluster.stop(1)
                let names = try await site.objects(in: ["bases", "part"].contains(kind) ? "bases" : "rounds").filter {
                    $0.contains(".") == (kind == "part")
                }
                if kind == "newest" {
                    try await site.base.put(try #require(names.last), bytes: [1, 2, 3])
                } else {
                    try await site.base.delete(try #require(names.dropLast(kind == "rounds" ? 1 : 0).last))
                }
                await #expect(throws: DqliteNodeError.self) { try await site.restore() }
                try await cluster.start(1)
                try await cluster.waitForBackup()
                var ledger = try Ledger(path: site.path + "/plain.db")
                #expect(try ledger.check(await site.restore()) == 3)
            }
        }
    }

    @Test func leaderNoticesThatTheStorageWasEmptied() async throws {
        try await BackupSite.with { site in
            try await site.withCluster(nodes: 1) { cluster, client in
                try await client.execute(Self.ballast)
                try await cluster.waitForBackup()
                for name in try await site.objects() { try await site.base.delete(name) }
                var step = 0
                try await BackupSite.wait {
                    step += 1
                    try await client.write(step...step)
                    try await cluster.waitForBackup()
                    return (try? await site.restore()) != nil
                }
                var ledger = try Ledger(path: site.path + "/plain.db")
                #expect(try ledger.check(site.path + "/out.db") == step)
            }
        }
    }

    @Test func directoryThatHasVanishedIsNotCreatedAgain() async throws {
        try await withTemporaryDirectoryAsync { path in
            let storage = DqliteBackupDirectory(path + "/backup")
            try await storage.put("a/b/1", bytes: [1])
            try FileManager.default.removeItem(atPath: path + "/backup")
            await #expect(throws: DqliteNodeError.self) { try await storage.put("a/b/2", bytes: [2]) }
            try FileManager.default.createDirectory(atPath: path + "/backup", withIntermediateDirectories: false)
            try await storage.put("a/b/2", bytes: [2])
            #expect(try await storage.list(prefix: "a") == ["a/b/2"])
        }
    }

    /// - Parameter writes: The number of writes with which the older directory overtakes the backup during an outage.
    @Test(arguments: sampled([0, 30])) func directoryThatWasPutBackNeverWritesIntoTheOldHistory(writes: Int)
        async throws
    {
        try await BackupSite.with { site in
            let directory = Mutex("")
            try await site.withCluster(nodes: 1) { node in
                directory.withLock { $0 = node.dataDirectory }
                (node.smallLogSize, node.storage.checkpointPages) = (3 << 20, 10)
            } _: { cluster, client in
                let (data, files) = (directory.withLock { $0 }, FileManager.default)
                try await client.write(1...5)
                await cluster.stop(1)
                try files.copyItem(atPath: data, toPath: site.path + "/copy")
                try await cluster.start(1)
                try await client.write(6...10)
                await cluster.stop(1)
                let objects = try await site.objects()

                try files.removeItem(atPath: data)
                try files.moveItem(atPath: site.path + "/copy", toPath: data)
                site.state.withLock { $0.hangs = true }
                try await cluster.start(1)
                for _ in 0..<writes { try await client.execute("UPDATE item SET value = value || 'x'") }
                site.state.withLock { $0.hangs = false }
                try await BackupSite.wait { try await cluster.backup().error.contains("a restore needs --history") }
                // The node must remember, although its log loses the evidence.
                let log = try #require(cluster.node(1)?.member.withLock { $0 }?.log)
                try await BackupSite.wait {
                    try await client.execute("REPLACE INTO item VALUES (1000, randomblob(300000))")
                    return log.firstIndex.rawValue > 60
                }
                await cluster.stop(1)
                try await cluster.start(1)
                try await BackupSite.wait { try await cluster.backup().error.contains("a restore needs --history") }
                await cluster.stop(1)
                let folder = String(objects[0].prefix { $0 != "/" })
                #expect(try await site.objects().filter { $0.hasPrefix(folder) } == objects)
                #expect(try await site.checkAllMoments(of: folder).last == 10)

                for name in objects { try await site.base.delete(name) }
                try await cluster.start(1)
                try await cluster.waitForBackup()
                #expect(try runSQLite("SELECT max(number) FROM step", in: await site.restore()) == ["5"])
            }
        }
    }

    @Test func storageListsMoreNamesThanOneResponseHas() async throws {
        try await BackupSite.with { site in
            let names = (0..<1001).map { "history-1/rounds/\($0)" }
            for name in names + ["history-10/rounds/1"] { try await site.base.put(name, bytes: Array(name.utf8)) }
            #expect(try await site.base.list(prefix: "history-1/").sorted() == names.sorted())
            #expect(try await site.base.get(names[7]) == Array(names[7].utf8))
            #expect(try await site.base.get(names[7], range: 8..<11) == Array("1/r".utf8))
            #expect(try await site.base.get(names[7], range: 17..<99) == Array("7".utf8))
            #expect(try await site.base.get(names[7], range: 98..<99) == [])
            for _ in 0..<2 { try await site.base.delete(names[7]) }
            #expect(try await site.base.get(names[7]) == nil)
            // An absent storage is not an empty one.
            try await site.goDown()
            await #expect(throws: (any Error).self) { try await site.base.list(prefix: "history-") }
            await #expect(throws: (any Error).self) { try await site.base.get(names[7]) }
        }
    }
}
