import Dqlite
import DqliteTesting
import Foundation
import TestSupport
import TestTraits
import Testing

/// Runs the outbox of docs/background.md through all kinds of faults.
@Suite(.exclusive, .timeLimit(.minutes(20)))
struct OutboxClusterTests {
    private enum Fault: CaseIterable {
        case transfer, lock, kill, restart, freeze
    }

    private static let callTimeout = Duration.seconds(sized(1, full: 5))

    @Test func everyMessageIsSentAndOnlyKillsAndFreezesRepeatOne() async throws {
        let total = sized(250, full: 10_000)
        let rounds = Fault.allCases.count * max(1, total / 1000)
        let outbox = Outbox { try await Task.sleep(for: .milliseconds(2)) }
        try await DqliteTestCluster.withDatabases(migrations: Outbox.migrations) { configuration in
            configuration.node.consensus.electionTimeout = .seconds(1)
            (configuration.callTimeout, configuration.handoverTimeout) = (Self.callTimeout, .seconds(60))
        } running: {
            try await outbox.sendOutbox(of: $0)
        } _: { cluster in
            var random = SeededRandom(seed: 38)
            var (repeated, stalls) = ([Fault: Int](), 0)
            for round in 0..<rounds {
                let fault = Fault.allCases[round % Fault.allCases.count]
                let texts = (0..<total / rounds).map { _ in Int.random(in: 0..<4, using: &random) == 0 ? "b" : "a" }
                let (start, leader) = (outbox.sentCount, try await cluster.leader())
                let term = try #require(cluster.node(leader)?.status).term
                let copy = try cluster.database(leader % 3 + 1)
                let half = texts.count / 2
                // Single messages get the ID of the one before, and the rest keeps the outbox busy during the fault.
                for text in texts[..<half] {
                    let count = outbox.sentCount
                    try await copy.post([text])
                    while outbox.sentCount == count { try await Task.sleep(for: .microseconds(200)) }
                }
                try await copy.post(Array(texts[half...]))
                try await eventually { outbox.sentCount > start + half }
                try await self.cause(fault, in: cluster, leader: leader, copy: copy)
                try await copy.waitUntilOutboxIsEmpty()
                try await eventually { cluster.ids.count { cluster.node($0)?.status?.isServing == true } == 1 }
                try await cluster.waitUntilEqual()

                let sent = outbox.sent[start...]
                var missing = texts[...]
                for text in sent where text == missing.first { missing.removeFirst() }
                #expect(missing.isEmpty, "after a \(fault)")
                // A machine that stalls for an election timeout has frozen the leader.
                let elections = try #require(copy.status).term - term
                let hasStalled = elections > (fault == .lock ? 0 : 1) && fault != .kill && fault != .freeze
                if hasStalled { stalls += 1 }
                repeated[hasStalled ? .freeze : fault, default: 0] += sent.count - texts.count
            }
            #expect(repeated.filter { $0.key != .kill && $0.key != .freeze && $0.value != 0 } == [:])
            guard isFullSize else { return }
            print("Sent \(outbox.sentCount) texts for \(total) messages, with \(rounds) faults and \(stalls) stalls")
            for fault in Fault.allCases { print("Repeated after a \(fault): \(repeated[fault] ?? 0)") }
        }
    }

    private func cause(
        _ fault: Fault, in cluster: DqliteTestCluster, leader: UInt64, copy: DqliteDatabase
    ) async throws {
        switch fault {
        case .transfer:
            try await #require(cluster.node(leader)).transferLeadership()
            #expect(try await cluster.leader() != leader)
        case .lock:
            try await copy.withTransaction(repeatable: true, options: .patient) { _ in
                try await Task.sleep(for: Self.callTimeout * 1.4)
            }
        case .kill:
            cluster.kill(leader)
            _ = try await cluster.leader()
            try await cluster.start(leader)
        case .restart:
            await cluster.stop(leader)
            try await cluster.start(leader)
        case .freeze:
            cluster.pause(leader)
            _ = try await cluster.leader(except: leader)
            cluster.resume(leader)
        }
    }
}
