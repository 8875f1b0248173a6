import DqliteLog
import DqliteNode
import DqliteRaft
import LogSimulation
import TestSupport

/// The ways in which all voters can be down. `docs/recovery.md` lists those after which a cluster may wait.
enum Outage: String {
    case powerLoss = "a power loss"
    case shutdown = "a shutdown within one pulse"
    case departures = "departures one after another"
    case damagedLog = "a damaged log"
    case damagedLongerLog = "a damaged log with entries that no other voter has"
    case restore = "a restore"
}

/// Outages without a restore (rule 47). As in the other drills, only the faults decide whether a cluster may wait.
extension Cluster {
    func surviveOutage(of voters: [Host]) {
        switch self.random.below(4) {
        case 0:
            for host in voters { self.hold(host, power: true) }
            self.requireMajority(of: voters, after: .powerLoss)
        case 1: self.shutDown(voters)
        case 2:
            for host in voters {
                _ = self.leave([host], by: self.random.pick([.kill, .powerLoss, .cleanStop]))
                self.wait(self.random.time(in: .zero...VirtualTime(self.plan.raft.pulseInterval * 2)))
            }
            self.requireMajority(of: voters, after: .departures)
        default: self.damageLogOfVoter(among: voters)
        }
    }

    /// Counts a wait once for each situation of a run, unless a disk was restored.
    func countWait() {
        guard self.waits.insert(self.outage).inserted, self.hosts.allSatisfy({ $0.restores == 0 }) else { return }
        self.checks.count("waits without a restore, after \(self.outage?.rawValue ?? "random faults")")
    }

    private func begin(_ outage: Outage) {
        self.outage = outage
        self.checks.count("outages: \(outage.rawValue)")
    }

    private func requireMajority(of voters: [Host], after outage: Outage) {
        self.begin(outage)
        // The last messages of the voters are lost.
        self.wait(self.timeout)
        for host in voters.shuffled(using: &self.random).prefix(voters.count / 2 + 1) { self.release(host) }
        self.requireWrites("after \(outage.rawValue)", mayWait: outage == .departures)
    }

    /// All voters stop cleanly. A stop can take so long that they do not end within one pulse.
    private func shutDown(_ voters: [Host]) {
        let (start, interval) = (self.now, VirtualTime(self.plan.raft.pulseInterval * 0.9))
        let times: [VirtualTime] = voters.map { _ in self.random.time(in: .zero...interval) }.sorted()
        var running: Int = voters.count
        for (host, time) in zip(voters, times) {
            self.run(until: max(self.now, start + time - times[0]))
            host.lastingFault = .down
            self.stop(host) { _ in running -= 1 }
        }
        self.wait("a node does not stop") { running == 0 }
        self.requireMajority(of: voters, after: self.now - start <= interval ? .shutdown : .departures)
    }

    /// A minority leaves, and the others acknowledge writes and fail. All return, but one of those with a damaged log.
    private func damageLogOfVoter(among voters: [Host]) {
        let (leavers, others) = (Array(voters.prefix(voters.count / 2)), Array(voters.dropFirst(voters.count / 2)))
        _ = self.leave(leavers, by: self.random.pick([.kill, .cleanStop]))
        self.requireWrites("without a minority")
        self.wait(self.random.time(in: .zero...VirtualTime(self.plan.raft.pulseInterval * 3)))
        for host in others { self.hold(host, power: self.random.once(in: 2)) }
        // The disks lose their unsynced writes when the machines restart.
        self.wait(self.timeout + .milliseconds(101))
        let ends: [(Term, LogIndex)] = others.map(self.endOfLog)
        let isLonger: Bool = ends.dropFirst().allSatisfy { $0 < ends[0] }
        self.begin(isLonger ? .damagedLongerLog : .damagedLog)
        self.cutLog(of: others[0])
        for host in voters { self.release(host) }
        self.requireWrites("beside a damaged log", mayWait: isLonger)
    }

    private func endOfLog(of host: Host) -> (Term, LogIndex) {
        let copy = SimulatedDisk(seed: 1)
        copy.files = host.logDisk.files
        let log = try? SteppedLog(fileSystem: copy, configuration: self.plan.log, newLogID: 1)
        return (log.flatMap { $0.term(of: $0.lastIndex) } ?? .zero, log?.lastIndex ?? .zero)
    }
}
