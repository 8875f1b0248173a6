import DqliteNode
import DqliteRaft

/// A run of a simulated cluster.
package struct Trial {
    package struct Result: Sendable {
        package var seed: UInt64
        /// The first violation, or `nil` if there is none.
        package var violation: String?
        /// The simulated time at the end or at the violation.
        package var time: VirtualTime
        /// How long the cluster took to recover after all faults stopped.
        package var convergence: VirtualTime
        package var counts: [String: Int]
        /// A hash of all elections and committed entries. Every run of a seed has the same hash.
        package var digest: UInt64
        /// The state of each node at the end.
        package var nodes: [String]
    }

    private let cluster: Cluster
    private var convergence = VirtualTime.zero
    /// Whether the run has ended in a state that this simulator cannot repair.
    private var isBeyondRepair = false

    private var continues: Bool { !self.cluster.checks.hasViolation && !self.isBeyondRepair }

    /// - Parameters:
    ///   - plan: The plan, or `nil` to derive it from the seed.
    ///   - reduction: The changes that make a derived plan smaller.
    ///   - usesEngine: Whether the nodes of a derived plan run the real engine instead of a model of it.
    ///   - tracer: Receives a description of each event.
    package init(
        seed: UInt64, plan: Plan? = nil, reduction: Reduction = Reduction(), defect: Defect? = nil,
        usesEngine: Bool = false, tracer: ((String) -> Void)? = nil
    ) {
        let plan = plan ?? Self.plan(seed: seed, defect: defect, usesEngine: usesEngine, reduction: reduction)
        self.cluster = Cluster(seed: seed, plan: plan, defect: defect, tracer: tracer)
    }

    /// Returns the plan for a seed.
    static func plan(seed: UInt64, defect: Defect?, usesEngine: Bool, reduction: Reduction = Reduction()) -> Plan {
        var plan = defect?.plan(seed: seed) ?? Plan(seed: seed)
        if usesEngine { plan = plan.withEngine() }
        reduction.apply(to: &plan)
        return plan
    }

    package mutating func run() -> Result {
        let cluster = self.cluster
        cluster.run(until: cluster.plan.duration)
        if !cluster.checks.hasViolation, cluster.plan.hasLastingFault { self.survive() }
        if self.continues { self.converge() }
        if self.continues, cluster.plan.hasDrill, cluster.drill(), self.continues { self.converge() }
        if self.continues { self.readAll() }
        if !cluster.checks.hasViolation { self.checkHistory() }
        if self.continues { self.checkDatabases() }
        let nodes = cluster.hosts.map { "node \($0.id): " + ($0.node?.summary ?? "down") }
        // End the simulated processes, because their engines keep files open.
        for host in cluster.hosts { host.end() }
        for host in cluster.hosts { host.directory.removeFiles() }
        return Result(
            seed: cluster.seed, violation: cluster.checks.violation, time: cluster.now,
            convergence: self.convergence, counts: cluster.checks.counts, digest: cluster.checks.digest,
            nodes: nodes)
    }

    /// Replaces all faults with lasting ones of a minority. If it is not certain which nodes are intact voters, lets
    /// the cluster recover first.
    private mutating func survive() {
        let cluster = self.cluster
        var voters = Array(cluster.hosts.prefix(cluster.plan.voters))
        // Some voters may have left long ago, and others may be about to start.
        let mayWait: Bool = cluster.hasFixedVoters
        if cluster.hasFixedVoters {
            cluster.stopFaults()
        } else {
            self.converge()
            guard self.continues, let raft = cluster.leader?.node?.raft else { return }
            voters = cluster.hosts.filter { raft.configuration.isVoter($0.id) }
            cluster.resumeClients()
        }
        cluster.requireProgress(despiteMinorityOf: voters, mayWait: mayWait)
    }

    /// Stops all faults and waits until the cluster has recovered: there is a leader, clients get responses, and all
    /// members except spares have all committed entries. When this method returns, the clients are no longer active, so
    /// that followers do not fall behind again.
    private mutating func converge() {
        let cluster = self.cluster
        let start = cluster.now
        let before = cluster.checks.counts["requests committed", default: 0]
        cluster.stopFaults()
        while true {
            let hasTime = cluster.serveClients(since: start, limit: cluster.plan.convergence)
            if cluster.checks.hasViolation { return }
            let served = cluster.checks.counts["requests committed", default: 0] - before
            if served > 20, cluster.now - start > .seconds(1) { cluster.areClientsActive = false }
            let problem = cluster.areClientsActive ? "clients get no responses" : self.difference
            guard let problem else { break }
            if !hasTime, cluster.lacksSenderOfSnapshot {
                self.isBeyondRepair = true
                return cluster.checks.count("damaged majorities whose intact voter lags")
            }
            if !hasTime {
                return cluster.checks.report(
                    "the cluster has not recovered \(cluster.plan.convergence) s after all faults stopped: \(problem)")
            }
        }
        self.convergence = cluster.now - start
    }

    /// The reason why the cluster has not recovered yet, or `nil` if it has.
    private var difference: String? {
        guard self.cluster.areClientsIdle else { return "a client is still waiting for a response" }
        guard let leader = self.cluster.leader?.node else { return "there is no leader" }
        let committed = self.cluster.checks.committedIndex
        guard leader.raft.commitIndex == committed, leader.raft.lastIndex == committed else {
            return "the leader has committed \(leader.raft.commitIndex) of \(committed) entries"
        }
        for server in leader.raft.configuration.servers where server.role != .spare {
            guard let node = self.cluster.hosts[Int(server.id.rawValue) - 1].node else {
                return "node \(server.id) is down"
            }
            if server.awaitsVote || node.raft.isDamaged || node.raft.isRestored || node.host.hasDamagedModel {
                return "node \(server.id) is not repaired"
            }
            if let difference = node.database.difference(at: committed) { return difference }
        }
        return nil
    }

    /// Reads the final contents of the database as a client does. Tries up to 10 times, because leadership may change.
    private func readAll() {
        let cluster = self.cluster
        let shape = cluster.plan.shape
        let steps = (0..<shape.lists).map { Step.readList($0) } + (0..<shape.registers).map { Step.readRegister($0) }
        for _ in 0..<10 {
            let transaction = Transaction(id: cluster.history.nextID, steps: steps)
            cluster.history.invoke(transaction, at: cluster.now)
            if let host = cluster.leader {
                cluster.sendRequest(Request(client: -1, transaction: transaction, reading: .readIndex), to: host.index)
            }
            cluster.run(until: cluster.now + .seconds(1))
            if case .committed = cluster.history.operations[Int(transaction.id)].outcome { return }
            if cluster.checks.hasViolation { return }
        }
        cluster.checks.report("the final read did not succeed in 10 attempts")
    }

    private func checkDatabases() {
        guard let leader = self.cluster.leader?.node else { return }
        for server in leader.raft.configuration.servers where server.role != .spare {
            self.cluster.hosts[Int(server.id.rawValue) - 1].node?.database.checkAtEnd()
        }
    }

    private func checkHistory() {
        if let problem = self.cluster.history.violation() { self.cluster.checks.report(problem) }
    }
}
