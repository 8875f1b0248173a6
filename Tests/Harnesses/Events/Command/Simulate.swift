import ArgumentParser
import DqliteSimulation

@main
struct Simulate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "simulate",
        abstract: "Runs simulated clusters with random faults, and checks that they stay consistent.",
        discussion: """
            Each seed determines a cluster, its clients, and its faults. After a failure, the program searches for a \
            smaller run that still fails, and prints the command that repeats it.
            """)

    @Option(help: "The number of seeds. The default is 100, 1 if only --seed is given, or unlimited with --seconds.")
    var seeds: Int?
    @Option(help: "The first seed. The default is random.") var seed: UInt64?
    @Option(help: "Start no new seed after this many seconds.") var seconds: Int?
    @Option(help: "The defect to plant in the nodes.") var defect: Defect?
    @Flag(
        help: """
            Check that the simulator finds planted defects: the one from --defect, or all of them. It tries up to \
            3000 seeds for each defect, or the number from --seeds.
            """)
    var defects = false
    @Flag(
        help: """
            Run only the real engine. By default, a single seed runs a model of the engine, and several seeds run the \
            model and the real engine for the same time each.
            """)
    var engine = false
    @Flag(help: "Run only the model of the engine.") var models = false
    @Option(help: "Disable kinds of faults, separated by commas: \(Self.faultNames).") var without: String?
    @Option(help: "The number of clients.") var clients: Int?
    @Option(help: "The number of simulated seconds with faults.") var duration: Int?
    @Flag(help: "Continue after a violation, and count it.") var keepGoing = false
    @Flag(help: "Print every event.") var trace = false
    @Flag(help: "Print the result of every seed.") var verbose = false

    private static var faultNames: String { Plan.Fault.allCases.map(\.rawValue).joined(separator: ", ") }

    func validate() throws {
        #if !PlantedDefects
            if self.defects || self.defect != nil {
                throw ValidationError("this build cannot plant defects; use scripts/simulate")
            }
        #endif
        let kinds = self.without?.split(separator: ",") ?? []
        if let unknown = kinds.first(where: { Plan.Fault(rawValue: String($0)) == nil }) {
            throw ValidationError("unknown kind of fault \"\(unknown)\"; the kinds are \(Self.faultNames)")
        }
    }

    func run() throws { if self.defects { try self.findDefects() } else { try self.runSeeds() } }

    private var reduction: Reduction {
        let faults = self.without?.split(separator: ",").compactMap { Plan.Fault(rawValue: String($0)) } ?? []
        return Reduction(without: faults, clients: self.clients, duration: self.duration)
    }

    /// Checks that the simulator finds planted defects, and that the same runs succeed without them.
    private func findDefects() throws {
        var failures = 0
        var searches: [(Defect, usesEngine: Bool)] = []
        if !self.engine { searches += Defect.ofModels.map { ($0, false) } }
        if !self.models { searches += Defect.ofDatabases.map { ($0, true) } }
        if let defect = self.defect { searches.removeAll { $0.0 != defect } }
        let (first, count) = (self.seed ?? 1, self.seeds ?? 3000)
        for (defect, usesEngine) in searches {
            let search = DefectSearch(defect, from: first, seeds: count, usesEngine: usesEngine)
            let name = "\(defect) with \(Self.name(usesEngine: usesEngine))"
            let command = "scripts/simulate --defects --defect \(defect)\(Self.option(usesEngine: usesEngine))"
            guard let found = search.found else {
                failures += 1
                print("FAILED: \(name) was not found in \(count) seeds")
                print("Run it again with: \(command) --seed \(first) --seeds \(count)")
                continue
            }
            print("\(name): found with seed \(found.seed): \(found.violation ?? "")")
            if let unexpected = search.unexpected {
                failures += 1
                print("FAILED: seed \(unexpected.seed) also fails without the defect: \(unexpected.violation ?? "")")
                print("Run it again with: \(command) --seed \(unexpected.seed) --seeds 1")
            }
        }
        guard failures == 0 else { throw ExitCode.failure }
        print("The simulator found all \(searches.count) defects.")
    }

    private static func name(usesEngine: Bool) -> String { usesEngine ? "the real engine" : "the model" }
    private static func option(usesEngine: Bool) -> String { usesEngine ? " --engine" : " --models" }

    /// The totals of all runs with the real engine, or of all runs with its model.
    private struct Totals {
        var seeds = 0
        var failures = 0
        var time = 0
        var duration = Duration.zero
        var slowestRecovery = VirtualTime.milliseconds(0)
        var counts: [String: Int] = [:]
    }

    private func runSeeds() throws {
        let clock = ContinuousClock()
        let began = clock.now
        let isSingleSeed = self.seed != nil && self.seeds == nil && self.seconds == nil
        let limit = self.seeds ?? (isSingleSeed ? 1 : self.seconds == nil ? 100 : Int.max)
        var seed = self.seed ?? .random(in: 1...1_000_000_000)
        var count = 0
        var models = Totals()
        var engine = Totals()
        while count < limit, self.seconds.map({ clock.now - began < .seconds($0) }) ?? true {
            let usesBoth = !self.models && !self.engine && !isSingleSeed
            if !self.engine { try self.run(seed, usesEngine: false, &models) }
            if self.engine || (usesBoth && engine.duration <= models.duration) {
                try self.run(seed, usesEngine: true, &engine)
            }
            count += 1
            seed += 1
        }
        for (usesEngine, totals) in [(false, models), (true, engine)] where totals.seeds > 0 {
            let hours = Double(totals.time) / 3_600_000_000
            print("Runs with \(Self.name(usesEngine: usesEngine)):")
            for (event, count) in totals.counts.sorted(by: { $0.key < $1.key }) { print("  \(count) \(event)") }
            guard totals.failures == 0 else {
                print("FAILED: \(totals.failures) of \(totals.seeds) seeds")
                continue
            }
            print(
                "No violations in \(totals.seeds) seeds up to \(seed - 1): \((hours * 100).rounded() / 100) simulated "
                    + "hours in \(totals.duration / .seconds(1)) s. All clusters recovered within "
                    + "\(totals.slowestRecovery) simulated seconds.")
        }
        guard models.failures + engine.failures == 0 else { throw ExitCode.failure }
    }

    private func run(_ seed: UInt64, usesEngine: Bool, _ totals: inout Totals) throws {
        let tracer: ((String) -> Void)? = self.trace ? { print($0) } : nil
        var result: Trial.Result?
        totals.duration += ContinuousClock().measure {
            var trial = Trial(
                seed: seed, reduction: self.reduction, defect: self.defect, usesEngine: usesEngine, tracer: tracer)
            result = trial.run()
        }
        guard let result else { return }
        if result.violation != nil {
            self.report(result, usesEngine: usesEngine)
            guard self.keepGoing else { throw ExitCode.failure }
            totals.failures += 1
        } else if self.verbose {
            print(
                "Seed \(seed) with \(Self.name(usesEngine: usesEngine)): no violation in \(result.time) simulated "
                    + "seconds, recovered in \(result.convergence) s, digest \(String(result.digest, radix: 16))")
        }
        totals.seeds += 1
        totals.time += result.time.microseconds
        totals.slowestRecovery = max(totals.slowestRecovery, result.convergence)
        totals.counts.merge(result.counts, uniquingKeysWith: +)
    }

    /// The maximum duration of the search for a smaller run that still fails.
    private static let searchLimit = Duration.seconds(60)

    private func report(_ result: Trial.Result, usesEngine: Bool) {
        print(
            "FAILED: seed \(result.seed) with \(Self.name(usesEngine: usesEngine)), after \(result.time) simulated "
                + "seconds: \(result.violation ?? "")")
        for node in result.nodes { print("  \(node)") }
        // The command that this method prints contains `--trace`, so a traced run has usually been reduced already.
        if self.trace || self.keepGoing { return }
        print("Searching for a smaller run that still fails, for at most \(Self.searchLimit / .seconds(1)) s")
        let shrunk = ShrunkFailure(
            result, reduction: self.reduction, defect: self.defect, usesEngine: usesEngine, limit: Self.searchLimit)
        let defect = self.defect.map { " --defect \($0.rawValue)" } ?? ""
        let kind = Self.option(usesEngine: usesEngine)
        print("The smallest run fails after \(shrunk.result.time) simulated seconds: \(shrunk.result.violation ?? "")")
        print("Run it again and print every event with:")
        print("  scripts/simulate --seed \(result.seed)\(kind)\(defect)\(shrunk.reduction.arguments) --trace")
    }
}

extension Defect: ExpressibleByArgument {}
