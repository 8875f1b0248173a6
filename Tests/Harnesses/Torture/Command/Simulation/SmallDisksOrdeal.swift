import DqliteClient
import Foundation
import NIOCore
import NodeProcess
import TestSupport
import TortureChecks

/// Many writers fill small disks, which nothing else uses. No node may promise more than its disk can hold (rule 21).
struct SmallDisksOrdeal: Sendable {
    /// The choices of a seed.
    private struct Plan: Sendable {
        /// The free space of the small disks, in bytes.
        let room: Int
        /// The factor by which the leader has more than that.
        let leaderFactor: Int
        /// The most by which the free space of the small disks differs.
        let spread: Int
        let writers: Int
        let databases: [String]
        /// The size of an ordinary row.
        let rowSize: Int
        /// The size of one row that is written beside dumps and a snapshot, or `nil` if there is no such row.
        let largeRowSize: Int?
        /// Whether the leader is killed while the disks still have room, and not after they are full.
        let killsEarly: Bool

        init(segmentSize: Int, _ random: inout SeededRandom) {
            self.room = segmentSize + random.pick([5, 9, 14]) << 20
            self.leaderFactor = random.pick([1, 3, 8, 8])
            self.spread = random.pick([0, self.room / 20, self.room / 2])
            self.writers = random.pick([1, 4, 8, 8])
            self.databases = (1...random.pick([1, self.writers, self.writers])).map { "writer-\($0).db" }
            self.rowSize = random.pick([100_000, 300_000, 900_000])
            self.largeRowSize = random.once(in: 3) ? self.room / 100 * random.pick([15, 25, 35]) : nil
            self.killsEarly = self.largeRowSize == nil && random.once(in: 4)
        }
    }

    /// The rows that the writers have tried to insert.
    private actor Rows {
        struct Row {
            var database: String
            /// An index at or after the row's last entry, or `nil` if its outcome is unknown.
            var index: UInt64?
        }

        private(set) var all: [Int: Row] = [:]
        /// The size of the acknowledged rows.
        private(set) var size = 0

        func add(_ id: Int, _ row: Row, size: Int) {
            self.all[id] = row
            if row.index != nil { self.size += size }
        }

        func acknowledged(in database: String, upTo index: UInt64 = .max) -> Set<Int> {
            Set(self.all.filter { $1.database == database && $1.index.map { $0 <= index } == true }.keys)
        }
    }

    /// The size of a small disk's files, in bytes.
    private struct Usage {
        var free: Int
        var log: Int
    }

    /// The writers stop at this size, so that a seed whose logs had much to free stays short.
    private static let maximumSize = 48 << 20

    private let simulation: SimulatedRun
    private let client: DqliteClient
    private let plan: Plan
    private let segmentSize: Int
    private let rows = Rows()
    private var random: SeededRandom
    private var capacities: [Int: Int] = [:]
    /// How many bytes each node had logged when its disk became small.
    private var earlierMessages: [Int: Int] = [:]
    private var cluster: SimulatedCluster { self.simulation.cluster }
    private var now: Duration { self.simulation.run.clock.now }

    /// The size to which a log can always shrink: the file that it writes, the previous and the next one, and the files
    /// of its last transaction.
    private var shortLog: Int { 3 * self.segmentSize + self.plan.rowSize + (self.plan.largeRowSize ?? 0) + 1 << 20 }

    init(_ simulation: SimulatedRun, _ client: DqliteClient, seed: UInt64) {
        (self.simulation, self.client, self.random) = (simulation, client, SeededRandom(seed: seed))
        self.segmentSize = simulation.cluster.plan.hasLargeSegments ? 16 << 20 : 1 << 20
        self.plan = Plan(segmentSize: self.segmentSize, &self.random)
    }

    mutating func perform() async throws {
        self.cluster.trace("many writers fill small disks: \(self.plan)")
        for name in self.plan.databases {
            await self.simulation.require("a database cannot be created") {
                try await self.client.database(named: name)
                    .execute("CREATE TABLE IF NOT EXISTS item (id INTEGER PRIMARY KEY, value)")
            }
        }
        var leader = 0
        await self.simulation.require("the cluster has no leader") {
            leader = Int(try await self.cluster.administration.statusWithLeader().leader ?? 0)
        }
        await self.limitDisks(leader: leader)
        let absent = self.random.pick(await self.cluster.wanted.filter { $0 != leader })
        try await self.fill(leader: leader, absent: absent)

        await self.requireRows()
        await self.requireCompleteFiles()
        await self.requireShortLogs()
        await self.requireWriteIfThereIsRoom()
        let killed = self.plan.killsEarly ? leader : await self.killLeader()
        await self.requireRows()
        await self.simulation.require("a database on small disks cannot be deleted", within: .seconds(120)) {
            for name in try await self.client.databaseNames() where self.plan.databases.contains(name) {
                try await self.client.deleteDatabase(named: name)
            }
        }
        await self.cluster.count(.smallDisks)
        if let killed {
            if self.plan.leaderFactor > 1 { await self.cluster.count(.lossOfLargeDisk) }
            await self.cluster.letStart(killed)
        }
        await self.cluster.restoreDisks()
    }

    // MARK: Load

    private mutating func limitDisks(leader: Int) async {
        for number in await self.cluster.wanted {
            let disk = await self.cluster.machines[number]!.disk
            let room =
                self.plan.room * (number == leader ? self.plan.leaderFactor : 1)
                + self.random.below(self.plan.spread + 1)
            // The node can make some of that room by freeing its log.
            let free = max(room / 2, room - max(0, disk.size(of: "/data/log") - self.shortLog))
            await self.cluster.fillDisk(of: number, leaving: free)
            self.capacities[number] = disk.size() + free
            self.earlierMessages[number] = await self.cluster.machines[number]!.bytesReadFromLog
            self.cluster.trace("node \(number) has \(free) bytes free from now on")
        }
        // The leader must first learn how small the other disks are.
        await pause(.seconds(1))
    }

    /// Writes until the cluster refuses.
    ///
    /// - Parameter absent: The node that misses the first writes if the plan needs a snapshot.
    private func fill(leader: Int, absent: Int) async throws {
        if self.plan.largeRowSize != nil { await self.cluster.killForNow(absent) }
        if self.plan.killsEarly || self.plan.largeRowSize != nil {
            await self.write(upTo: self.plan.room / 4)
        }
        try await withThrowingTaskGroup(of: Void.self) { group in
            if self.plan.killsEarly { await self.cluster.killForNow(leader) }
            if let size = self.plan.largeRowSize {
                await self.cluster.letStart(absent)
                group.addTask { _ = await self.insert(into: self.plan.databases[0], size: size) }
                for number in await self.cluster.wanted { group.addTask { try await self.dump(from: number) } }
            }
            await self.write(upTo: Self.maximumSize)
            try await group.waitForAll()
        }
        self.cluster.trace("the writers have stored \(await self.rows.size) bytes")
    }

    /// Runs the writers until they have stored so many bytes, or each was refused for some seconds.
    private func write(upTo limit: Int) async {
        let end = self.now + .seconds(90)
        await withTaskGroup(of: Void.self) { group in
            for writer in 0..<self.plan.writers {
                group.addTask {
                    let name = self.plan.databases[writer % self.plan.databases.count]
                    var lastSuccess = self.now
                    while await self.rows.size < limit, self.now < min(end, lastSuccess + .seconds(6)) {
                        let isStored = await self.insert(into: name, size: self.plan.rowSize) == nil
                        if isStored { lastSuccess = self.now } else { await pause(.seconds(1)) }
                    }
                }
            }
        }
    }

    /// Inserts a row, and returns the error unless it is acknowledged.
    private func insert(into name: String, size: Int) async -> (any Error)? {
        let id = self.simulation.run.nextNumber()
        do {
            try await self.client.database(named: name).execute("INSERT INTO item VALUES (\(id), zeroblob(\(size)))")
            await self.rows.add(id, .init(database: name, index: self.newestIndex), size: size)
            return nil
        } catch {
            if Outcome(error) != .failed { await self.rows.add(id, .init(database: name), size: size) }
            return error
        }
    }

    /// The newest committed index that the client has seen.
    private var newestIndex: UInt64 { UInt64(self.client.readToken.description)! }

    /// Asks a node for dumps. It may refuse them, but those that it sends must be intact.
    private func dump(from number: Int) async throws {
        let file = "\(self.cluster.directory)/dump-\(number).db"
        for _ in 0..<4 {
            let files = try? await DqliteConnection.withConnection(
                to: SimulatedCluster.address(number), database: self.plan.databases[0], logger: self.cluster.logger
            ) { try await $0.dump() }
            if let content = files?.first?.content {
                try content.withUnsafeReadableBytes { try Data($0).write(to: URL(filePath: file)) }
                if (try? runSQLite("PRAGMA integrity_check", in: file)) != ["ok"] {
                    self.cluster.report(.divergence, "node \(number) has sent a damaged dump")
                }
            }
            await pause(.milliseconds(300))
        }
    }

    /// Kills the leader, and returns its number if it stays down.
    ///
    /// It returns at once if the cluster cannot do without it: a majority must store the entries of the next leader,
    /// and a voter that has fallen behind because its disk is full cannot.
    private func killLeader() async -> Int? {
        var (leader, voters) = (0, [DqliteClusterStatus.Member]())
        await self.simulation.require("the cluster has no leader") {
            let status = try await self.cluster.administration.statusWithLeader()
            leader = Int(status.leader ?? 0)
            voters = status.members.filter { $0.role == .voter }
        }
        await self.cluster.killForNow(leader)
        let end = self.now + .seconds(20)
        while self.now < end {
            if (try? await self.client.execute("SELECT 1")) != nil { return leader }
            await pause(.seconds(1))
        }
        var able = 0
        // Only a leader that serves reports the lags reliably, so these are from before the kill.
        for voter in voters where voter.id != leader {
            let hasRoom = await self.hasRoom(Int(voter.id), for: self.rows.size)
            if voter.missingEntries == 0 || hasRoom { able += 1 }
        }
        guard able <= voters.count / 2 else { return leader }
        self.cluster.trace("node \(leader) returns, because too many voters have no room for the entries")
        await self.cluster.letStart(leader)
        return nil
    }

    // MARK: Checks

    private func usage(of number: Int) async -> Usage {
        let disk = await self.cluster.machines[number]!.disk
        return Usage(free: self.capacities[number]! - disk.size(), log: disk.size(of: "/data/log"))
    }

    /// Whether a node with a short log would have ample room for rows of this size, in its log and in its files.
    private func hasRoom(_ number: Int, for size: Int) async -> Bool {
        let usage = await self.usage(of: number)
        return usage.free + usage.log - self.shortLog > 3 * size + self.segmentSize + 2 << 20
    }

    private func requireRows() async {
        for name in self.plan.databases {
            var found: Set<Int> = []
            await self.simulation.require("a cluster with small disks serves no reads", within: .seconds(60)) {
                let ids = try await self.client.database(named: name)
                    .value("SELECT coalesce(group_concat(id), '') FROM item", as: String.self)
                found = Set(ids.split(separator: ",").compactMap { Int($0) })
            }
            let missing = await self.rows.acknowledged(in: name).subtracting(found)
            let refused = found.subtracting(await self.rows.all.keys)
            if missing.isEmpty, refused.isEmpty { continue }
            self.cluster.report(
                .lost, "\(name) lacks the rows \(missing.sorted()), and has the refused rows \(refused.sorted())")
        }
    }

    /// Waits until plain SQLite finds in the files of each node all rows whose entries that node has acknowledged.
    private func requireCompleteFiles() async {
        var acknowledged: [(number: Int, index: UInt64)] = []
        await self.simulation.require("a cluster with small disks serves no reads", within: .seconds(60)) {
            _ = try await self.client.value("SELECT count(*) FROM mark", as: Int.self)
            let index = self.newestIndex
            let running = await self.cluster.running
            acknowledged = try await self.cluster.administration.statusWithLeader().members.compactMap { member in
                guard let lag = member.missingEntries, running.contains(Int(member.id)) else { return nil }
                return (Int(member.id), index - min(index, lag))
            }
        }
        await self.simulation.require("a node has acknowledged what its disk cannot hold", within: .seconds(90)) {
            for (number, index) in acknowledged where await !self.mayHaveOverdueEntries(number) {
                for name in self.plan.databases {
                    let expected = await self.rows.acknowledged(in: name, upTo: index)
                    let missing = expected.subtracting(await self.storedRows(of: name, on: number))
                    guard !missing.isEmpty else { continue }
                    throw HarnessFailure(
                        "the file \(name) of node \(number) lacks \(missing.count) of \(expected.count) "
                            + "rows; its disk has \(await self.usage(of: number))")
                }
            }
        }
    }

    /// Whether the node has waited for space, and the next leader could not commit without it. It then stores entries
    /// without the space for their pages, which is the exception of rule 21.
    private func mayHaveOverdueEntries(_ number: Int) async -> Bool {
        guard self.plan.killsEarly else { return false }
        let log = await FileManager.default.contents(atPath: self.cluster.machines[number]!.log) ?? Data()
        return String(decoding: log.dropFirst(self.earlierMessages[number] ?? 0), as: UTF8.self)
            .contains("the disk has no space for the pages of the next entry")
    }

    /// Returns the IDs in a node's file, or none if the file is not whole.
    private func storedRows(of name: String, on number: Int) async -> [Int] {
        let file = await self.cluster.machines[number]!.disk.path + "/data/databases/" + name
        let copy = self.cluster.directory + "/stored.db"
        guard (try? FileManager.default.contents(atPath: file)?.write(to: URL(filePath: copy))) != nil,
            (try? runSQLite("PRAGMA quick_check", in: copy)) == ["ok"]
        else { return [] }
        return ((try? runSQLite("SELECT id FROM item", in: copy)) ?? []).compactMap { Int($0) }
    }

    /// Waits until each node whose disk has no room for another file of its log has removed the old ones.
    private func requireShortLogs() async {
        await self.simulation.require("a node with a full disk keeps its log", within: .seconds(90)) {
            for number in await self.cluster.running {
                let usage = await self.usage(of: number)
                guard usage.free < self.segmentSize, usage.log > self.shortLog else { continue }
                throw HarnessFailure("the disk of node \(number) has \(usage)")
            }
        }
    }

    /// The cluster may refuse a row only if it would not fit beside short logs.
    private func requireWriteIfThereIsRoom() async {
        await self.simulation.require("the cluster refuses a row that fits", within: .seconds(90)) {
            for number in await self.cluster.running {
                guard await self.hasRoom(number, for: self.plan.rowSize) else { return }
            }
            if let error = await self.insert(into: self.plan.databases[0], size: self.plan.rowSize) { throw error }
        }
    }
}

extension SimulatedCluster {
    /// The machines whose nodes should run, and that no fault keeps down.
    var running: [Int] { self.wanted.filter { self.machines[$0]!.holds == 0 } }

    /// Kills a node, which stays down until ``letStart(_:)``.
    func killForNow(_ number: Int) {
        self.trace("node \(number) is killed")
        self.machines[number]!.holds += 1
        self.kill(number)
    }

    func letStart(_ number: Int) { self.machines[number]!.holds -= 1 }
}
