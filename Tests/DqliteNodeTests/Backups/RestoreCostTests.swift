import DqliteClient
import DqliteProtocol
import DqliteRaft
import DqliteTesting
import DqliteWire
import Foundation
import NodeProcess
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// A restore costs what its database costs.
@Suite(.exclusive, .timeLimit(.minutes(5)))
struct RestoreCostTests {
    /// Counts what a restore reads, and can change one object.
    private final class Meter: DqliteBackupStorage {
        struct State {
            var requests = 0
            var bytes = 0
            var running = 0
            var mostAtOnce = 0
        }

        let site: BackupSite
        let flipped: (name: String, position: Int)?
        let state = Mutex(State())

        init(_ site: BackupSite, flipping flipped: (name: String, position: Int)? = nil) {
            (self.site, self.flipped) = (site, flipped)
        }

        func reader() async throws -> DqliteBackupReader {
            var settings = DqliteNodeConfiguration.ContinuousBackup()
            settings.storage = self
            return try await DqliteBackupReader(settings)
        }

        func get(_ name: String) async throws -> [UInt8]? { try await self.get(name, range: 0..<1 << 30) }

        func get(_ name: String, range: Range<Int>) async throws -> [UInt8]? {
            self.state.withLock { ($0.running, $0.mostAtOnce) = ($0.running + 1, max($0.mostAtOnce, $0.running + 1)) }
            try await Task.sleep(for: .milliseconds(self.flipped == nil ? 20 : 0))
            var bytes = try await self.site.base.get(name, range: range)
            if let flipped, flipped.name == name, range.contains(flipped.position) {
                bytes?[flipped.position - range.lowerBound] ^= 1
            }
            self.state.withLock { [count = bytes?.count ?? 0] in
                ($0.running, $0.requests, $0.bytes) = ($0.running - 1, $0.requests + 1, $0.bytes + count)
            }
            return bytes
        }

        func list(prefix: String) async throws -> [String] { try await self.site.base.list(prefix: prefix) }
        func put(_ name: String, bytes: [UInt8]) async throws { Issue.record("a restore writes \(name)") }
        func delete(_ name: String) async throws { Issue.record("a restore deletes \(name)") }
    }

    /// Runs a node that stores a round only on request. In each round, every tenant adds its number to its row.
    private func withTenants(
        _ count: Int, on site: BackupSite,
        _ body: (_ store: (_ rounds: Int) async throws -> Void, DqliteTestCluster) async throws -> Void
    ) async throws {
        try await site.withCluster(nodes: 1) {
            ($0.continuousBackup.interval, $0.continuousBackup.sizes.part) = (.seconds(3600), 5)
        } _: { cluster, client in
            func store(_ sql: String) async throws {
                try await cluster.waitForBackup()
                for number in 1...count {
                    let query = DqliteQuery(unsafeSQL: sql.replacing("NUMBER", with: "\(number)"))
                    try await client.database(named: "tenant-\(number)").execute(query)
                }
                await cluster.node(1)?.member.withLock { $0 }?.backup.status.storeChanges(within: .seconds(60))
            }
            // zlib halves this page.
            try await store("CREATE TABLE t AS SELECT 0 AS a, hex(randomblob(1900)) AS b")
            try await body({ for _ in 0..<$0 { try await store("UPDATE t SET a = a + NUMBER") } }, cluster)
        }
    }

    @Test func smallTenantReadsFewRoundsAndNoOtherPages() async throws {
        let (tenants, rounds, page) = (12, 44, 4100)
        try await BackupSite.with { site in
            try await self.withTenants(tenants, on: site) { store, _ in try await store(rounds) }
            // These rounds compress only their first part, which has the first five tenants by name.
            for (tenant, size) in [(11, page * 6 / 10), (7, page)] {
                let meter = Meter(site)
                try await meter.reader().restore("tenant-\(tenant)", to: site.path + "/out.db")
                #expect(try runSQLite("SELECT a FROM t", in: site.path + "/out.db") == ["\(tenant * rounds)"])
                // The tenant has 2 pages, so it needs at most 16 rounds. Each has one of its pages, and a list of 1 KB.
                let cost = meter.state.withLock { $0 }
                #expect(cost.requests <= 2 * 16 + 2 && cost.bytes <= 16 * (size + 1500) && cost.mostAtOnce > 1)
            }

            var stored = 0
            for name in try await site.objects() { stored += try await site.base.get(name)?.count ?? 0 }
            #expect(stored <= tenants * (rounds + 2) * page * 5 / 4)
            let backup = try await DqliteBackupReader(site.settings)
            for (round, moment) in backup.timeline.suffix(rounds + 1).enumerated() {
                try await backup.selecting(moment: moment.number).restore("tenant-3", to: site.path + "/out.db")
                #expect(try runSQLite("SELECT a FROM t", in: site.path + "/out.db") == ["\(3 * round)"])
            }
        }
    }

    @Test func checkOfTheNewestMomentReadsWhatARestoreDoes() async throws {
        try await BackupSite.with { site in
            try await self.withTenants(2, on: site) { store, _ in try await store(36) }
            let meters: [Meter] = [Meter(site), Meter(site), Meter(site)]
            try await meters[0].reader().restoreAll(to: site.path + "/all")
            #expect(try await meters[1].reader().checkNewest() == [])
            #expect(try await meters[2].reader().check() == [])
            let bytes: [Int] = meters.map { meter in meter.state.withLock { $0.bytes } }
            #expect(bytes[1] == bytes[0] && bytes[2] > 2 * bytes[0])

            let rounds: [String] = try await site.objects(in: "rounds")
            let (old, needed) = (rounds[0], rounds[rounds.count - 2])
            #expect(try await Meter(site, flipping: (old, 900)).reader().checkNewest() == [])
            #expect(try await Meter(site, flipping: (old, 900)).reader().check() == ["\(old) is damaged"])
            let problems: [String] = try await Meter(site, flipping: (needed, 900)).reader().checkNewest()
            #expect(
                problems
                    == (1...2).map { "the newest restore point cannot restore \"tenant-\($0)\": \(needed) is damaged" })
        }
    }

    /// A range lacks the checksum of its object. One bit turns the name of a tenant into that of another.
    @Test func changedBitGivesTheRightTenantOrNamesItsObject() async throws {
        try await BackupSite.with { site in
            try await self.withTenants(6, on: site) { store, _ in try await store(2) }
            var failures = 0
            for name in try await site.objects() {
                let bytes = Data(try await site.base.get(name) ?? [])
                let names = bytes.ranges(of: Data("tenant-".utf8)).map(\.upperBound)
                for position in names + stride(from: 30, to: bytes.count, by: 2999) {
                    do {
                        let meter = Meter(site, flipping: (name, position))
                        try await meter.reader().restore("tenant-3", to: site.path + "/out.db")
                        #expect(try runSQLite("SELECT a FROM t", in: site.path + "/out.db") == ["6"])
                    } catch let error as DqliteNodeError {
                        #expect(error.message.contains("\(name) is damaged"))
                        failures += 1
                    }
                }
            }
            #expect(failures > 10)
        }
    }

    @Test func historyWhoseListsHaveNoChecksumContinues() async throws {
        try await BackupSite.with { site in
            try await self.withTenants(3, on: site) { store, cluster in
                try await store(3)
                await cluster.stop(1)
                // These are the bytes of 0.4.0.
                for name in try await site.objects() where !name.contains(".") {
                    let object = try StoredObject(bytes: try #require(try await site.base.get(name)))
                    var content = object.content
                    (content.listChecksum, content.blockSizes) = (0, [])
                    func records(of part: Int, in bytes: [UInt8]?) throws -> [UInt8] {
                        try object.blocks.filter { $0.part == part }.flatMap { try $0.records(in: bytes ?? []) ?? [] }
                    }
                    for part in content.partChecksums.indices {
                        let partName = History.name(ofPart: part, of: name)
                        let plain = try records(of: part, in: try await site.base.get(partName))
                        content.partChecksums[part] = StoredObject.checksum(of: plain)
                        try await site.base.put(partName, bytes: plain)
                    }
                    var (bytes, body) = (Array("dqlitbak\u{1}\0\0\0".utf8), [UInt8]())
                    body.append(integer: UInt64(content.protobufBytes().count))
                    body += try content.protobufBytes() + records(of: content.partChecksums.count, in: object.rest)
                    bytes.append(integer: StoredObject.checksum(of: body))
                    try await site.base.put(name, bytes: bytes + body)
                }
                try await cluster.start(1)
                try await store(2)
            }
            let backup = try await DqliteBackupReader(site.settings)
            #expect(try await backup.check() == [] && backup.timeline.count == 6)
            try await backup.restore("tenant-2", to: site.path + "/out.db")
            #expect(try runSQLite("SELECT a FROM t", in: site.path + "/out.db") == ["10"])
        }
    }
}
