/// Runs seeds with a planted defect until a check finds it.
package struct DefectSearch {
    /// The result of the run in which a check found the defect, or `nil` if no check found it.
    package let found: Trial.Result?
    /// The result of repeating that run without the defect, or `nil` if the repeated run found no violation, as
    /// expected.
    package let unexpected: Trial.Result?

    /// - Parameter usesEngine: Whether the nodes run the real engine instead of a model of it.
    package init(_ defect: Defect, from seed: UInt64 = 1, seeds: Int, usesEngine: Bool = false) {
        var found: Trial.Result?
        for seed in seed..<seed + UInt64(seeds) where found == nil {
            var trial = Trial(seed: seed, defect: defect, usesEngine: usesEngine)
            let result = trial.run()
            if result.violation != nil { found = result }
        }
        self.found = found
        guard let found else {
            self.unexpected = nil
            return
        }
        var plan = Trial.plan(seed: found.seed, defect: defect, usesEngine: usesEngine)
        plan.duration = min(found.time, plan.duration)
        var sound = Trial(seed: found.seed, plan: plan)
        let result = sound.run()
        self.unexpected = result.violation == nil ? nil : result
    }
}
