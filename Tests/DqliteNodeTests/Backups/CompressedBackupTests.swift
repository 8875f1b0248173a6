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

/// When a leader compresses its backup, and what a reader makes of it (rule 66).
@Suite(.exclusive, .timeLimit(.minutes(5)))
struct CompressedBackupTests {
    /// Has 1.2 MB, half of which zlib can save.
    private static let digits: DqliteQuery = "CREATE TABLE digits AS SELECT hex(randomblob(600000)) AS value"

    /// Returns the formats in the headers of the rounds and the bases.
    private func formats(in site: BackupSite) async throws -> Set<UInt8> {
        var formats: Set<UInt8> = []
        for name in try await site.objects() where !name.contains(".") {
            if let bytes = try await site.base.get(name), !bytes.isEmpty { formats.insert(bytes[8]) }
        }
        return formats
    }

    private func sizes(in folder: String, of site: BackupSite) async throws -> [Int] {
        var sizes: [Int] = []
        for name in try await site.objects(in: folder) { sizes.append(try await site.base.get(name)?.count ?? 0) }
        return sizes
    }

    @Test func leaderCompressesFromTheStart() async throws {
        try await BackupSite.with { site in
            try await site.withCluster(nodes: 1) { cluster, client in
                try await client.write(1...3)
                try await cluster.waitForBackup()
                #expect(try await self.formats(in: site) == [2])
            }
            #expect(try await site.checkAllMoments().last == 3)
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
            var (content, block): (BackupObject, [UInt8]) = (object.content, object.rest ?? [])
            switch kind {
            case "garbage": block.reverse()
            case "cut": block.removeLast(5)
            case "longer", "shorter":
                let zeros = [UInt8](repeating: 0, count: kind == "longer" ? 1 << 20 : 4100)
                block = try #require(Zlib.compressed(zeros[...], level: .fast))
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
