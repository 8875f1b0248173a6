import DqliteClient
import DqliteTesting
import Foundation
import NodeProcess
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Restores the backups in `Tests/BackupFixtures`, which every later version must read.
@Suite(.exclusive, .timeLimit(.minutes(5)))
struct StoredBackupTests {
    /// The fixture, in which one object is replaced or missing.
    private struct Changed: DqliteBackupStorage {
        var format = 1
        var name = ""
        var bytes: [UInt8]?

        var base: DqliteBackupDirectory { DqliteBackupDirectory(StoredBackupTests.folder(of: self.format)) }

        func get(_ name: String) async throws -> [UInt8]? {
            try await name == self.name ? self.bytes : self.base.get(name)
        }
        func list(prefix: String) async throws -> [String] {
            try await self.base.list(prefix: prefix).filter { $0 != self.name || self.bytes != nil }
        }
        func put(_ name: String, bytes: [UInt8]) async throws { Issue.record("a restore writes \(name)") }
        func delete(_ name: String) async throws { Issue.record("a restore deletes \(name)") }

        func reader() async throws -> DqliteBackupReader {
            var settings = DqliteNodeConfiguration.ContinuousBackup()
            settings.storage = self
            return try await DqliteBackupReader(settings)
        }
    }

    private static let formats: [Int] = [1, 2]
    /// The last transaction of the ledger at each moment, or 0 while it lacks its base.
    private static let steps = [0, 2, 3, 4, 5]

    private static func folder(of format: Int) -> String {
        URL(filePath: #filePath + "/../../../BackupFixtures/format-\(format)").standardized.path
    }

    /// Makes the fixture of a new format, if `DQLITE_RECORD=1` is set and its folder does not exist.
    private static func record(_ format: Int) async throws {
        guard ProcessInfo.processInfo.environment["DQLITE_RECORD"] == "1",
            !FileManager.default.fileExists(atPath: Self.folder(of: format))
        else { return }
        try await BackupSite.with { site in
            try await site.withCluster(nodes: 1) {
                $0.continuousBackup.interval = .seconds(3600)
                ($0.continuousBackup.sizes.part, $0.continuousBackup.sizes.smallDatabase) = (4, 2)
            } _: { cluster, client in
                func store() async throws {
                    try await Task.sleep(for: .milliseconds(300))
                    await cluster.node(1)?.member.withLock { $0 }?.backup.status.storeChanges(within: .seconds(60))
                }
                try await cluster.waitForBackup()
                try await client.database(named: "Café").execute("CREATE TABLE t AS SELECT 'small' AS a")
                for step in 1...5 {
                    try await client.write(step...step)
                    if step == 4 {
                        await cluster.stop(1)
                        try await cluster.start(1)
                        try await cluster.waitForBackup()
                    }
                    if step == 5 { try await client.deleteDatabase(named: "Café") }
                    try await store()
                }
            }
            try FileManager.default.copyItem(atPath: site.path + "/site/backup", toPath: Self.folder(of: format))
        }
    }

    @Test(arguments: formats) func everyMomentOfTheFixtureIsRight(format: Int) async throws {
        try await Self.record(format)
        try await withTemporaryDirectoryAsync { path in
            var ledger = try Ledger(path: path + "/plain.db")
            let (backup, file) = (try await Changed(format: format).reader(), path + "/out.db")
            try #require(backup.moments.count == Self.steps.count)
            #expect(try await backup.check() == [])
            for (time, step) in zip(backup.moments, Self.steps) where step > 0 {
                #expect(try await backup.restore("ledger", at: time, to: file).moment == time)
                #expect(try ledger.check(file) == step)
            }
            try await backup.restore("Café", at: backup.moments[3], to: file)
            #expect(try runSQLite("SELECT a FROM t", in: file) == ["small"])
            #expect(try await backup.databases().databases.map(\.name) == ["ledger"])

            // One database must not keep the others from being restored.
            let error = await #expect(throws: DqliteNodeError.self) {
                try await backup.restoreAll(at: backup.moments[0], to: path + "/all")
            }
            #expect(error?.message.contains("had not stored a whole copy") == true)
            try FileManager.default.moveItem(atPath: path + "/all/incomplete.txt", toPath: path + "/all/databases.txt")
            #expect(try BackupFolder.databases(in: path + "/all").map(\.name) == ["Café"])
        }
    }

    @Test(arguments: ["missing", "shortened", "flipped", "swapped"], formats)
    func damagedObjectGivesTheRightDatabaseOrTheLastGoodTime(damage: String, format: Int) async throws {
        try await withTemporaryDirectoryAsync { path in
            var ledger = try Ledger(path: path + "/plain.db")
            let (intact, file) = (Changed(format: format), path + "/out.db")
            let (names, moments) = (
                try await intact.list(prefix: "history-").sorted(), try await intact.reader().moments
            )
            let newest = names.last { !$0.contains(".") }
            var failures = 0
            // Nothing shows that the newest round is missing, except for the time that a restore reports.
            for (position, name) in names.enumerated() where damage != "missing" || name != newest {
                var bytes = try #require(
                    try await intact.get(damage == "swapped" ? names[(position + 1) % names.count] : name))
                if damage == "shortened" { bytes.removeLast(bytes.count / 3 + 1) }
                if damage == "flipped" { bytes[bytes.count * (position % 7) / 7] ^= 0x80 }
                let backup = try await Changed(format: format, name: name, bytes: damage == "missing" ? nil : bytes)
                    .reader()
                let (problems, earlier) = (try await backup.check(), failures)
                var lastGood: DqliteBackupTime?
                for (time, step) in zip(moments, Self.steps) where step > 0 {
                    try? FileManager.default.removeItem(atPath: file)
                    do {
                        try await backup.restore("ledger", at: time, to: file)
                        #expect(try ledger.check(file) == step, "\(name)")
                        lastGood = time
                    } catch let error as DqliteNodeError {
                        let advice =
                            lastGood.map { "the last good time is \($0)" } ?? "no earlier restore point can be restored"
                        #expect(error.message.hasSuffix(advice), "\(name)")
                        #expect(try FileManager.default.contentsOfDirectory(atPath: path) == ["plain.db"])
                        failures += 1
                    }
                }
                #expect(failures == earlier || !problems.isEmpty, "the check misses \(name)")
            }
            #expect(failures >= names.count)
        }
    }

    @Test func newerFormatIsNoDamage() async throws {
        let name = try #require(try await Changed().list(prefix: "history-").sorted().last { !$0.contains(".") })
        var bytes = try #require(try await Changed().get(name))
        bytes[8] = 3
        let error = await #expect(throws: DqliteNodeError.self) {
            try await Changed(name: name, bytes: bytes).reader().databases()
        }
        #expect(error?.message.hasSuffix("has format 3, which needs a newer version of dqlite") == true)
    }

    @Test func historyFollowsTheNewestLeader() {
        // The leader of term 2 has stored two rounds that its successor has not seen. Round 5 is missing.
        let rounds =
            ["2-1-0-10", "2-2-2-20", "2-3-2-35", "2-4-2-45", "3-3-2-30", "3-4-3-25", "3-6-3-60"].map { $0 + "-0" } + [
                "3-7-3-70.1"
            ]
        let others = ["history-c/oldest/2", "history-c/rounds/.DS_Store", "history-cc/rounds/9-9-9-90-0"]
        let history = History(label: "c", names: rounds.map { "history-c/rounds/" + $0 } + others)
        #expect(history.moments.map(\.time.milliseconds) == [20, 30, 25, 60])
        // The round with the earlier time can have changes from after the wanted time.
        #expect(history.moments(at: DqliteBackupTime(milliseconds: 27)).map(\.number) == [2, 4])
    }
}
