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
        case .answersBeforeOwnCommit: plan.transferInterval = .milliseconds(100)
        case .contextsRepeat:
            plan.network.lateness = 6
            plan.network.lateDelay = .milliseconds(100)...(.milliseconds(900))
            plan.crashes.interval = .milliseconds(150)
            plan.crashes.downtime = .milliseconds(1)...(.milliseconds(5))
            plan.crashes.leaderCrashes = 0
            plan.crashes.massCrashes = 0
        case .leaderIgnoresIndex:
            // A leader applies its own entries at once, except those of a group in parts.
            plan.partPages = 1
            plan.applyDelay = .zero...(.milliseconds(30))
            plan.requestTimeout = .seconds(1)...(.seconds(1))
            plan.crashes.pauseInterval = nil
            plan.network.partitionInterval = nil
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
