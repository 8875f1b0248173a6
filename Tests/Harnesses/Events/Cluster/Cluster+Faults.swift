import DqliteLog
import DqliteNode
import DqliteRaft
import LogSimulation
import TestSupport

/// Faults and administrative operations.
extension Cluster {
    func scheduleFaults() {
        let plan = self.plan
        self.repeats(plan.network.partitionInterval) { $0.partitionNetwork() }
        self.repeats(plan.network.flapInterval) { cluster in
            cluster.network.flap(at: cluster.now, random: &cluster.random)
        }
        self.repeats(plan.storage.failureInterval) { $0.breakDisk() }
        self.repeats(plan.storage.fullInterval) { $0.fillDisk() }
        self.repeats(plan.storage.damageInterval) { $0.damageFile() }
        self.repeats(plan.crashes.interval) { $0.crashSome() }
        self.repeats(plan.crashes.pauseInterval) { $0.pauseOne() }
        self.repeats(plan.crashes.lostDiskInterval) { $0.loseDisks() }
        self.repeats(plan.crashes.restoredDiskInterval) { $0.restoreDisks() }
        self.repeats(.seconds(5)) { cluster in
            for host in cluster.hosts { cluster.changeClockDrift(of: host) }
        }
        self.repeats(plan.transferInterval) { cluster in
            cluster.atLeaders { node in
                let target =
                    cluster.random.once(in: 2) ? nil : NodeID(UInt64(cluster.random.below(cluster.hosts.count)) + 1)
                cluster.trace(node.id, "transfers leadership")
                node.driver.append(
                    .change(.transfer(target)) { [unowned cluster] result in
                        if case .success = result { cluster.checks.count("leadership transfers") }
                    })
            }
        }
        self.repeats(plan.changeInterval) { $0.changeMembers() }
        self.repeats(plan.network.attackInterval) { $0.attack() }
    }

    private func repeats(_ interval: VirtualTime?, _ fault: @escaping (Cluster) -> Void) {
        guard let interval else { return }
        self.after(.microseconds(1)...(interval * 2)) { [unowned self] in
            guard self.injectsFaults else { return }
            fault(self)
            self.repeats(interval, fault)
        }
    }

    private func partitionNetwork() {
        let partition = self.random.pick(self.plan.network.partitions)
        self.network.partition(partition, around: self.leader?.index, random: &self.random)
        self.checks.count("network partitions")
        self.trace(nil, "network partition: \(partition)")
        if self.plan.reportsRefusals, self.random.once(in: 2) { self.reportRefusals() }
    }

    /// Tells the nodes soon which of the others they cannot reach (rule 64).
    func reportRefusals() {
        guard self.plan.reportsRefusals else { return }
        for host in self.hosts {
            guard let node = host.node else { continue }
            for other in self.hosts where other !== host {
                if other.node != nil, self.network.isOpen(from: host.index, to: other.index, at: self.now) { continue }
                node.after(self.plan.network.delay.lowerBound...self.plan.network.delay.upperBound * 3) {
                    if node.raft.leader == other.id { self.checks.count("suspected leaders") }
                    node.driver.append(.unreachable(other.id))
                }
            }
        }
    }

    /// Checks a new leader before it sends its first message.
    func elected(_ raft: Raft) {
        self.checks.elected(raft)
        self.checkLeases(against: raft)
        if self.random.happens(onceIn: self.plan.network.electionPartitions) { self.partitionNetwork() }
    }

    /// Runs a closure for every node that considers itself the leader. There may be several.
    private func atLeaders(_ body: @escaping (Node) -> Void) {
        for host in self.hosts {
            guard let node = host.node, node.leadingTerm != nil else { continue }
            host.run(node) { body(node) }
        }
    }

    /// Returns the machine for the next fault. It is often the leader's, because such faults reveal the most defects.
    func victim() -> Host {
        guard let leader = self.leader else { return self.random.pick(self.hosts) }
        if self.plan.crashes.leaderCrashes == 0 {
            let others = self.hosts.filter { $0 !== leader }
            return others.isEmpty ? leader : self.random.pick(others)
        }
        return self.random.once(in: self.plan.crashes.leaderCrashes) ? leader : self.random.pick(self.hosts)
    }

    private func crashSome() {
        let isMass = self.random.happens(onceIn: self.plan.crashes.massCrashes)
        let power = !self.random.happens(onceIn: self.plan.crashes.kills)
        let isClean: Bool = self.random.happens(onceIn: self.plan.crashes.cleanStops)
        let victim = self.victim()
        for host in self.hosts where host === victim || (isMass && self.random.once(in: 2)) {
            if isClean { self.stop(host) } else { self.crash(host, power: power) }
        }
    }

    /// Replaces the disks of a random voter, unless the cluster could not survive that.
    private func loseDisks() {
        let host = self.random.pick(self.hosts)
        if self.maySpoil(host) { self.crash(host, power: true) { self.replaceDisks(of: host) } }
    }

    private func pauseOne() {
        let host = self.victim()
        guard host.node != nil, !host.isPaused else { return }
        self.trace(host.id, "pauses")
        self.checks.count("pauses")
        host.pause()
        let node = host.node
        let instant: MonotonicInstant = host.clock.instant(at: self.now)
        self.after(self.plan.crashes.pauseDuration) { [unowned self] in
            guard host.node === node, host.isPaused else { return }
            if self.plan.crashes.stopsClocks {
                host.clock.resume(at: instant, from: self.now)
                self.checks.count("stopped clocks")
            }
            self.trace(host.id, "resumes")
            host.resume(seed: self.random.next())
        }
    }

    private func breakDisk() {
        let disk = self.random.pick(self.random.pick(self.hosts).disks)
        if self.random.once(in: 2) {
            disk.faults.syncsToFailure = self.random.below(5)
        } else {
            disk.faults.writesToFailure = self.random.below(5)
        }
    }

    /// Temporarily fills the disks of a machine, so that the log cannot create more segments, and files cannot grow.
    private func fillDisk() {
        let host = self.victim()
        self.trace(host.id, "has a full disk")
        let size = self.plan.log.segmentSize
        host.fillDisks(logCapacity: self.random.below(2 * size), databaseSpace: self.random.below(size))
        self.after(.milliseconds(100)...(.seconds(10))) { for disk in host.disks { disk.faults.capacity = .max } }
    }

    private func changeMembers() {
        let id = NodeID(UInt64(self.random.below(self.hosts.count)) + 1)
        let isDemotion = self.random.happens(onceIn: self.plan.demotions)
        let role = isDemotion ? self.random.pick([nil, .standBy, .spare]) : Configuration.Role.voter
        self.atLeaders { node in
            let change: ConfigurationChange =
                if node.raft.configuration[id] == nil {
                    .add(id, address: self.hosts[Int(id.rawValue) - 1].address)
                } else if let role {
                    .assign(id, role)
                } else {
                    .remove(id)
                }
            self.trace(node.id, "changes the membership: \(change)")
            node.driver.append(.change(.member(change)) { _ in })
        }
    }
}
