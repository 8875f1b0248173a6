import DqliteNode
import DqliteRaft
import LogSimulation
import TestSupport

/// A fault of one machine that does not end by itself.
enum LastingFault: CaseIterable { case down, frozen, deaf, mute, fullDisk, hungDisk }

/// Faults that do not end, while which a healthy majority must make progress (rule 51).
extension Cluster {
    /// Whether the voters are the first ones, with intact disks, even before the cluster has recovered.
    var hasFixedVoters: Bool {
        let plan = self.plan
        return plan.changeInterval == nil && plan.storage.damageInterval == nil && plan.crashes.moves == 0
            && plan.crashes.lostDiskInterval == nil && plan.crashes.restoredDiskInterval == nil
    }

    /// Gives a minority of the voters lasting faults, and checks that the others commit writes. Call this after all
    /// other faults have stopped.
    ///
    /// - Parameter mayWait: Whether the majority may wait for the minority (rule 47). An operator then resumes it,
    ///   which must lose nothing, because no disk was restored.
    func requireProgress(despiteMinorityOf voters: [Host], mayWait: Bool) {
        let leader = self.leader
        var victims = voters.shuffled(using: &self.random)
        if self.random.once(in: 2) { victims = victims.filter { $0 === leader } + victims.filter { $0 !== leader } }
        victims = Array(victims.prefix((voters.count - 1) / 2))
        guard !victims.isEmpty else { return }
        for host in victims { self.begin(self.random.pick(LastingFault.allCases), on: host) }
        // Writes can continue for some time before a fault has an effect.
        self.run(until: self.now + .seconds(6))
        let (start, before) = (self.now, self.checks.counts["transactions", default: 0])
        while !self.checks.hasViolation, self.checks.counts["transactions", default: 0] < before + 5 {
            for host in voters where mayWait && host.lastingFault == nil { self.resumeIfWaiting(host) }
            if !self.serveClients(since: start, limit: self.plan.convergence * 2) {
                let faults = victims.map { "node \($0.id) is \($0.lastingFault.map { "\($0)" } ?? "")" }
                self.checks.report("a healthy majority commits no writes while \(faults.joined(separator: " and "))")
            }
        }
        guard !self.checks.hasViolation else { return }
        for host in victims {
            let wasDown = host.lastingFault.take() == .down
            if wasDown, host.hasPower { self.start(host) }
        }
    }

    func resumeIfWaiting(_ host: Host) {
        guard let node = host.node, !node.raft.awaitedVoters.isEmpty else { return }
        self.trace(host.id, "is resumed")
        host.run(node) { node.driver.append(.resume { _ in }) }
    }

    private func begin(_ fault: LastingFault, on host: Host) {
        self.trace(host.id, "has a lasting fault: \(fault)")
        self.checks.count("lasting faults")
        host.lastingFault = fault
        switch fault {
        case .down: self.crash(host, power: true)
        case .frozen: host.pause()
        case .deaf: for other in self.hosts { self.network.block(from: other.index, to: host.index) }
        case .mute: for other in self.hosts { self.network.block(from: host.index, to: other.index) }
        case .fullDisk: host.fillDisks(logCapacity: 0, databaseSpace: 0)
        case .hungDisk: break
        }
    }
}
