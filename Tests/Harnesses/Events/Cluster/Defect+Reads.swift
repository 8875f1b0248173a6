import DqliteRaft

/// Plans that reveal the defects of linearizable reads without leases.
extension Defect {
    var planOfReads: Plan {
        var plan: Plan = Self.deposedLeaders
        switch self {
        case .countsStandby:
            plan.extraNodes = 2
            plan.changeInterval = .milliseconds(500)
        case .countsTwoOfFive: plan.voters = 5
        case .countsRemovedLeader:
            plan.voters = 4
            plan.changeInterval = .milliseconds(20)
            plan.demotions = 2
        case .countsExposedVoter: plan.crashes.restoredDiskInterval = .milliseconds(300)
        case .answersBeforeOwnCommit: plan.transferInterval = .milliseconds(100)
        case .requestConfirmsOthers, .contextsRepeat:
            plan.network.lateness = 6
            plan.network.lateDelay = .milliseconds(100)...(.milliseconds(900))
            guard self == .contextsRepeat else { break }
            plan.crashes.interval = .milliseconds(150)
            plan.crashes.downtime = .milliseconds(1)...(.milliseconds(5))
            plan.crashes.leaderCrashes = 0
            plan.crashes.massCrashes = 0
        case .leaderIgnoresIndex: plan.slowApplyDelay = .milliseconds(20)...(.milliseconds(200))
        default: break
        }
        return plan
    }

    /// Leaders wake up after they were replaced, and their clocks have stood still.
    private static var deposedLeaders: Plan {
        var plan: Plan = Self.quick
        plan.raft.leases = false
        plan.network.delay = .microseconds(300)...(.milliseconds(6))
        plan.network.partitionInterval = .milliseconds(400)
        plan.network.partitions = [.leader, .halves, .pair, .directions, .none]
        plan.crashes.stopsClocks = true
        plan.crashes.pauseInterval = .milliseconds(500)
        plan.crashes.pauseDuration = .milliseconds(120)...(.milliseconds(500))
        plan.crashes.leaderCrashes = 1
        plan.reads = 8
        plan.clients = 10
        return plan
    }
}
