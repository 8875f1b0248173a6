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

    /// One node fails for good. Another one may have a damaged database, and the leader changes (rules 51 and 53).
    func surviveLastingFault(_ client: DqliteClient, _ random: inout SeededRandom) async throws {
        let nodes = await self.cluster.wanted.shuffled(using: &random)
        let (damages, transfers, seed) = (random.once(in: 2), random.once(in: 2), random.next())
        try await self.cluster.withLastingFault(on: nodes[0], &random) {
            let size = 7 << 20
            _ = try? await client.database(named: "large.db").execute(Self.filling(size))
            await pause(.seconds(3))
            // The log of a full disk soon falls behind, and the node can then no longer become the leader.
            if transfers { await self.cluster.offerLeadership(to: nodes[0]) }
            if damages {
                await self.cluster.damage(
                    nodes[1], Damage(way: .changed, file: .database, seed: seed), ReadClient.database)
                _ = try await self.cluster.verify()
            }
            await pause(.seconds(5))
            try await self.requireObservers(on: Array(nodes.dropFirst()), client)
            await self.cluster.restartLeader(unless: nodes[0])
            await self.requireWrite(client, "one faulty node stops the others")
        }
    }

    /// All voters but one are damaged, and have to replace their data one after another (rule 46).
    func surviveDamagedMajority(_ random: inout SeededRandom) async throws {
        for _ in 0..<2 {
            await self.cluster.damageIdentitiesOfMajority(&random)
            await self.requireRecovery()
        }
    }

    /// The standby joins and replaces a voter that is off. Then the other guest joins, and is removed.
    func surviveChangeOfMembers(_ random: inout SeededRandom) async throws {
        let (standby, voter) = (SimulationPlan.guests.lowerBound, SimulationPlan.guests.upperBound)
        await self.cluster.admit(standby)
        await self.requireRecovery()
        _ = try await self.cluster.inject(.kill(.leader, down: .seconds(8)), leader: nil, &random)
        await self.requireRecovery()
        await self.cluster.admit(voter)
        await self.requireRecovery()
        try await self.cluster.dismiss(voter)
        await self.requireRecovery()
    }

    /// No node has a good copy of one database. Only that one may fail, until it is replaced or deleted (rule 45).
    func surviveLossOfDatabase(_ client: DqliteClient, _ random: inout SeededRandom) async throws {
        let (name, seed) = ("doomed.db", random.next())
        await self.require("a database cannot be created") {
            try await client.database(named: name).execute(Self.filling(200_000))
        }
        await pause(self.cluster.plan.checkpointTime)
        if random.chance(75) { try await self.surviveLastCopyOnLaggingNode(of: name, client, &random) }
        for number in await self.cluster.wanted {
            await self.cluster.damage(number, Damage(way: .changed, file: .database, seed: seed), name)
        }
        _ = try await self.cluster.verify()
        await pause(random.duration(upTo: .seconds(20)))
        if random.once(in: 2) { await self.cluster.restartLeader(unless: 0) }
        await self.requireWrite(client, "a lost database stops the others")
        if random.chance(75) { await self.requireNewMember(client, &random) }
        let (file, deletes) = (self.cluster.directory + "/replacement", random.once(in: 2))
        try Data().write(to: URL(filePath: file))
        try runSQLite("CREATE TABLE item (a)", in: file)
        await self.require("a lost database cannot be \(deletes ? "deleted" : "replaced")", within: .seconds(60)) {
            guard deletes else { return try await client.importDatabase(named: name, from: file, replacing: true) }
            // An earlier call may have succeeded after its timeout.
            if try await client.databaseNames().contains(name) { try await client.deleteDatabase(named: name) }
        }
        await self.cluster.count(.lostDatabase)
    }

    /// The only good copy is on a node that returns after the logs have moved on. It must repair the others.
    private func surviveLastCopyOnLaggingNode(
        of name: String, _ client: DqliteClient, _ random: inout SeededRandom
    ) async throws {
        let (nodes, seed) = (await self.cluster.wanted.shuffled(using: &random), random.next())
        await self.cluster.killForNow(nodes[0])
        await self.outgrowSmallLogs(client)
        // Otherwise, the leader would still have the removed entries in memory.
        for number in nodes.dropFirst() { await self.cluster.stop(number) }
        await self.requireWrite(client, "the cluster does not return after a restart")
        for number in nodes.dropFirst() {
            await self.cluster.damage(number, Damage(way: .changed, file: .database, seed: seed), name)
        }
        _ = try await self.cluster.verify()
        // The repairs now pause between their attempts, so the snapshot can come first.
        await pause(.seconds(4) + random.duration(upTo: .seconds(2)))
        await self.cluster.letStart(nodes[0])
        await self.require("the last good copy does not repair the others") {
            _ = try await client.database(named: name).value("SELECT count(*) FROM item", as: Int.self)
        }
        await self.requireWholeCluster()
    }

    /// A guest joins although a database is lost, unless both are members already.
    private func requireNewMember(_ client: DqliteClient, _ random: inout SeededRandom) async {
        let wanted = await self.cluster.wanted
        guard let guest = SimulationPlan.guests.shuffled(using: &random).first(where: { !wanted.contains($0) }) else {
            return
        }
        await self.outgrowSmallLogs(client)
        let snapshots = await self.cluster.situations[.installedSnapshot]
        await self.cluster.startGuestWithoutCopy(guest)
        await self.require("a lost database keeps a new member out", within: .seconds(90)) {
            let member = try await self.cluster.administration.statusWithLeader().member(named: "\(guest)")
            guard let member, member.role != .spare, member.lag ?? .max < 100 else {
                throw HarnessFailure("it is \(member.map { "a \($0.role)" } ?? "no member")")
            }
        }
        await self.cluster.readLog(of: guest)
        if await self.cluster.situations[.installedSnapshot] != snapshots {
            await self.cluster.count(.snapshotWithLostDatabase)
        }
    }

    /// Writes more than the smallest logs keep, so that a node that lacks these writes may need a snapshot.
    private func outgrowSmallLogs(_ client: DqliteClient) async {
        for _ in 0..<4 {
            await self.require("a database cannot be written") {
                try await client.database(named: "churn.db").transact([
                    "DROP TABLE IF EXISTS item", "CREATE TABLE item AS SELECT randomblob(1500000)",
                ])
            }
        }
        await pause(self.cluster.plan.checkpointTime)
    }

    private static func filling(_ size: Int) -> DqliteQuery {
        DqliteQuery(
            unsafeSQL: """
                CREATE TABLE IF NOT EXISTS item AS
                WITH RECURSIVE ids (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM ids LIMIT \(size / 50_000))
                SELECT randomblob(50000) FROM ids
                """)
    }

    /// The databases outgrow the disks, in one burst or under the load of many writers (rule 21).
    func surviveFullDisks(_ client: DqliteClient, _ random: inout SeededRandom) async throws {
        let choice = random.below(4)
        if choice < 3 {
            var ordeal = SmallDisksOrdeal(self, client, seed: random.next())
            try await ordeal.perform()
        }
        if choice == 2 { await self.requireWholeCluster() }
        if choice >= 2 { try await self.surviveBurst(client, &random) }
    }

    private func requireWholeCluster() async {
        await self.require("the cluster has not recovered") {
            if let flaw = try await self.cluster.flaw() { throw HarnessFailure(flaw) }
        }
    }

    /// Several tenants write more than the disks can hold, all at once. The cluster must accept only what it can
    /// checkpoint, and deleting the tenants must help.
    private func surviveBurst(_ client: DqliteClient, _ random: inout SeededRandom) async throws {
        let space = random.pick([8, 16, 24]) << 20
        self.cluster.trace("all disks have \(space) bytes free from now on")
        for number in await self.cluster.wanted { await self.cluster.fillDisk(of: number, leaving: space) }
        // The leader must first learn that another program has filled the other disks.
        await pause(.seconds(1))
        let names = (1...random.pick([3, 4, 6])).map { "greedy-\($0).db" }
        let size = space / 100 * random.pick([22, 28, 38]) / 50_000 * 50_000
        let accepted = await withTaskGroup(of: String?.self) { group in
            for name in names {
                group.addTask {
                    (try? await client.database(named: name).execute(Self.filling(size))).map { _ in name }
                }
            }
            return await group.reduce(into: []) { names, name in names += name.map { [$0] } ?? [] }
        }
        if random.once(in: 4) { await pause(.seconds(1)) } else { await self.requireFiles(accepted, ofSize: size) }
        await self.require("a database on full disks cannot be deleted", within: .seconds(120)) {
            for name in try await client.databaseNames() where names.contains(name) {
                try await client.deleteDatabase(named: name)
            }
        }
        await self.requireWrite(client, "the disks stay full after the deletions")
        await self.cluster.count(.fullDisksOfAll)
        await self.cluster.restoreDisks()
    }

    /// Waits until two nodes have the whole file of each database. Without these files, the logs could never shrink.
    private func requireFiles(_ names: [String], ofSize size: Int) async {
        await self.require("an acknowledged transaction has no space", within: .seconds(90)) {
            for name in names {
                let sizes = await self.cluster.machines.sorted { $0.key < $1.key }.map { _, machine in
                    let path = "\(machine.disk.path)/data/databases/\(name)"
                    return (try? FileManager.default.attributesOfItem(atPath: path)[.size] as? Int) ?? 0
                }
                if sizes.count(where: { $0 >= size }) >= 2 { continue }
                throw HarnessFailure("the files of \(name) have \(sizes) of \(size) bytes")
            }
        }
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

extension SimulatedCluster {
    /// Lets a guest join a cluster that has lost a database, which the guest will then report as damaged.
    fileprivate func startGuestWithoutCopy(_ number: Int) {
        self.machines[number]!.mayRaiseAlarm = true
        self.admit(number)
    }
}
