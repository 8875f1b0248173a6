import DqliteClient
import DqliteEngine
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

/// A node replaces only its damaged databases, with the copy of any member (rule 45).
@Suite(.exclusive, .serialized, .timeLimit(.minutes(4))) struct DatabaseRepairTests {
    private static let sum = "SELECT sum(length(v)) FROM t"
    /// With fewer rows, a leader still has the entries in memory when its small log has removed them.
    private static let rowsBeyondCache = 40

    @Test(.fullSizeOnly) func eachNodeHasAnotherDamagedDatabase() async throws {
        try await RepairCluster.with { cluster in
            let names = ["test", "other", "third"]
            try await cluster.run(RepairCluster.fill, on: "third")
            let sum = try await cluster.run(Self.sum, on: "test")
            try await Self.fillLog(of: cluster)
            try await cluster.waitForFiles(names: names)
            try await cluster.stop(1)
            for (id, name) in zip(1...3, names) { try cluster.flip(name, on: UInt64(id)) }
            try await cluster.nodes.start(1)
            try await cluster.verify()
            try await cluster.wait { cluster.logged("Repaired a database").count + cluster.logged("Moved").count >= 2 }
            try #require(cluster.logged("Moved this node's data").isEmpty)
            try await cluster.waitUntilHealthy()
            for name in names { #expect(try await cluster.run(Self.sum, on: name) == sum) }
            let repairs = cluster.log.events.withLock { $0.filter { $0.message == "Repaired a database" } }
            #expect(repairs.compactMap { $0.metadata["dqlite.database"]?.description }.sorted() == names.sorted())
            #expect(repairs.allSatisfy { $0.metadata["dqlite.peer"] != nil })
        }
    }

    @Test func smallDatabaseDoesNotWaitForLargeOnes() async throws {
        try await RepairCluster.with { cluster in
            try await cluster.waitForFiles()
            let repairs = try #require(cluster.nodes.node(2)?.member.withLock { $0 }).transfers.repairs
            let running = Watchers(0)
            try await withThrowingTaskGroup(of: Void.self) { group in
                for _ in 0..<20 {
                    group.addTask {
                        try await repairs.withPermit(size: 1 << 30) {
                            running.change { $0 += 1 }
                            try await running.wait(until: { $0 < 0 })
                        }
                    }
                }
                try await running.wait(until: { $0 >= DatabaseRepairs.maximumTransfers })
                try cluster.flip("test", on: 2)
                try await cluster.verify()
                try await cluster.waitForRepair()
                #expect(running.current == DatabaseRepairs.maximumTransfers)
                group.cancelAll()
            }
        }
    }

    @Test func repairsLoseNoWriteOfABusyDatabase() async throws {
        try await RepairCluster.with { cluster in
            try await cluster.client.execute("CREATE TABLE busy (v); CREATE TABLE large (v)")
            try await cluster.waitForFiles()
            try await cluster.makeLeader(1)
            let isDone = Watchers(false)
            async let written: Int = { [client = cluster.client] in
                var count = 0
                while !isDone.current {
                    try await client.execute("INSERT INTO busy VALUES (1)")
                    count += 1
                    // This batch has several parts.
                    guard count.isMultiple(of: 20) else { continue }
                    try await client.execute("REPLACE INTO large (rowid, v) VALUES (1, randomblob(2500000))")
                }
                return count
            }()
            for (round, id) in ([2, 1, 3, 1, 2, 1] as [UInt64]).enumerated() {
                try cluster.flip("test", on: id)
                try await cluster.verify()
                try await cluster.wait { cluster.logged("Repaired a database").count > round }
            }
            isDone.change { $0 = true }
            let count = try await written
            #expect(try await cluster.run("SELECT count(*) FROM busy", on: "test") == count)
            try await cluster.waitUntilHealthy()
            #expect(cluster.logged("A file is damaged").count == 6 && cluster.logged("Cannot repair").isEmpty)
        }
    }

    @Test(.fullSizeOnly) func databasesWithoutGoodCopyCanBeReplacedAndDeleted() async throws {
        try await RepairCluster.with { cluster in
            let backup = cluster.directory(1) + ".backup"
            try await cluster.run(RepairCluster.fill, on: "third")
            try await cluster.waitForFiles()
            let leader = try await cluster.nodes.leader()
            try await #require(cluster.nodes.node(leader)).backup(database: "test", to: backup)
            try await Self.damageAllCopies(of: ["test", "other"], in: cluster)
            for name in ["test", "other"] {
                let error = await #expect(throws: DqliteError.self) { try await cluster.run(Self.sum, on: name) }
                #expect("\(String(describing: error))".contains("no member that responds has a good copy"))
            }
            try await cluster.run("DELETE FROM t", on: "third")
            let members = ["--members", cluster.addresses.joined(separator: ",")]
            let term = cluster.nodes.node(1)?.status?.term
            let imported = try await Tool.run(["import"] + members + ["--replace", "test", backup])
            #expect(imported.status == 0, "\(imported.output)")
            try await cluster.client.deleteDatabase(named: "other")
            #expect(cluster.nodes.node(1)?.status?.term == term)
            #expect(try await cluster.client.value("SELECT count(*) FROM t", as: Int.self) == 2000)
            #expect(try await cluster.client.databaseNames() == ["test", "third"])
            try await cluster.waitUntilHealthy()
            for id: UInt64 in 1...3 { await cluster.nodes.stop(id) }
            cluster.log.events.withLock { $0 = [] }
            for id: UInt64 in 1...3 { try await cluster.nodes.start(id) }
            try await cluster.waitUntilHealthy()
            #expect(cluster.logged("A file is damaged").isEmpty)
        }
    }

    @Test(.fullSizeOnly) func databaseWithoutGoodCopyBlocksNeitherLogNorSnapshots() async throws {
        try await RepairCluster.with { cluster in
            // The files lack this write, so the log has its only copy.
            for id: UInt64 in 1...3 {
                try await cluster.stop(id)
                try await cluster.nodes.start(id) { $0.storage.checkpointIdleLimit = .seconds(600) }
            }
            try await cluster.client.execute("UPDATE t SET v = 'paid' WHERE id = 1501")
            try await cluster.run("UPDATE t SET v = 'paid' WHERE id = 1501", on: "other")
            try await cluster.nodes.waitUntilEqual()
            // A request for its copy would make a node save that write, unless it has already found its own damage.
            for id: UInt64 in 1...3 { cluster.nodes.disconnect(id) }
            try await Self.damageAllCopies(of: ["test", "other"], in: cluster)
            for id: UInt64 in 1...3 { cluster.nodes.reconnect(id) }
            try await Self.fillLog(of: cluster)
            for id: UInt64 in 1...3 {
                let log = try #require(cluster.nodes.node(id)?.member.withLock { $0 }).log
                try await cluster.wait { log.status.checkpoints.values.count(where: \.isLost) == 2 }
            }
            try await cluster.run("UPDATE t SET v = randomblob(65000)", on: "large")
            for id: UInt64 in 1...3 {
                let log = try #require(cluster.nodes.node(id)?.member.withLock { $0 }).log
                try await cluster.wait { log.status.size <= 128 << 20 && log.firstIndex > LogIndex(1) }
            }

            // Even an intact file is outdated now.
            try await cluster.makeLeader(1)
            await cluster.nodes.stop(2)
            try cluster.flip("test", on: 2)
            try await cluster.nodes.start(2)
            try await cluster.nodes.wipe(3)
            try await cluster.wait { !cluster.logged("Installed a snapshot").isEmpty }
            try await cluster.nodes.waitUntilEqual()
            #expect(try await cluster.verify().count { $0.contains("databases/test is damaged") } == 3)
            #expect(cluster.logged("Repaired a database").isEmpty)
            for name in ["test", "other"] { try await cluster.client.deleteDatabase(named: name) }
            try await cluster.waitUntilHealthy()
        }
    }

    @Test func snapshotDoesNotDestroyTheLastGoodCopy() async throws {
        try await RepairCluster.with { cluster in
            try await cluster.stop(3, 1, 2)
            for id: UInt64 in 1...2 { try await cluster.nodes.start(id) { $0.smallLogSize = 3 << 20 } }
            try await Self.fillLog(of: cluster, rows: Self.rowsBeyondCache)
            for id: UInt64 in 1...2 { try cluster.flip("test", on: id) }
            try await cluster.verify()
            try await cluster.nodes.start(3)
            try await cluster.waitUntilHealthy()
            #expect(!cluster.logged("Installed a snapshot").isEmpty)
            #expect(try await cluster.run("SELECT count(*) FROM t WHERE v LIKE '% owes 100 %'", on: "test") == 2000)
        }
    }

    @Test(.fullSizeOnly, arguments: [DqliteRole.voter, .standby]) func lostDatabaseKeepsNoNewMemberOut(role: DqliteRole)
        async throws
    {
        try await RepairCluster.with { cluster in
            let sum = try await cluster.run(Self.sum, on: "other")
            try await cluster.stop(1, 2, 3)
            for id: UInt64 in 1...3 { try await cluster.nodes.start(id) { $0.smallLogSize = 3 << 20 } }
            try await Self.damageAllCopies(of: ["test"], in: cluster)
            try await Self.fillLog(of: cluster, rows: Self.rowsBeyondCache)
            try await cluster.nodes.start(4, role: role)
            func refusals() -> [String] { cluster.logged("Cannot send").filter { $0.contains("is damaged") } }
            try await cluster.wait { !(cluster.logged("Installed a snapshot") + refusals()).isEmpty }
            try #require(refusals() == [])
            try await cluster.nodes.waitUntil { $0.servers.contains { $0.id == 4 && $0.role == role } }
            try await cluster.waitForFiles(of: [4], names: ["other"])
            let file = cluster.directory(4) + ".copy"
            try FileManager.default.copyItem(atPath: cluster.directory(4) + "/databases/other", toPath: file)
            #expect(try PlainSQLite.rows(in: file, Self.sum) == ["\(try #require(sum))"])
            try await cluster.client.deleteDatabase(named: "test")
            while try await !cluster.verify().isEmpty { try await Task.sleep(for: .milliseconds(50)) }
        }
    }

    /// The damaged nodes cannot fetch the copy before the snapshot arrives.
    @Test(arguments: sampled([false, true])) func receiverKeepsTheLastGoodCopy(isSpare: Bool) async throws {
        try await RepairCluster.with { cluster in
            try await cluster.stop(1, 2)
            for id: UInt64 in 1...2 { try await cluster.nodes.start(id) { $0.smallLogSize = 3 << 20 } }
            try await cluster.makeLeader(1)
            try await cluster.stop(3)
            let administration = DqliteCluster(members: cluster.nodes.addresses, logger: RecordedCluster.logger)
            if isSpare { try await administration.assign(.spare, to: 3) }
            try await Self.fillLog(of: cluster, rows: Self.rowsBeyondCache)
            let isOpen = Watchers(false)
            try await withThrowingTaskGroup(of: Void.self) { group in
                defer { isOpen.change { $0 = true } }
                try await Self.holdUpFetches(on: [1, 2], in: cluster, until: isOpen, &group)
                for id: UInt64 in 1...2 { try cluster.flip("test", on: id) }
                try await cluster.verify()
                try await cluster.nodes.start(3)
                // The call makes the node a standby, and can time out while it waits for it to catch up.
                group.addTask {
                    while isSpare, (try? await administration.assign(.voter, to: 3)) == nil {
                        try await Task.sleep(for: .milliseconds(50))
                    }
                }
                // The fourth refusal comes after more time than an outdated copy would get.
                func refusals() -> Int { cluster.logged("Cannot send").count { $0.contains("keeps its good copy") } }
                try await cluster.wait { refusals() >= 4 || !cluster.logged("Installed a snapshot").isEmpty }
                try #require(cluster.logged("Installed a snapshot").isEmpty)
            }
            try await cluster.wait { cluster.logged("Repaired a database").count == 2 }
            try await cluster.wait { !cluster.logged("Installed a snapshot").isEmpty }
            #expect(try await cluster.run("SELECT count(*) FROM t WHERE v LIKE '% owes 100 %'", on: "test") == 2000)
        }
    }

    /// The only good copy lacks a write that no log has anymore.
    @Test(.fullSizeOnly) func outdatedCopyKeepsNoMemberBehind() async throws {
        try await RepairCluster.with { cluster in
            try await cluster.stop(3, 1, 2)
            let good = try Data(contentsOf: URL(filePath: cluster.directory(3) + "/databases/test"))
            for id: UInt64 in 1...2 { try await cluster.nodes.start(id) { $0.smallLogSize = 3 << 20 } }
            try await cluster.client.execute("UPDATE t SET v = 'paid' WHERE id = 1501")
            try await cluster.waitForFiles(of: [1, 2])
            try await Self.fillLog(of: cluster, rows: Self.rowsBeyondCache)
            for id: UInt64 in 1...2 { try cluster.flip("test", on: id) }
            try await cluster.verify()
            try await cluster.nodes.start(3)
            try await cluster.wait {
                !cluster.logged("Installed a snapshot").isEmpty || cluster.logged("Cannot send").count > 5
            }
            try #require(!cluster.logged("Installed a snapshot").isEmpty)
            #expect(cluster.logged("Cannot send").contains { $0.contains("keeps its good copy") })
            #expect(cluster.logged("Repaired a database").isEmpty)
            #expect(try Data(contentsOf: URL(filePath: cluster.directory(3) + "/databases/test")) == good)
        }
    }

    /// The copy starts at an entry of another database, and the snapshot before that.
    @Test(arguments: sampled([false, true])) func repairedDatabaseTravelsInAnOlderSnapshot(isRecent: Bool) async throws
    {
        try await RepairCluster.with { cluster in
            try await cluster.stop(3, 1, 2)
            for id: UInt64 in 1...2 {
                try await cluster.nodes.start(id) {
                    ($0.storage.checkpointIdleLimit, $0.storage.checkpointPages) = (.seconds(600), 100)
                    $0.smallLogSize = 3 << 20
                }
            }
            try await Self.fillLog(of: cluster, rows: Self.rowsBeyondCache)
            try await cluster.run("DELETE FROM t WHERE id = 1", on: "other")
            if isRecent { try await cluster.run("UPDATE t SET v = randomblob(3000)", on: "test") }
            try await cluster.run("DELETE FROM t WHERE id = 2", on: "other")
            let sum = try await cluster.run(Self.sum, on: "test")
            try await cluster.waitForFiles(of: [1, 2], names: ["test"])
            try cluster.flip("test", on: 1)
            try await cluster.verify()
            try await cluster.waitForRepair()
            try await cluster.makeLeader(1)
            try await cluster.nodes.start(3)
            try await cluster.nodes.waitUntilEqual()
            #expect(!cluster.logged("Installed a snapshot").isEmpty)
            try await cluster.makeLeader(3)
            #expect(try await cluster.run(Self.sum, on: "test") == sum)
            try await cluster.waitUntilHealthy()
        }
    }

    @Test func followersWithDamageInOldEntriesAreReplacedInTurn() async throws {
        try await RepairCluster.with { cluster in
            let sum = try await cluster.run(Self.sum, on: "test")
            try await Self.fillLog(of: cluster, rows: 8)
            try await cluster.makeLeader(1)
            try await cluster.nodes.waitUntilEqual()
            for id: UInt64 in 2...3 { try cluster.flipOldestSegment(on: id) }
            #expect(try await cluster.verify().count == 2)
            for id: UInt64 in 2...3 { try #require(cluster.nodes.node(id)?.member.withLock { $0?.log.damage } == nil) }
            try await cluster.wait { cluster.logged("This node is repaired").count == 2 }
            let steps = cluster.log.events.withLock { $0.map(\.message) }.compactMap { message in
                message.hasPrefix("Moved this") ? "moved" : message.contains("votes again") ? "votes" : nil
            }
            #expect(steps.firstIndex(of: "votes") ?? .max < steps.lastIndex(of: "moved") ?? 0, "\(steps)")
            try await cluster.waitUntilHealthy()
            #expect(try await cluster.run(Self.sum, on: "test") == sum)
        }
    }

    @Test func replacedNodeKeepsTheLastGoodCopy() async throws {
        try await RepairCluster.with { cluster in
            try await cluster.waitForFiles()
            try await cluster.stop(3)
            let good = try Data(contentsOf: URL(filePath: cluster.directory(3) + "/databases/test"))
            for id: UInt64 in 1...2 {
                try await cluster.stop(id)
                try await cluster.nodes.start(id) { $0.smallLogSize = 3 << 20 }
            }
            try await Self.fillLog(of: cluster, rows: 16)
            try Data().write(to: URL(filePath: cluster.directory(3) + "/identity"))
            for id: UInt64 in 1...2 { try cluster.flip("test", on: id) }
            try await cluster.verify()
            try await cluster.nodes.start(3)
            try await cluster.wait { cluster.logged("Cannot repair").count >= 3 }
            #expect(
                cluster.logged("Cannot repair").count { $0.contains("3/damaged/databases/test may be intact") } == 1)
            // The client has to connect again, although its own database is lost.
            await #expect(throws: DqliteError.self) { try await cluster.client.execute("DELETE FROM t") }
            try await cluster.client.database(named: "other").execute("DELETE FROM t")
            try await cluster.client.deleteDatabase(named: "test")
            try await cluster.wait { !cluster.logged("This node is repaired").isEmpty }
            #expect(try Data(contentsOf: URL(filePath: cluster.directory(3) + "/differing-1/databases/test")) == good)
        }
    }

    @Test func commandsThatFindDamageWaitForTheRepair() async throws {
        try await RepairCluster.with { cluster in
            let members = ["--members", cluster.addresses.joined(separator: ",")]
            let backup = cluster.directory(1) + ".backup"
            let commands = [
                ["sql", "test", "SELECT count(*) FROM t WHERE v LIKE '% owes 100 %'"],
                ["sql", "test", "UPDATE t SET v = v || '!'"], ["backup", "test", backup],
            ]
            for (round, command) in commands.enumerated() {
                // After a restart, the node has none of the pages in memory.
                try await cluster.stop(1)
                try await cluster.nodes.start(1)
                try await cluster.waitUntilHealthy()
                try await cluster.makeLeader(1)
                try cluster.flip("test", on: 1)
                let result = try await Tool.run(command + members)
                #expect(result.status == 0 && (round > 0 || result.output.contains("2000")), "\(result.output)")
                try await cluster.wait { cluster.logged("Repaired a database").count > round }
            }
            #expect(try PlainSQLite.rows(in: backup, "SELECT count(*) FROM t WHERE v LIKE '%.!'") == ["2000"])
        }
    }

    @Test(.fullSizeOnly) func memberThatWasDownStillHealsAfterTheLogHasMovedOn() async throws {
        try await RepairCluster.with { cluster in
            for id: UInt64 in 1...2 {
                try await cluster.stop(id)
                try await cluster.nodes.start(id) {
                    ($0.storage.checkpointIdleLimit, $0.storage.checkpointPages) = (.seconds(600), 100)
                    $0.smallLogSize = 3 << 20
                }
            }
            // Only the file of node 3 gets this write.
            try await cluster.client.execute("UPDATE t SET v = 'paid' WHERE id = 1501")
            try await cluster.stop(3)
            try await Self.fillLog(of: cluster, rows: Self.rowsBeyondCache)
            // A request for its copy makes a node checkpoint, after which its damaged file would lack no entries.
            cluster.nodes.disconnect(2)
            for id: UInt64 in 1...2 { try cluster.flip("test", on: id) }
            try await cluster.verify()
            cluster.nodes.reconnect(2)
            try await cluster.wait { cluster.logged("Log size limit reached; removing the entries").count == 2 }
            for id: UInt64 in 1...2 {
                let log = try #require(cluster.nodes.node(id)?.member.withLock { $0 }).log
                let end = log.status.lastIndex
                while log.firstIndex <= end { try await cluster.run("UPDATE t SET v = randomblob(65000)", on: "large") }
            }
            try await cluster.nodes.start(3)
            try await cluster.wait { !(cluster.logged("Repaired") + cluster.logged("Installed a snapshot")).isEmpty }
            try #require(!cluster.logged("Repaired a database").isEmpty)
            try await cluster.waitUntilHealthy()
            #expect(try await cluster.run("SELECT id FROM t WHERE v = 'paid'", on: "test") == 1501)
        }
    }

    /// A long read keeps the only good file from advancing, while the damaged files have all writes.
    @Test(arguments: [
        "UPDATE t SET v = 'paid' WHERE id = 1501",
        "DELETE FROM t WHERE id > 900; VACUUM; INSERT INTO t VALUES (1501, 'paid'), (1502, zeroblob(3000000))",
    ])
    func copyFromBeforeTheDamagedCheckpointHeals(change: String) async throws {
        try await RepairCluster.with { cluster in
            try await cluster.makeLeader(1)
            try await cluster.waitForFiles()
            let file = URL(filePath: cluster.directory(1) + "/databases/test")
            let before = try Data(contentsOf: file)
            try await cluster.client.withConnection { reader in
                try await reader.execute("BEGIN; SELECT count(*) FROM t")
                for statement in change.split(separator: ";") { try await cluster.run(String(statement), on: "test") }
                try await cluster.waitForFiles(of: [2, 3])
                for id: UInt64 in 2...3 { try cluster.flip("test", on: id) }
                try await cluster.verify()
                try await cluster.wait { cluster.logged("Repaired a database").count == 2 }
                #expect(try Data(contentsOf: file) == before)
                // If the node has ended the read, this error says why.
                try await reader.execute("COMMIT")
            }
            try await cluster.waitUntilHealthy()
            try await cluster.stop(2)
            let repaired = cluster.directory(2) + "/databases/test"
            #expect(try PlainSQLite.rows(in: repaired, "SELECT id FROM t WHERE v = 'paid'") == ["1501"])
            #expect(try PlainSQLite.rows(in: repaired, "PRAGMA integrity_check") == ["ok"])
        }
    }

    @Test func onlyMembersCanFetchADatabase() async throws {
        try await RepairCluster.with { cluster in
            try await cluster.waitForFiles()
            try await cluster.makeLeader(1)
            let member = try #require(cluster.nodes.node(3)?.member.withLock { $0 })
            let (key, space) = (DatabaseKey("test"), try #require(member.engines.engine).space)
            func fetchedSize() async throws -> Int {
                let file = try FetchedFile(of: key, in: member.directory)
                _ = try await member.transfers.fetchDatabase(
                    key, from: NodeID(1), into: file.folder, startingAtOrAfter: .zero, space: space)
                return try Data(contentsOf: URL(filePath: file.path)).count
            }
            #expect(try await fetchedSize() > 100_000)
            let leader = try #require(cluster.nodes.node(1)?.member.withLock { $0 })
            cluster.nodes.disconnect(3)
            try await withCheckedThrowingContinuation { continuation in
                leader.driver.change(.member(.remove(NodeID(3)))) { continuation.resume(with: $0) }
            }
            cluster.nodes.reconnect(3)
            #expect(try await fetchedSize() == 4096)
        }
    }

    /// A crash can come after the file is received, after its record is saved, or after it is moved.
    @Test(arguments: 0...2) func interruptedReplacementLeavesOneWholeState(steps: Int) async throws {
        try await withTemporaryDirectoryAsync { path in
            try await withNode(in: path) { node in _ = try await node.opened { try await $0.exec(RepairCluster.fill) } }
            do {
                let (directory, log) = (try DataDirectory(path: path), try Log(directory: path + "/log"))
                defer { log.close() }
                let file = try FetchedFile(of: DatabaseKey("test"), in: directory)
                try file.createBlank()
                var check = SnapshotCheck(file.key)
                check.add(page: DatabaseFile.blankPage)
                let progress = CheckpointProgress(intent: log.lastIndex, done: log.lastIndex, digest: check.digest)
                if steps >= 1 { try file.commit(progress, in: log) }
                if steps >= 2 { try file.install(progress) }
            }
            try await withNode(in: path) { node in
                let problems = try await ClusterVerification(members: ["\(node.address)"]).problems
                #expect(problems == [])
            }
            let tables = try PlainSQLite.rows(in: path + "/databases/test", "SELECT count(*) FROM sqlite_schema")
            #expect(tables == [steps == 0 ? "1" : "0"] && !FileManager.default.fileExists(atPath: path + "/fetched"))
        }
    }

    /// The entries grow the database in parts, and shrink it again. A copy can have pages from before and after them.
    @Test func checkComputesTheDigestThatRedoWillReach() async throws {
        try await withTemporaryDirectoryAsync { path in
            let (key, url) = (DatabaseKey("test"), URL(filePath: path + "/databases/test"))
            var states: [(file: [UInt8], progress: CheckpointProgress)] = []
            let changes = [
                RepairCluster.fill, "CREATE TABLE u AS SELECT randomblob(3000000)", "DROP TABLE u; VACUUM",
            ]
            for sql in changes {
                try await withNode(in: path) { node in _ = try await node.opened { try await $0.exec(sql) } }
                let log = try Log(directory: path + "/log")
                defer { log.close() }
                states.append((Array(try Data(contentsOf: url)), try #require(log.status.checkpoints[key])))
            }
            let log = try Log(directory: path + "/log")
            defer { log.close() }
            func digest(of file: [UInt8], through last: Int) throws -> UInt64 {
                var check = SnapshotCheck(key)
                for start in stride(from: 0, to: file.count, by: 4096) {
                    check.add(page: Array(file[start..<start + 4096]))
                }
                try log.forEachEntry(through: states[last].progress.done) { entry in
                    if entry.index > states[0].progress.done { check.add(entry) }
                }
                return check.digest
            }
            for last in states.indices {
                for state in states[...last] {
                    #expect(try digest(of: state.file, through: last) == states[last].progress.digest)
                }
            }
            states[0].file[20000] ^= 1
            #expect(try digest(of: states[0].file, through: 1) != states[1].progress.digest)
        }
    }

    /// Takes all permits for fetches of small databases.
    private static func holdUpFetches(
        on ids: [UInt64], in cluster: RepairCluster, until isOpen: Watchers<Bool>,
        _ group: inout ThrowingTaskGroup<Void, any Error>
    ) async throws {
        let held = Watchers(0)
        for id in ids {
            let repairs = try #require(cluster.nodes.node(id)?.member.withLock { $0 }).transfers.repairs
            for _ in 0..<DatabaseRepairs.maximumTransfers {
                group.addTask {
                    try await repairs.withPermit(size: 0) {
                        held.change { $0 += 1 }
                        try await isOpen.wait(until: { $0 })
                    }
                }
            }
        }
        try await held.wait(until: { $0 == ids.count * DatabaseRepairs.maximumTransfers })
    }

    private static func damageAllCopies(of names: [String], in cluster: RepairCluster) async throws {
        for id: UInt64 in 1...3 {
            for name in names { try cluster.flip(name, on: id) }
        }
        try await cluster.verify()
    }

    /// Writes more than the log may keep, to another database.
    private static func fillLog(of cluster: RepairCluster, rows: Int = 320) async throws {
        try await cluster.run(
            """
            CREATE TABLE t (v);
            WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT \(rows))
            INSERT INTO t SELECT zeroblob(65000) FROM c
            """, on: "large")
        for _ in 0..<7 { try await cluster.run("UPDATE t SET v = randomblob(65000)", on: "large") }
    }
}
