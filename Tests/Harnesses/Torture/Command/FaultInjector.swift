import DqliteClient
import NodeProcess
import Synchronization
import TortureChecks
import UntidyPrograms

/// Injects the planned faults, and restarts nodes after them.
final class FaultInjector: Sendable {
    private struct State {
        var injected: [(at: Duration, fault: Fault)] = []
        /// For each node, the number of current faults that keep it down.
        var down: [Int: Int] = [:]
        var damages: [DamageOutcome: Int] = [:]
        var notes: [String] = []
    }

    let nodes: [TortureNode]
    private let routes: RouteTable
    private let client: DqliteClient
    let run: RunState
    private let state = Mutex(State())
    private let isVerbose: Bool
    /// Whether the nodes skip the verification of their files, and therefore never heal.
    let hasPlantedDefect: Bool

    init(
        nodes: [TortureNode], routes: RouteTable, client: DqliteClient, run: RunState, isVerbose: Bool,
        hasPlantedDefect: Bool
    ) {
        self.hasPlantedDefect = hasPlantedDefect
        self.nodes = nodes
        self.routes = routes
        self.client = client
        self.run = run
        self.isVerbose = isVerbose
    }

    /// The injected faults, with their times.
    var faults: [(at: Duration, fault: Fault)] { self.state.withLock { $0.injected } }

    /// The number of damages for each outcome.
    var damages: [DamageOutcome: Int] { self.state.withLock { $0.damages } }
    /// The details of the faults, with their times.
    var notes: [String] { self.state.withLock { $0.notes } }

    func note(_ text: String) {
        let line = "\(self.run.clock.now.text) \(text)"
        self.state.withLock { $0.notes.append(line) }
        if self.isVerbose { printLine(line) }
    }

    /// Injects the faults of a plan until the given time.
    func run(_ plan: FaultPlan, until end: Duration) async {
        var plan = plan
        while self.run.clock.now < end, !Task.isCancelled, let step = plan.next() {
            await withTaskGroup(of: Void.self) { group in
                for fault in step.faults { group.addTask { await self.inject(fault) } }
            }
            await self.endAllFaults()
            await pause(min(step.pause, max(.zero, end - self.run.clock.now)))
        }
    }

    /// Restarts nodes that exit unexpectedly, until the task is canceled. Reports each exit that has no cause.
    func restartExitedNodes() async {
        while !Task.isCancelled {
            for (index, node) in self.nodes.enumerated() {
                await node.watchForReplacement()
                guard let reason = await node.unexpectedExit() else { continue }
                if !reason.isEmpty { self.run.report(Violation(.node, reason)) }
                if self.state.withLock({ $0.down[index, default: 0] == 0 }) { await self.start([index]) }
            }
            await pause(.milliseconds(200))
        }
    }

    /// Ends all faults: restores disks and connections, and starts all nodes.
    func endAllFaults() async {
        for node in self.nodes { await node.emptyDisk() }
        self.run.causes.end(.fullDisk, at: self.run.clock.now)
        self.routes.healAll()
        await self.start(Array(self.nodes.indices))
    }

    private func start(_ nodes: [Int]) async {
        await withTaskGroup(of: Void.self) { group in
            for index in nodes {
                group.addTask {
                    do {
                        try await self.nodes[index].start()
                    } catch {
                        self.run.report(Violation(.node, "\(error)"))
                    }
                }
            }
        }
    }

    /// Shuts down a node cleanly.
    func stop(_ index: Int) async {
        do {
            try await self.nodes[index].stop()
        } catch {
            self.run.report(Violation(.node, "\(error)"))
        }
    }

    func transferLeadership(to target: UInt64?) async throws {
        try await self.client.withConnection(options: .init(timeout: .seconds(2))) { connection in
            try await connection.transferLeadership(to: target, options: .init(timeout: .seconds(5)))
        }
    }

    func leader() async -> Int? {
        let leader = try? await self.client.withConnection(options: .init(timeout: .seconds(2))) { connection in
            try await connection.leader(options: .init(timeout: .seconds(1)))
        }
        return leader.flatMap { $0.id > 0 && $0.id <= self.nodes.count ? Int($0.id) - 1 : nil }
    }

    /// Causes a fault, and returns at its end.
    func inject(_ fault: Fault) async {
        let leader = await self.leader()
        let now = self.run.clock.now
        self.state.withLock { $0.injected.append((now, fault)) }
        if self.isVerbose { printLine("\(now.text) \(fault)\(leader.map { " (leader: node \($0 + 1))" } ?? "")") }
        func nodes(_ target: Fault.Target) -> [Int] { target.nodes(of: self.nodes.count, leader: leader) }
        switch fault {
        case .kill(let target, let down):
            await self.keepDown(nodes(target)) {
                for index in nodes(target) { await self.nodes[index].kill() }
                await pause(down)
            }
        case .restart(let target):
            await self.keepDown(nodes(target)) {
                await withTaskGroup(of: Void.self) { group in
                    for index in nodes(target) { group.addTask { await self.stop(index) } }
                }
            }
        case .stop, .partition, .flap, .delay, .lag:
            await self.routes.inject(fault, among: Array(self.nodes.indices), leader: leader, run: self.run) {
                await self.nodes[$0].suspend()
            }
        case .transfer:
            let voters = self.nodes.indices.filter { $0 != leader }.map { UInt64($0 + 1) }
            let target = voters.isEmpty || now.components.seconds.isMultiple(of: 2) ? nil : voters[0]
            do {
                try await self.transferLeadership(to: target)
            } catch {
                self.run.countError(error)
            }
        case .wipe(let target, let down):
            // Wipe a node only while all nodes are voters. If a second node lost its disk before the first one had
            // caught up, acknowledged writes could be lost.
            guard let index = nodes(target).first, await self.mayLoseData() else { return }
            await self.keepDown([index]) {
                await self.nodes[index].wipe()
                await pause(down)
            }
            await self.waitForReplacement(of: index)
        case .damage(let target, let damage):
            guard let index = nodes(target).first, await self.mayLoseData() else { return }
            self.run.causes.begin(.damage, at: now)
            let outcome = await self.inject(damage, into: index)
            self.run.causes.end(.damage, at: self.run.clock.now)
            self.state.withLock { $0.damages[outcome, default: 0] += 1 }
            self.note("node \(index + 1): \(outcome.rawValue)")
        case .disk(let target, let lasting):
            self.run.causes.begin(.fullDisk, at: now)
            for index in nodes(target) { await self.nodes[index].fillDisk() }
            await pause(lasting)
            for index in nodes(target) { await self.nodes[index].emptyDisk() }
        default: preconditionFailure("only the simulated system can \(fault)")
        }
    }

    /// Whether all nodes have their data.
    private func mayLoseData() async -> Bool { self.damages[.unhealed] == nil ? await self.allVote() : false }

    func allVote() async -> Bool {
        let servers = try? await self.client.withConnection(options: .init(timeout: .seconds(2))) { connection in
            try await connection.cluster(options: .init(timeout: .seconds(1)))
        }
        return servers?.count { $0.role == .voter } == self.nodes.count
    }

    /// Waits until a node that has lost its disk votes again.
    private func waitForReplacement(of index: Int) async {
        let deadline = ContinuousClock.now + .seconds(120)
        while ContinuousClock.now < deadline, !Task.isCancelled {
            if let directory = await self.nodes[index].directoryID {
                for node in self.nodes where await node.knowsReplacement(directory) { return }
            }
            await pause(.milliseconds(200))
        }
        if !Task.isCancelled {
            self.run.report(Violation(.node, "node \(index + 1) did not get its vote back within 120 s"))
        }
    }

    /// Keeps nodes down while a closure runs, and then starts them. If several faults keep a node down, it starts when
    /// the last of them ends.
    func keepDown(_ nodes: [Int], _ body: () async -> Void) async {
        self.state.withLock { state in
            for index in nodes { state.down[index, default: 0] += 1 }
        }
        await body()
        let startable = self.state.withLock { state in
            nodes.filter { index in
                state.down[index]! -= 1
                return state.down[index] == 0
            }
        }
        await self.start(startable)
    }
}
