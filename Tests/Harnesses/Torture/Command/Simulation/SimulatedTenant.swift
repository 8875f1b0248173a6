import DqliteClient
import Foundation
import NodeProcess
import TestSupport
import TortureChecks

/// The only client of a database, which grows, shrinks, replaces, and deletes it.
struct SimulatedTenant {
    /// Returns the version of the content, or its negative if the rows are not those that were written.
    static let check = """
        SELECT iif(total = (SELECT total(id * length(value)) FROM item), version, -version) FROM state
        """

    private let name: String
    private let client: DqliteClient
    private let cluster: SimulatedCluster
    private var random: SeededRandom
    private var lastVersion = 0
    /// The version of the last acknowledged change. It is 0 for a database without tables.
    private var acknowledged = 0
    /// The versions of changes that may still be committed.
    private var unknown: Set<Int> = []

    init(_ name: String, _ client: DqliteClient, in cluster: SimulatedCluster, seed: UInt64) {
        (self.name, self.client, self.cluster, self.random) = (name, client, cluster, SeededRandom(seed: seed))
    }

    mutating func run() async throws {
        // The first tenant writes rarely, so snapshots begin long before the checkpoints of the others.
        var calm = Duration.seconds(self.random.pick([2, 6, 20]))
        if self.meetsReleases { calm = .milliseconds(500) }
        while !self.cluster.run.isOver {
            try await self.step()
            if self.hasIndex { await self.checkIndex() }
            _ = await self.read()
            try await self.cluster.run.rest(self.random.duration(upTo: calm))
        }
        // The second check sees the result of a REINDEX.
        for _ in 0..<2 where self.hasIndex { await self.checkIndex() }
    }

    /// Leaders without clients lack the definitions of the index, and refuse the changes.
    private var hasIndex: Bool { self.name == "tenant-3.db" }

    /// Such a tenant keeps its index for long, and checks it often.
    private var meetsReleases: Bool { self.hasIndex && self.cluster.plan.lanes.contains([.release]) }

    /// Checks that the leader's definitions fit the index, unless it refuses them. Then it may rebuild the index.
    private mutating func checkIndex() async {
        do {
            let rows = try await self.client.values("PRAGMA integrity_check", as: String.self).collect()
            if rows != ["ok"] { self.cluster.report(.divergence, "the index of \(self.name) is wrong: \(rows)") }
        } catch {
            guard error.server?.message.contains("REINDEX") == true else { return }
            let (client, isDeferred) = (self.client, self.random.once(in: 2))
            do {
                if isDeferred {
                    try await client.transact([
                        "PRAGMA defer_reindex", "UPDATE item SET id = id WHERE id < 4", "REINDEX",
                    ])
                } else {
                    try await client.execute("REINDEX")
                }
                await self.cluster.count(isDeferred ? .deferredReindex : .adoptedVersion)
            } catch {
                self.cluster.trace("\(self.name) may have kept its definitions: \(error)")
            }
        }
    }

    private mutating func step() async throws {
        self.lastVersion += 1
        let (client, name, version) = (self.client, self.name, self.lastVersion)
        switch self.random.below(self.meetsReleases ? 100 : 10) {
        case 0: await self.change(to: 0, .deletedTenant) { try await client.deleteDatabase(named: name) }
        case 1:
            let file = "\(self.cluster.directory)/import-\(name)"
            try Data().write(to: URL(filePath: file))
            try runSQLite(self.statements(version).joined(separator: ";"), in: file)
            await self.change(to: version, .importedTenant) {
                try await client.importDatabase(named: name, from: file, replacing: true, timeout: .seconds(20))
            }
        case 2: if (try? await client.execute("VACUUM")) != nil { await self.cluster.count(.vacuumedTenant) }
        default:
            let hasIndex = self.hasIndex
            let statements = self.statements(version) + (hasIndex ? [TenantDefinitions.index(on: "item")] : [])
            await self.change(to: version, hasIndex ? .indexWithDefinitions : nil) {
                try await client.transact(statements)
            }
        }
    }

    /// Returns statements that give the table a random size, or rewrite some rows in place.
    private mutating func statements(_ version: Int) -> [String] {
        let count = self.random.below(self.cluster.plan.tenantSize / 20_000 / self.random.pick([1, 1, 20]) + 1) + 1
        let resize = [
            "DELETE FROM item WHERE id > \(count)",
            """
            WITH RECURSIVE ids (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM ids LIMIT \(count))
            INSERT OR IGNORE INTO item SELECT id, zeroblob(19000 + \(version)) FROM ids
            """,
        ]
        let rewrite = ["UPDATE item SET value = randomblob(length(value)) WHERE id % 3 = \(version % 3)"]
        return [
            "CREATE TABLE IF NOT EXISTS item (id INTEGER PRIMARY KEY, value)",
            "CREATE TABLE IF NOT EXISTS state (id INTEGER PRIMARY KEY, version, total)",
        ] + (self.random.once(in: 2) ? resize : rewrite)
            + ["REPLACE INTO state SELECT 1, \(version), total(id * length(value)) FROM item"]
    }

    private mutating func change(to version: Int, _ situation: Situation?, _ body: () async throws -> Void) async {
        self.cluster.trace("\(self.name) gets version \(version) \(situation?.rawValue ?? "")")
        do {
            try await body()
            self.acknowledged = version
            if let situation { await self.cluster.count(situation) }
        } catch {
            self.cluster.trace("\(self.name) may lack version \(version): \(error)")
            if (error as? DqliteError)?.server?.message.contains("was not checked") == true {
                self.cluster.report(.node, "\(self.name) has lost the record of its definitions: \(error)")
            }
            if Outcome(error) == .acknowledged { self.acknowledged = version }
            guard Outcome(error) == .unknown else { return }
            self.unknown.insert(version)
            await self.cluster.count(.unknownOutcome)
        }
    }

    /// Checks the content. Returns `false` if it cannot be read now.
    func read() async -> Bool {
        let version: Int
        do {
            version = try await self.client.value(DqliteQuery(unsafeSQL: Self.check), as: Int.self)
        } catch {
            self.cluster.run.checkForUnverifiedPage(error)
            guard error.server?.message.contains("no such table") == true else { return false }
            version = 0
        }
        if version != self.acknowledged, !self.unknown.contains(version) {
            self.cluster.report(.lost, "\(self.name) has version \(version) instead of \(self.acknowledged)")
        }
        return true
    }
}
