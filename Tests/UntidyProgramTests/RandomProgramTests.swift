import Dqlite
import DqliteTesting
import Foundation
import Logging
import Synchronization
import TestTraits
import Testing
import UntidyPrograms

/// Runs programs on the databases of three nodes and on remote clients. `docs/testing.md` describes the variables.
@Suite(.exclusive) struct RandomProgramTests {
    private final class Findings: Sendable {
        let all = Mutex<[Finding]>([])
        let turns = Mutex<[LockTurns]>([])

        /// The number of writes on followers that were replayed as a whole, and of those that took the fallback.
        var turnCounts: [String: Int] {
            let counts = self.turns.withLock { $0.map(\.counts) }
            return ["replayed": counts.reduce(0) { $0 + $1.replayed }, "moved": counts.reduce(0) { $0 + $1.moved }]
        }

        /// Records an issue and returns `false` if there are any.
        @discardableResult
        func expectNone(after work: @autoclosure () -> String) -> Bool {
            let findings = self.all.withLock { exchange(&$0, with: []) }.prefix(5).map(\.description)
            if !findings.isEmpty { Issue.record("\(findings.joined(separator: "\n"))\nafter \(work())") }
            return findings.isEmpty
        }
    }

    private static func variable(_ name: String) -> UInt64? {
        ProcessInfo.processInfo.environment[name].flatMap { UInt64($0) }
    }

    private func withChecker(callTimeout: Int = 5, _ body: (inout ProgramChecker, Findings) async -> Void) async throws
    {
        // The load of the machine must cause neither a timeout nor an election.
        let timeout = Duration.seconds(isTimeSimulated ? callTimeout : 60)
        let configure: @Sendable (inout DqliteConfiguration) -> Void = {
            ($0.callTimeout, $0.client.probeTimeout, $0.client.livenessTimeout) = (timeout, timeout, timeout)
            $0.node.consensus.heartbeatInterval = .milliseconds(250)
            $0.node.consensus.electionTimeout = .seconds(isTimeSimulated ? 2 : 5)
        }
        try await DqliteTestCluster.withDatabases(configure: configure) { cluster in
            let clients = [DqliteConnectionConfiguration.Encoding.protobuf, .protobuf, .dqlite].map { encoding in
                var own = DqliteClientConfiguration(seeds: cluster.addresses, database: Schema.database)
                (own.callTimeout, own.probeTimeout, own.livenessTimeout) = (timeout, timeout, timeout)
                own.connection.encoding = encoding
                return DqliteClient(configuration: own, logger: Logger(label: "test"))
            }
            // The dqlite encoding has its own paths, and no local reads, so it gets two shares.
            let old = Instance("a client with the dqlite encoding", clients[2], encoding: .dqlite)
            let instances =
                try cluster.ids.map { Instance("node \($0)", try cluster.database($0)) }
                + [Instance("a remote client", clients[1], encoding: .protobuf), old, old]
            let turns = try cluster.ids.compactMap { try cluster.database($0).client.lockTurns }
            for turns in turns { turns.ignoreBalance() }
            try await withThrowingTaskGroup(of: Void.self) { group in
                defer { group.cancelAll() }
                for client in clients { group.addTask { await client.run() } }
                let findings = Findings()
                var checker = try await ProgramChecker(instances, witness: clients[0]) { finding in
                    findings.all.withLock { $0.append(finding) }
                }
                findings.turns.withLock { $0 = turns }
                await body(&checker, findings)
            }
        }
    }

    @Test func callersOfRandomProgramsAreToldTheTruth() async throws {
        let (first, count) = (
            Self.variable("FIRST_PROGRAM") ?? 1, Self.variable("PROGRAM_COUNT") ?? sized(20, full: 3000)
        )
        var (seeds, counts) = ((first..<first + count)[...], [String: Int]())
        while !seeds.isEmpty {
            // After a finding, a client may still have a lock, so the other programs get a new cluster.
            try await self.withChecker { checker, findings in
                defer { for part in [checker.counts, findings.turnCounts] { counts.merge(part, uniquingKeysWith: +) } }
                while let seed = seeds.popFirst() {
                    let program = Program(seed: seed, mayTransfer: true)
                    await checker.check(program, on: seed)
                    guard findings.expectNone(after: "\(program)") else { return }
                }
                await checker.auditAll()
                findings.expectNone(after: "all programs")
            }
        }
        print("\(count) programs:", counts.sorted { $0.key < $1.key }.map { "\($1) \($0)" }.joined(separator: ", "))
        guard first == 1 && count >= 40 || count >= 500 else { return }
        for event in ["cancellation", "violatedConstraint", "transfer", "liveQuery"] { #expect(counts[event] != nil) }
        for way in ["replayed", "moved"] { #expect(counts[way, default: 0] > 0) }
    }

    @Test func everyKindOfCallSucceedsOnEveryInstance() async throws {
        try await self.withChecker { checker, findings in
            await checker.checkEveryKindOfCall()
            findings.expectNone(after: "every kind of call")
            #expect(checker.counts["whileLeading"] == 2)
        }
    }

    @Test(.fullSizeOnly) func burstAndLongWaitSucceedOnAFollower() async throws {
        try await self.withChecker(callTimeout: 3) { checker, findings in
            await checker.check(.burst, on: 1)
            if isTimeSimulated { await checker.check(.longWait, on: 1) }
            findings.expectNone(after: "both programs")
        }
    }
}
