import Dqlite
import DqliteTesting
import NIOCore
import Synchronization
import TestTraits
import Testing

@testable import DqliteEngine
@testable import DqliteNode

/// A fault at these positions comes before COMMIT, and while it is on its way. The others precede a statement.
private let (beforeCommit, duringCommit) = (11, 12)

/// A closure that consumes an iterator runs once, and its call has all items or none, whatever fails (rule 82).
@Suite(.exclusive, .timeLimit(.minutes(15)), .serialized)
struct OneShotTests {
    enum Fault: CaseIterable, Sendable {
        case fullDisk, transfer, plannedStop, partition, crash

        var isPlanned: Bool { self == .transfer || self == .plannedStop }
    }

    enum Call: CaseIterable, Sendable {
        case remoteWrite, writeInTurn, remoteRead, localRead

        /// The faults of the quick trial, with their positions.
        var sample: [(Fault, Int)] {
            switch self {
            case .remoteWrite: [(.crash, duringCommit), (.plannedStop, 4), (.partition, 7)]
            case .writeInTurn: [(.crash, 4), (.transfer, 1), (.fullDisk, beforeCommit)]
            case .remoteRead: [(.crash, 1), (.fullDisk, 4)]
            case .localRead: [(.crash, 7), (.plannedStop, 4)]
            }
        }
    }

    /// The way in which a closure treats the error of a statement.
    private enum Manner: CaseIterable { case passesOn, ignores, wraps }

    private static let schema = """
        CREATE TABLE t (n);
        CREATE TABLE item AS WITH s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s LIMIT 100) SELECT n FROM s
        """

    @Test(arguments: Call.allCases) func callHasAllItemsOrNone(call: Call) async throws {
        let all = Fault.allCases.flatMap { fault in (1...duringCommit).map { (fault, $0) } }
        try await TurnCluster.with(Self.schema, roundTrip: .milliseconds(1)) { turns in
            var failures = 0
            for (index, (fault, position)) in sized(call.sample, full: all).enumerated() {
                let manner = Manner.allCases[(index + index / duringCommit) % Manner.allCases.count]
                if try await !self.succeeds(call, manner, with: fault, at: position, in: turns.cluster) {
                    failures += 1
                }
            }
            #expect(failures > 0, "no fault has hit a transaction")
        }
    }

    private func succeeds(
        _ call: Call, _ manner: Manner, with fault: Fault, at position: Int, in cluster: DqliteTestCluster
    ) async throws -> Bool {
        let leader = try await cluster.leader()
        let follower = try #require(cluster.ids.first { $0 != leader })
        let victim = call == .localRead && fault != .transfer && fault != .fullDisk ? follower : leader
        var settings = DqliteClientConfiguration(seeds: cluster.addresses, database: "test")
        settings.callTimeout = .seconds(60)
        if call == .localRead { settings.preferredReader = cluster.addresses[Int(follower) - 1] }
        return try await DqliteClient.withClient(configuration: settings, logger: Copies.logger) { client in
            let instance = try cluster.database(follower)
            instance.client.lockTurns?.ignoreBalance()
            try await instance.execute("DELETE FROM t")
            let writes = call == .remoteWrite || call == .writeInTurn
            var (source, runs) = ((1...100).makeIterator(), 0)
            var strike: Task<Void, any Error>?
            func body(_ transaction: DqliteTransaction) async throws -> [Int] {
                runs += 1
                var items: [Int] = []
                func reach(_ here: Int) async throws {
                    guard here == position else { return }
                    strike = Task {
                        if here == duringCommit { try await Task.sleep(for: .microseconds(700)) }
                        try await Self.cause(fault, on: victim, in: cluster)
                    }
                    if here != duringCommit { try await Task.sleep(for: .milliseconds(5)) }
                }
                for statement in 1...10 {
                    let part = (0..<10).compactMap { _ in source.next() }
                    let select: DqliteQuery = "SELECT n FROM item WHERE n IN \(list: part) ORDER BY n"
                    try await reach(statement)
                    do {
                        if writes { try await transaction.execute("INSERT INTO t \(select)") }
                        items += writes ? part : try await transaction.values(select, as: Int.self).collect()
                    } catch {
                        if manner != .ignores { throw manner == .wraps ? ProgramError() : error }
                    }
                }
                try await reach(beforeCommit)
                try await reach(duringCommit)
                return items
            }
            let label: Comment = "\(fault) at \(position), closure \(manner)"
            var items: [Int]?
            do {
                switch call {
                case .remoteWrite: items = try await client.write(body)
                case .writeInTurn: items = try await instance.write(body)
                case .remoteRead: items = try await client.read(body)
                case .localRead: items = try await client.reading(.local).read(body)
                }
                #expect(items == Array(1...100), label)
            } catch {
                #expect((error as? DqliteError)?.canBeRetried == true && !fault.isPlanned, "\(label): \(error)")
                #expect("\(error)".contains("has stored nothing") && "\(error)".contains("repeatable: true"), label)
            }
            #expect(runs == 1, label)
            try await strike?.value
            if fault == .partition {
                _ = try await cluster.leader(except: victim)
                cluster.reconnect(victim)
            }
            if !cluster.ids.contains(victim) { try await cluster.start(victim) }
            #expect(try await client.numbers() == (writes ? items ?? [] : []), label)
            // A member that knows no leader would pass the next local read on.
            try await cluster.waitUntil { $0.leader != nil }
            try await cluster.waitUntilEqual()
            return items != nil
        }
    }

    private static func cause(_ fault: Fault, on id: UInt64, in cluster: DqliteTestCluster) async throws {
        switch fault {
        case .crash: cluster.kill(id)
        case .partition: cluster.disconnect(id)
        case .plannedStop: await cluster.stop(id)
        case .transfer: _ = try await cluster.database(id).cluster.transferLeadership()
        case .fullDisk: try cluster.database(id).refuseWrite()
        }
    }
}

extension DqliteDatabase {
    /// Does to the open transactions what a write of another client does if the log has no space for it.
    func refuseWrite() throws {
        let engine = try #require(self.node.member.withLock { $0?.engines.engine })
        for open in engine.state.withLock({ $0.databases.values.map(\.database) }) {
            _ = open.doomOverlay(.noSpace("no space left for the log"))
        }
    }
}
