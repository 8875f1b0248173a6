import DqliteClient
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

/// When a leader compresses its backup, and what a reader makes of it (rules 43 and 66).
@Suite(.exclusive, .timeLimit(.minutes(5)))
struct CompressedBackupTests {
    /// Has 1.2 MB, half of which zlib can save.
    private static let digits: DqliteQuery = "CREATE TABLE digits AS SELECT hex(randomblob(600000)) AS value"

    /// Returns the formats in the headers of the rounds and the bases, except for some.
    private func formats(in site: BackupSite, except old: [String] = []) async throws -> Set<UInt8> {
        var formats: Set<UInt8> = []
        for name in try await site.objects() where !name.contains(".") && !old.contains(name) {
            if let bytes = try await site.base.get(name), !bytes.isEmpty { formats.insert(bytes[8]) }
        }
        return formats
    }

    private func sizes(in folder: String, of site: BackupSite) async throws -> [Int] {
        var sizes: [Int] = []
        for name in try await site.objects(in: folder) { sizes.append(try await site.base.get(name)?.count ?? 0) }
        return sizes
    }

    @Test func compressionBeginsWhenNoRollbackIsPossible() async throws {
        try await BackupSite.with { site in
            try await site.withCluster {
                if $0.id == 1 { $0.newestVersion = ClusterVersion(rawValue: 5) }
            } _: { cluster, client in
                await cluster.stop(1)
                try await cluster.start(1) { $0.newestVersion = .newest }
                try await client.execute(Self.digits)
                try await client.write(1...3)
                try await cluster.waitForBackup()
                #expect(try await self.formats(in: site) == [1])

                _ = try await client.withConnection { try await $0.raiseClusterVersion() }
                let old: [String] = try await site.objects()
                try await client.write(4...6)
                try await cluster.waitForBackup()
                #expect(try await self.formats(in: site, except: old) == [2])
            }
            #expect(try await site.checkAllMoments().last == 6)
            #expect(try await DqliteBackupReader(site.settings).check() == [])
        }
    }

    @Test func leaderWithoutZlibContinuesAndReaderWithoutZlibSaysSo() async throws {
        let log = RecordedLog()
        try await BackupSite.with { site in
            try await site.withCluster(logger: Logger(label: "test") { _ in log }) {
                if $0.id == 2 { $0.continuousBackup.zlibNames = ["libmissing.so"] }
            } _: { cluster, client in
                try await client.write(1...3)
                try await cluster.waitForBackup()
                #expect(try await self.formats(in: site) == [2])
                try await cluster.makeLeader(2)
                let old: [String] = try await site.objects()
                try await client.write(4...6)
                try await cluster.waitForBackup()
                #expect(try await self.formats(in: site, except: old) == [1])
                #expect(try await cluster.backup().error == "")
            }
            #expect(log.events.withLock { $0.count { $0.message.contains("cannot compress") } } == 1)
            #expect(try await site.checkAllMoments().last == 6)

            var settings: DqliteNodeConfiguration.ContinuousBackup = site.settings
            settings.zlibNames = ["libmissing.so"]
            let (backup, file) = (try await DqliteBackupReader(settings), site.path + "/none.db")
            #expect(try await backup.databases().databases.map(\.name) == ["ledger"])
            let first: DqliteBackupReader = try backup.selecting(moment: 1)
            let errors: [DqliteNodeError?] = [
                await #expect(throws: DqliteNodeError.self) { try await first.restore("ledger", to: file) },
                await #expect(throws: DqliteNodeError.self) { try await backup.check() },
            ]
            #expect(errors.allSatisfy { $0?.message.contains("install zlib") == true })
            #expect(!FileManager.default.fileExists(atPath: file))
        }
    }

    @Test(arguments: [true, false]) func baseShrinksAndNeverGrows(isRandom: Bool) async throws {
        try await BackupSite.with { site in
            try await site.withCluster(nodes: 1) { cluster, client in
                try await client.execute(isRandom ? "CREATE TABLE t AS SELECT randomblob(1200000)" : Self.digits)
                try await cluster.waitForBackup()
            }
            let size: Int = try Data(contentsOf: URL(filePath: await site.restore())).count
            let stored: Int = try await self.sizes(in: "bases", of: site).reduce(0, +)
            #expect(stored > size / 2 && stored < (isRandom ? size * 101 / 100 : size * 6 / 10))
        }
    }

    @Test(arguments: [true, false]) func largeRoundCompressesOnlyWhatItHasTimeFor(stops: Bool) async throws {
        try await BackupSite.with { site in
            try await site.withCluster(nodes: 1) {
                ($0.continuousBackup.interval, $0.continuousBackup.sizes.smallDatabase) = (.seconds(3), 100)
            } _: { cluster, client in
                try await cluster.waitForBackup()
                try await client.execute("CREATE TABLE t AS SELECT zeroblob(350000)")
                if stops { await cluster.stop(1) } else { try await cluster.waitForBackup() }
            }
            // The round itself comes first, and then its five parts of 16 pages.
            let areWhole: [Bool] = try await self.sizes(in: "rounds", of: site).dropFirst().map { $0 == 16 * 4100 }
            #expect(areWhole == [false, stops, stops, true, true])
            #expect(try await DqliteBackupReader(site.settings).check() == [])
        }
    }

    /// Backs up a small database, and returns the newest round.
    private static func storeRound(at site: BackupSite) async throws -> (name: String, object: StoredObject) {
        try await site.withCluster(nodes: 1) { cluster, client in
            try await client.execute("CREATE TABLE t AS SELECT 1")
            try await cluster.waitForBackup()
        }
        let name: String = try #require(try await site.objects(in: "rounds").last)
        return (name, try StoredObject(bytes: try #require(try await site.base.get(name))))
    }

    /// The checksums are right, as after a fault in the leader's memory.
    @Test(arguments: ["garbage", "cut", "longer", "shorter", "huge", "sizes"])
    func wrongBlockIsDamage(kind: String) async throws {
        try await BackupSite.with { site in
            let (name, object) = try await Self.storeRound(at: site)
            let zlib: Zlib = try #require(Zlib(names: site.settings.zlibNames))
            var (content, block): (BackupObject, [UInt8]) = (object.content, object.rest ?? [])
            switch kind {
            case "garbage": block.reverse()
            case "cut": block.removeLast(5)
            case "longer", "shorter":
                let zeros = [UInt8](repeating: 0, count: kind == "longer" ? 1 << 20 : 4100)
                block = try #require(zlib.compressed(zeros[...]))
            // These pages would need 16 TB.
            case "huge": content.databases[0].storedPages = .max
            default: break
            }
            content.blockSizes = [UInt32(block.count)] + (kind == "sizes" ? [1] : [])
            try await site.base.put(name, bytes: StoredObject.bytes(of: content, rest: block))

            let error = await #expect(throws: DqliteNodeError.self) { try await site.restore() }
            #expect(error?.message.contains("\(name) is damaged") == true)
            let backup = try await DqliteBackupReader(site.settings)
            #expect(try await backup.check().first == "\(name) is damaged")
            #expect(try await backup.checkNewest().first?.hasSuffix("\(name) is damaged") == true)
        }
    }

    /// Memory for each of the claimed pages would be 20 GB.
    @Test func wrongSizeOfADatabaseIsAnError() async throws {
        try await BackupSite.with { site in
            let (name, object) = try await Self.storeRound(at: site)
            var content: BackupObject = object.content
            (content.databases[0].pageCount, content.databases[0].changedPages) = (4_000_000_000, .max)
            try await site.base.put(name, bytes: StoredObject.bytes(of: content, rest: object.rest ?? []))

            let error = await #expect(throws: DqliteNodeError.self) { try await site.restore() }
            #expect(error?.message.contains("its pages do not match its digest") == true)
            #expect(try await DqliteBackupReader(site.settings).checkNewest().count == 1)
        }
    }
}
