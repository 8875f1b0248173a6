import DqliteClient
import DqliteProtocol
import DqliteTesting
import Foundation
import NIOCore
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Tests locations that are moved, merged, or shared by mistake (rule 76).
@Suite(.exclusive, .timeLimit(.minutes(3))) struct BackupHistoryTests {
    private typealias Node = LostDataTests.Member
    private let cluster = LostDataTests()

    /// Runs the first of two separate nodes, with the location `a` and the row 0.
    private func withNodes(_ body: (Node, Node, _ path: String) async throws -> Void) async throws {
        try await self.cluster.withMembers(2, running: 0) {
            .members([$1[$0]])
        } _: { nodes in
            let path = (nodes[0].configuration.dataDirectory as NSString).deletingLastPathComponent
            try await self.start(nodes[0], at: path + "/a")
            try await self.run("CREATE TABLE t AS SELECT 0 AS n", on: nodes[0])
            try await body(nodes[0], nodes[1], path)
        }
    }

    private func start(_ node: Node, at location: String, retention: Duration = .seconds(3600)) async throws {
        try await node.restart {
            ($0.continuousBackup.location, $0.continuousBackup.interval) = (location, .milliseconds(100))
            ($0.continuousBackup.retention, $0.storage.logSegmentSize) = (retention, 1 << 20)
        }
        try await BackupSite.wait { node.node.member.withLock { $0 }?.backup.status.current.storedIndex != nil }
    }

    private func run(_ query: DqliteQuery, on node: Node) async throws {
        try await self.cluster.withClient([node]) { try await $0.execute(query) }
        try await BackupSite.wait { await node.node.report()?.continuousBackup?.lagMilliseconds == 0 }
    }

    private func write(_ values: ClosedRange<Int>, on node: Node) async throws {
        for value in values { try await self.run("UPDATE t SET n = \(value)", on: node) }
    }

    /// Waits until a node reports other histories, and returns its own.
    private func history(of node: Node) async throws -> String? {
        var name: Substring?
        try await BackupSite.wait {
            name = await node.node.report()?.continuousBackup?.error.firstMatch(of: /--history ([^;]+)/)?.1
            return name != nil
        }
        return name.map(String.init)
    }

    /// Copies the objects that the target lacks.
    private func merge(_ source: String, into target: String) async throws {
        let (source, target) = (DqliteBackupDirectory(source), DqliteBackupDirectory(target))
        for name in try await source.list(prefix: "history-") where try await target.list(prefix: name).isEmpty {
            try await target.put(name, bytes: try #require(try await source.get(name)))
        }
    }

    /// Returns the row of each moment, without repetitions. With a retention of a second, a node stores the same row
    /// again whenever the test takes 200 ms for its next step.
    private func values(in location: String, _ history: String? = nil) async throws -> [Int] {
        let backup = try await DqliteBackupReader(.init(location: location), cluster: history)
        #expect(try await backup.check() == [])
        var values: [Int] = []
        for moment in backup.timeline {
            try await backup.selecting(moment: moment.number).restore("test", to: location + ".db")
            let rows = try PlainSQLite.rows(in: location + ".db", "SELECT n FROM t").compactMap { Int($0) }
            if rows != Array(values.suffix(1)) { values += rows }
        }
        return values
    }

    private func allValues(in location: String) async throws -> Set<[Int]> {
        let error = await #expect(throws: DqliteNodeError.self) { try await self.values(in: location) }
        #expect(error?.message.contains("several histories") == true)
        var all: Set<[Int]> = []
        for backup in try await DqliteBackupReader.all(in: .init(location: location)) {
            all.insert(try await self.values(in: location, backup.historyName))
        }
        return all
    }

    @Test func historyThatArrivesLateHidesNoMoment() async throws {
        try await self.withNodes { node, _, path in
            try await self.start(node, at: path + "/a", retention: .seconds(1))
            try await self.write(1...25, on: node)
            try await self.start(node, at: path + "/b")
            let old = try await self.values(in: path + "/a")
            try #require(old[0] > 3)
            try await self.write(26...27, on: node)
            try await self.merge(path + "/a", into: path + "/b")
            let own = try await self.history(of: node)
            #expect(try await self.allValues(in: path + "/b") == [old, [25, 26, 27]])

            try await self.start(node, at: path + "/b")
            try await self.write(28...28, on: node)
            #expect(try await self.values(in: path + "/b", own) == [25, 26, 27, 28])
            let folder = try FileManager.default.contentsOfDirectory(atPath: path + "/a")[0]
            try FileManager.default.removeItem(atPath: path + "/b/" + folder)
            try await BackupSite.wait { await node.node.report()?.continuousBackup?.error == "" }
            #expect(try await self.values(in: path + "/b").last == 28)
        }
    }

    @Test func firstRoundOfAReplacedLeaderBeginsNoSecondHistory() async throws {
        try await BackupSite.with { site in
            site.state.withLock { $0.delayedRounds = [:] }
            try await site.withCluster { cluster, client in
                try await client.execute("CREATE TABLE t AS SELECT 1 AS n")
                try await BackupSite.wait { site.state.withLock { $0.delayedRounds?.isEmpty == false } }
                try await cluster.kill(cluster.leader())
                let late = try #require(site.state.withLock { $0.delayedRounds.take() }?.min { $0.key < $1.key })
                try await client.execute("CREATE TABLE u AS SELECT 2 AS n")
                try await BackupSite.wait { (try? await site.restore()) != nil }
                try await site.base.put(late.key, bytes: late.value)
                let histories = try await DqliteBackupReader.all(in: site.settings)
                #expect(histories.map(\.branches.count) == [1])
                try await BackupSite.wait { try await site.objects(in: "claims").isEmpty }
            }
        }
    }

    @Test func momentsThatACopyOfTheLocationHasMissedAreABranch() async throws {
        try await self.withNodes { node, _, path in
            try await self.merge(path + "/a", into: path + "/b")
            try await self.write(1...3, on: node)
            try await self.start(node, at: path + "/b")
            try await self.merge(path + "/a", into: path + "/b")
            try await Task.sleep(for: .seconds(1))
            try await self.write(4...4, on: node)
            #expect(try await self.values(in: path + "/b") == [0, 3, 4])
            let branch = try #require(try await DqliteBackupReader(.init(location: path + "/b")).branches.first)
            #expect(try await self.values(in: path + "/b", branch.historyName) == [0, 1, 2, 3])
        }
    }

    @Test func idleClusterNoticesAVolumeThatIsMountedLate() async throws {
        try await self.withNodes { node, _, path in
            try FileManager.default.moveItem(atPath: path + "/a", toPath: path + "/hidden")
            try FileManager.default.createDirectory(atPath: path + "/a", withIntermediateDirectories: false)
            try await BackupSite.wait { (try? await self.values(in: path + "/a")) == [0] }
        }
    }

    /// - Parameters:
    ///   - isBlind: Whether both store their rounds before they see those of the other one.
    ///   - starts: How often the copy starts, which raises its term.
    @Test(arguments: [false, true], 1...2) func copyDoesNotReplaceTheBackup(isBlind: Bool, starts: Int) async throws {
        try await self.withNodes { original, copy, path in
            await original.stop()
            try copy.copyData(of: original)
            try await self.merge(path + "/a", into: path + "/b")
            for _ in 0..<starts { try await self.start(copy, at: path + (isBlind ? "/b" : "/a")) }
            try await self.start(original, at: path + "/a")
            // Each overtakes the other one.
            try await self.write(101...101, on: copy)
            try await self.write(1...3, on: original)
            try await self.write(102...105, on: copy)
            if isBlind {
                await original.stop()
                try await self.merge(path + "/b", into: path + "/a")
                #expect(try await self.allValues(in: path + "/a") == [[0, 1, 2, 3], [0, 101, 102, 103, 104, 105]])
                try await self.start(original, at: path + "/a")
            } else {
                #expect(try await self.allValues(in: path + "/a").count == 2)
                #expect(try await self.values(in: path + "/a", self.history(of: copy)).last == 105)
            }
            #expect(try await self.values(in: path + "/a", self.history(of: original)).last == 3)
        }
    }

    /// Starts a copy of a running node, which cannot reach that node.
    private func startLiveCopy(_ copy: Node, of original: Node, at location: String) async throws {
        try copy.copyData(of: original)
        try await copy.restart { $0.dial = { _, loop in loop.makeFailedFuture(CancellationError()) } }
        try await self.start(copy, at: location, retention: .seconds(1))
    }

    @Test func cloneWithAShortRetentionExpiresNoMomentOfItsOriginal() async throws {
        try await self.withNodes { original, copy, path in
            try await self.write(1...3, on: original)
            try await self.startLiveCopy(copy, of: original, at: path + "/a")
            try await self.write(101...125, on: copy)
            #expect(try await self.allValues(in: path + "/a") == [Array(0...3) + Array(101...125), [3]])
        }
    }

    @Test func singleLateWriteOfTheOriginalIsAFork() async throws {
        try await self.withNodes { original, copy, path in
            try await self.merge(path + "/a", into: path + "/b")
            try await self.startLiveCopy(copy, of: original, at: path + "/b")
            try await self.write(101...101, on: copy)
            try await self.write(1...1, on: original)
            await original.stop()
            try await self.merge(path + "/b", into: path + "/a")
            let values = try await self.allValues(in: path + "/a")
            #expect(values == [[0, 1], [0, 101]])
        }
    }

    @Test func followersShowThatTheyCouldNotStoreTheBackup() async throws {
        try await self.cluster.withMembers { nodes in
            // No cluster forms while a location is missing.
            try await self.cluster.waitForVoters(nodes)
            let path = nodes[0].configuration.dataDirectory
            for (node, location) in zip(nodes, [path + ".backup", path + ".unmounted/backup", nil]) {
                try await node.restart { $0.continuousBackup.location = location }
            }
            try await self.cluster.waitForVoters(nodes)
            for node in nodes.dropFirst() { try await node.restart() }
            try await BackupSite.wait {
                for node in nodes.dropFirst() where node.node.status?.isServing == true { try await node.restart() }
                let warnings = (try? await self.cluster.status(nodes))?.members.flatMap(\.warnings).joined() ?? ""
                return warnings.contains(".unmounted") && warnings.contains("the same --backup-to")
            }
        }
    }

    @Test func fullStorageFreesTheRoundsBetweenThoseThatAreNeeded() async throws {
        try await BackupSite.with { site in
            try await site.withCluster(nodes: 1) { node in
                (node.continuousBackup.retention, node.continuousBackup.sizes) = (.seconds(5), .init())
            } _: { cluster, client in
                try await client.write(1...1)
                try await cluster.waitForBackup()
                try await client.database(named: "large").execute("CREATE TABLE t AS SELECT randomblob(200000)")
                try await cluster.waitForBackup()
                let large = try #require(try await site.objects(in: "rounds").last)
                try await client.deleteDatabase(named: "large")
                try await client.write(2...2)
                try await cluster.waitForBackup()
                site.state.withLock { $0.refuses = { !$0.contains("/oldest/") } }
                try await client.write(3...3)
                try await BackupSite.wait { try await !site.objects().contains(large) }
                let backup = try await DqliteBackupReader(site.settings)
                #expect(try await backup.check() == [])
                #expect(try await backup.databases().databases.allSatisfy { !$0.lacksObjects })
                #expect(try await site.checkAllMoments().last == 2)
            }
        }
    }
}
