import DqliteClient
import Foundation
import NodeProcess
import TestSupport
import TortureChecks

/// Faults that do not end by themselves. The cluster must work while they last, or at least destroy nothing.
extension SimulatedRun {
    private func requireWrite(_ client: DqliteClient, _ problem: String) async {
        await self.require(problem, within: .seconds(60)) { try await client.execute("INSERT INTO mark VALUES (NULL)") }
    }

    /// One node fails for good. Another one may have a damaged database, and the leader restarts (rules 51 and 53).
    func surviveLastingFault(_ client: DqliteClient, _ random: inout SeededRandom) async throws {
        let nodes = await self.cluster.wanted.shuffled(using: &random)
        let (damages, seed) = (random.once(in: 2), random.next())
        try await self.cluster.withLastingFault(on: nodes[0], &random) {
            let size = self.cluster.plan.tenantSize * 2
            _ = try? await client.database(named: "large.db").execute(Self.filling(size))
            if damages {
                await self.cluster.damage(
                    nodes[1], Damage(way: .changed, file: .database, seed: seed), ReadClient.database)
                _ = try await self.cluster.verify()
            }
            await pause(.seconds(5))
            await self.cluster.restartLeader(unless: nodes[0])
            await self.requireWrite(client, "one faulty node stops the others")
            try await self.requireObservers(on: Array(nodes.dropFirst()), client)
        }
    }

    private static func filling(_ size: Int) -> DqliteQuery {
        DqliteQuery(
            unsafeSQL: """
                CREATE TABLE IF NOT EXISTS item AS
                WITH RECURSIVE ids (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM ids LIMIT \(size / 50_000))
                SELECT randomblob(50000) FROM ids
                """)
    }

    /// Several tenants write more than the disks can hold, all at once. Deleting them must help (rule 21).
    func surviveFullDisks(_ client: DqliteClient, _ random: inout SeededRandom) async throws {
        let space = random.pick([8, 16, 24]) << 20
        self.cluster.trace("all disks have \(space) bytes free from now on")
        for number in await self.cluster.wanted { await self.cluster.fillDisk(of: number, leaving: space) }
        let names = (1...4).map { "greedy-\($0).db" }
        await withDiscardingTaskGroup { group in
            for name in names {
                group.addTask { [size = space / random.pick([3, 4, 6])] in
                    _ = try? await client.database(named: name).execute(Self.filling(size))
                }
            }
        }
        await pause(.seconds(random.pick([1, 40])))
        await self.require("a database on full disks cannot be deleted", within: .seconds(120)) {
            for name in try await client.databaseNames() where names.contains(name) {
                try await client.deleteDatabase(named: name)
            }
        }
        await self.requireWrite(client, "the disks stay full after the deletions")
        await self.cluster.count(.fullDisksOfAll)
        await self.cluster.restoreDisks()
    }

    /// While one node is being repaired, the others lose their disks. Its old files are all that is left (rule 45).
    func surviveLossOfOthers(_ client: DqliteClient, _ random: inout SeededRandom) async throws {
        let number = random.pick(Array(SimulationPlan.founders))
        guard let folder = try await self.cluster.loseAllDisks(duringRepairOf: number) else { return }
        await pause(.seconds(20))
        if (try? await client.execute("CREATE TABLE other (a)")) != nil {
            self.cluster.report(.lost, "a node in repair has helped to create an empty cluster")
        }
        if !FileManager.default.fileExists(atPath: folder) {
            self.cluster.report(.lost, "a node in repair has removed the last copy")
        }
        await self.cluster.count(.lossOfOtherDisks)
    }
}
