import DqliteNode
import DqliteRaft
import LogSimulation
import TestSupport

/// Restores without a flag, in a cluster that has recovered from all other faults (rule 47).
///
/// Only the times of the faults decide what must happen. No check here reads a pulse or a sighting, because a defect
/// could then excuse itself.
extension Cluster {
    /// The ways in which a voter leaves before the others acknowledge further writes.
    enum Departure: CaseIterable { case kill, powerLoss, partition, pause, cleanStop }

    /// The shortest election timeout of any node.
    var timeout: VirtualTime { VirtualTime(self.plan.raft.tickInterval * self.plan.raft.electionTicks) }

    /// The residual of rule 47: two pulses, with the drift of the clocks and the time for their messages.
    private var residual: VirtualTime { VirtualTime(self.plan.raft.pulseInterval * 2.2) + self.timeout * 3 }

    /// Runs one drill, and lets all machines start again. Call this while the clients are idle.
    ///
    /// - Returns: `false` if the cluster does not suit a drill.
    func drill() -> Bool {
        // Let the last pulses arrive, and begin anywhere between two.
        self.wait(self.timeout * 2 + self.random.time(in: .zero...VirtualTime(self.plan.raft.pulseInterval)))
        guard let leader = self.leader, let configuration = leader.node?.raft.configuration else { return false }
        var voters: [Host] = self.hosts.filter { configuration.isVoter($0.id) }.shuffled(using: &self.random)
        guard [3, 5].contains(voters.count), voters.allSatisfy({ $0.isIntact && $0.node?.isStopping == false }) else {
            return false
        }
        let pausesLeader: Bool = self.plan.drillPausesLeader
        if pausesLeader || self.random.once(in: 2) { voters = [leader] + voters.filter { $0 !== leader } }
        if self.random.once(in: 2) { self.resumeClients() }
        if !pausesLeader, self.random.once(in: 2) {
            self.surviveOutage(of: voters)
        } else {
            self.restoreWithoutFlag(voters)
        }
        self.outage = nil
        self.network.heal()
        for host in voters { self.release(host) }
        if !self.areClientsActive { self.resumeClients() }
        return true
    }

    /// A minority leaves, and the others acknowledge writes and fail. One of them is restored, and starts beside that
    /// minority. ``Checks`` then reports any leader that lacks a committed entry.
    func restoreWithoutFlag(_ voters: [Host]) {
        let (leavers, others) = (Array(voters.prefix(voters.count / 2)), Array(voters.dropFirst(voters.count / 2)))
        let restored: Host = others[0]
        self.outage = .restore
        let departure: Departure = self.plan.drillPausesLeader ? .pause : self.random.pick(Departure.allCases)
        let extra: VirtualTime = self.random.time(in: .zero...self.timeout)
        let gap: VirtualTime = departure == .cleanStop ? self.random.pick([.zero, extra]) : self.residual + extra
        var copies: [[String: [UInt8]]]?
        func copy() {
            self.trace(restored.id, "has its disks copied")
            copies = restored.directory.isInstalling ? nil : restored.disks.map(\.files)
        }
        if self.random.once(in: 2) {
            copy()
            self.wait(gap)
            guard self.leave(leavers, by: departure) else { return }
        } else {
            guard self.leave(leavers, by: departure) else { return }
            if departure == .cleanStop, self.random.once(in: 2) {
                // A shutdown weakens the protection only until the voters have caught up again.
                for host in others { _ = self.leave([host], by: .cleanStop) }
                for host in others { self.release(host) }
                self.requireWrites("after a shutdown")
                self.wait(self.timeout * 4)
            }
            // Only the time in which the restored voter works in a majority counts.
            self.wait("the remaining voters elect no leader") {
                others.contains { $0.node?.driver.isServing == true }
            }
            self.wait(gap)
            copy()
        }
        self.requireWrites("without a minority")
        guard let copies, !self.checks.hasViolation else { return }
        // A damaged log counts with what its node has saved beside it.
        let damaged: [Host] = self.random.once(in: 4) ? Array(others.dropFirst()) : []
        if !damaged.isEmpty { self.wait(VirtualTime(self.plan.raft.pulseInterval / 15) + self.timeout * 2) }
        for host in others.dropFirst() { self.hold(host, power: true) }
        self.hold(restored, power: true) {
            self.trace(restored.id, "gets an old copy of its disks")
            restored.restore(copies)
            restored.isOutsideResidual = true
        }
        self.checks.count("restores without a flag: \(departure)")
        // The last messages of the failed voters are lost.
        self.wait(self.timeout)
        self.network.heal()
        self.wait(.milliseconds(101))
        let intactFiles: [[String: [UInt8]]] = damaged.map(\.logDisk.files)
        for host in damaged { self.cutLog(of: host) }
        defer {
            for (host, files) in zip(damaged, intactFiles) where host.node == nil && host.isDamaged {
                host.logDisk.files = files
                host.isDamaged = false
            }
        }
        // A voter with the writes must protect them even if it has saved no sighting of them, or fails again at once.
        let visitors: [Host] = damaged.isEmpty && self.random.once(in: 3) ? Array(others.dropFirst()) : []
        for host in (leavers + [restored] + visitors + damaged).shuffled(using: &self.random) {
            self.release(host)
            self.wait(self.random.time(in: .zero...self.timeout))
        }
        if !visitors.isEmpty {
            for host in visitors where self.random.once(in: 2) { self.hold(host, power: true) }
            return self.wait(self.timeout * 10)
        }
        self.wait("no node names the absent voter") {
            let awaited: [NodeID] = restored.node?.raft.awaitedVoters ?? []
            return damaged.isEmpty ? others.dropFirst().allSatisfy { awaited.contains($0.id) } : !awaited.isEmpty
        }
        self.wait(self.timeout * 6)
    }

    /// - Returns: `false` if a clean stop has taken so long that it counts as a crash.
    func leave(_ hosts: [Host], by departure: Departure) -> Bool {
        for host in hosts {
            self.trace(host.id, "leaves: \(departure)")
            switch departure {
            case .kill, .powerLoss: self.hold(host, power: departure == .powerLoss)
            case .partition, .pause:
                for other in self.hosts {
                    self.network.block(from: host.index, to: other.index)
                    self.network.block(from: other.index, to: host.index)
                }
                if departure == .pause { host.pause() }
            case .cleanStop:
                var duration: VirtualTime?
                host.lastingFault = .down
                self.stop(host) { duration = $0 }
                self.wait("node \(host.id) does not stop") { duration != nil }
                // A leader whose transfer has failed leaves no majority that works.
                let hasLeader: Bool = self.hosts.contains { $0.node?.leadingTerm != nil }
                guard let duration, duration * 10 < self.timeout * 9, hasLeader else { return false }
            }
        }
        return true
    }

    func hold(_ host: Host, power: Bool, changeDisks: () -> Void = {}) {
        host.lastingFault = .down
        self.crash(host, power: power, changeDisks: changeDisks)
    }

    func release(_ host: Host) {
        if host.isPaused { host.resume(seed: self.random.next()) }
        guard host.lastingFault.take() == .down else { return }
        // The machine may still be restarting.
        self.after(.milliseconds(101)...(.milliseconds(110))) { [unowned self] in self.start(host) }
    }

    /// - Parameter mayWait: Whether an operator resumes the nodes that wait.
    func requireWrites(_ situation: String, mayWait: Bool = false) {
        if !self.areClientsActive { self.resumeClients() }
        let (start, before) = (self.now, self.checks.counts["transactions", default: 0])
        while !self.checks.hasViolation, self.checks.counts["transactions", default: 0] < before + 5 {
            // A wait counts when the node has logged it.
            for host in self.hosts where mayWait && self.waits.contains(self.outage) { self.resumeIfWaiting(host) }
            if self.serveClients(since: start, limit: self.plan.convergence * 2) { continue }
            self.checks.report("a majority commits no writes \(situation)")
        }
    }

    func wait(_ span: VirtualTime) { self.run(until: self.now + span) }

    func wait(_ problem: String, until isDone: () -> Bool) {
        let end: VirtualTime = self.now + self.plan.convergence
        while !self.checks.hasViolation, !isDone() {
            if self.now > end { self.checks.report(problem) }
            self.wait(.milliseconds(1))
        }
    }
}
