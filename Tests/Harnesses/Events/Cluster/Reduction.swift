import DqliteRaft

extension Plan {
    /// A kind of fault or of administrative operation.
    package enum Fault: String, CaseIterable, Sendable {
        case loss, duplication, lateness, partitions, flaps, slowness, diskErrors, fullDisks, lostDisks, crashes
        case restoredDisks, pauses, drift, transfers, membershipChanges, bandwidth, attacks, moves, damage
        case tenants, drills, cleanStops
    }

    /// Disables a kind of fault.
    package mutating func remove(_ fault: Fault) {
        switch fault {
        case .loss: self.network.loss = 0
        case .duplication: self.network.duplication = 0
        case .lateness: self.network.lateness = 0
        case .partitions:
            self.network.partitionInterval = nil
            self.network.electionPartitions = 0
        case .flaps: self.network.flapInterval = nil
        case .slowness:
            self.storage.slowness = 0
            self.slowApplyDelay = self.applyDelay
        case .diskErrors: self.storage.failureInterval = nil
        case .fullDisks: self.storage.fullInterval = nil
        case .damage: self.storage.damageInterval = nil
        case .lostDisks: self.crashes.lostDiskInterval = nil
        case .restoredDisks: self.crashes.restoredDiskInterval = nil
        case .drills: self.hasDrill = false
        case .cleanStops: self.crashes.cleanStops = 0
        case .crashes: self.crashes.interval = nil
        case .pauses: self.crashes.pauseInterval = nil
        case .drift: self.crashes.clockDrift = 0
        case .transfers: self.transferInterval = nil
        case .membershipChanges: self.changeInterval = nil
        case .bandwidth: self.network.bandwidth = nil
        case .attacks: self.network.attackInterval = nil
        case .moves: self.crashes.moves = 0
        case .tenants: self.tenants = 0
        }
    }
}

/// Changes to a seed's plan that make the run smaller.
package struct Reduction: Hashable, Sendable {
    /// Kinds of faults that do not happen.
    package var without: [Plan.Fault] = []
    /// The number of clients, or `nil` for the number in the plan.
    package var clients: Int?
    /// The number of seconds before all faults stop, or `nil` for the duration in the plan.
    package var duration: Int?

    package init(without: [Plan.Fault] = [], clients: Int? = nil, duration: Int? = nil) {
        self.without = without
        self.clients = clients
        self.duration = duration
    }

    package func apply(to plan: inout Plan) {
        for fault in self.without { plan.remove(fault) }
        if let clients = self.clients { plan.clients = clients }
        if let duration = self.duration { plan.duration = .seconds(duration) }
    }

    /// The simulator's command-line options for this reduction.
    package var arguments: String {
        var arguments = ""
        if !self.without.isEmpty { arguments += " --without " + self.without.map(\.rawValue).joined(separator: ",") }
        if let clients = self.clients { arguments += " --clients \(clients)" }
        if let duration = self.duration { arguments += " --duration \(duration)" }
        return arguments
    }
}

/// The smallest failing run that a search has found for a seed. It has fewer kinds of faults, fewer clients, or a
/// shorter duration, and may find a different violation than the original run.
package struct ShrunkFailure {
    package private(set) var reduction: Reduction
    /// The result of the smallest run.
    package private(set) var result: Trial.Result
    private let defect: Defect?
    private let usesEngine: Bool

    /// Searches for the smallest run.
    ///
    /// - Parameters:
    ///   - result: The result of the failed run.
    ///   - reduction: The reduction with which the run failed.
    ///   - limit: The maximum duration of the search.
    package init(
        _ result: Trial.Result, reduction: Reduction, defect: Defect?, usesEngine: Bool, limit: Duration
    ) {
        self.reduction = reduction
        self.result = result
        self.defect = defect
        self.usesEngine = usesEngine
        let clock = ContinuousClock()
        let end = clock.now + limit
        var hasProgressed = true
        while hasProgressed, clock.now < end {
            hasProgressed = false
            for smaller in self.smaller where clock.now < end {
                if self.fails(smaller) { hasProgressed = true }
            }
        }
    }

    /// The next reductions to try.
    private var smaller: [Reduction] {
        var candidates: [Reduction] = []
        let plan = Trial.plan(
            seed: self.result.seed, defect: self.defect, usesEngine: self.usesEngine, reduction: self.reduction)
        let time = self.result.time.microseconds / 1_000_000 + 1
        if time < plan.duration.microseconds / 1_000_000 {
            candidates.append(
                Reduction(without: self.reduction.without, clients: self.reduction.clients, duration: time))
        }
        for fault in Plan.Fault.allCases where !self.reduction.without.contains(fault) {
            candidates.append(Reduction(without: [fault]))
        }
        for clients in [1, 2, 3] where clients < plan.clients { candidates.append(Reduction(clients: clients)) }
        return candidates
    }

    /// Runs the seed with another reduction, and keeps the reduction if the run still fails.
    ///
    /// - Returns: `true` if the run still fails.
    private mutating func fails(_ step: Reduction) -> Bool {
        var reduction = self.reduction
        reduction.without += step.without.filter { !reduction.without.contains($0) }
        reduction.clients = step.clients.map { min($0, reduction.clients ?? $0) } ?? reduction.clients
        reduction.duration = step.duration.map { min($0, reduction.duration ?? $0) } ?? reduction.duration
        guard reduction != self.reduction else { return false }
        var trial = Trial(
            seed: self.result.seed, reduction: reduction, defect: self.defect, usesEngine: self.usesEngine)
        let result = trial.run()
        guard result.violation != nil else { return false }
        self.reduction = reduction
        self.result = result
        return true
    }
}
