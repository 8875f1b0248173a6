import ArgumentParser
import Foundation
import NodeProcess
import TortureChecks

/// The result of a seed, which its process leaves in its directory.
struct SeedResult: Codable, Equatable {
    var violation: String?
    var situations: [String: Int] = [:]
    /// The number of faults of each kind.
    var faults: [String: Int] = [:]
    /// The number of responses that were compared with plain SQLite.
    var responses = 0
    var time = Duration.zero
    var digest: UInt64 = 0
    /// Whether the run has ended before its last checks, because its damage needs an operator.
    var isEarly = false

    func save(in directory: String) { try? JSONEncoder().encode(self).write(to: URL(filePath: directory + "/result")) }

    static func saved(in directory: String) -> SeedResult? {
        try? JSONDecoder().decode(Self.self, from: Data(contentsOf: URL(filePath: directory + "/result")))
    }
}

/// `torture simulate`, which runs each seed in a process of its own, above the simulated system.
struct Simulate: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Run the real programs in simulated time, with random faults. Use scripts/simulate-programs.")

    /// The number of seeds in which every situation must occur.
    private static let longSeries = 300

    /// Has the options `--seed` and `--keep`.
    @ParentCommand var torture: Torture
    @Option(help: "The path of the library from Tests/Harnesses/SimulatedSystem.") var library: String
    @Option(help: "The number of seeds, beginning with that of --seed.") var seeds: Int?
    @Option(help: "Begin no further seed after this time.") var seconds: Int?
    @Option(help: "The simulated seconds with faults. With this option, no fault lasts.") var duration: Int?
    @Option(help: "The number of seeds that run at the same time.") var cores = ProcessInfo.processInfo
        .activeProcessorCount
    @Flag(help: "Run each seed again as in another clone, and fail unless both runs are the same.") var twice = false
    @Flag(help: "Print the faults and the messages of the nodes.") var trace = false
    @Flag(help: "Continue after a seed has failed.") var keepGoing = false
    @Option(help: "Plant this defect, which needs the trait PlantedDefects, and succeed only if a seed finds it.")
    var defect: String?
    @Flag(help: "Plant each defect that needs whole programs, one after another.") var defects = false

    func validate() throws {
        guard self.cores >= 1 else { throw ValidationError("--cores must be at least 1") }
    }

    func run() async throws {
        guard self.defects || self.defect != nil else {
            return try await self.runSeries(of: self.seeds ?? (self.seconds == nil ? 1 : .max))
        }
        var missed: [String] = []
        for defect in self.defect.map({ [$0] }) ?? SimulationPlan.defects.map(\.name) {
            if try await !self.find(defect) { missed.append(defect) }
        }
        guard missed.isEmpty else {
            printLine("FAILED: no seed finds \(missed.joined(separator: ", "))")
            throw ExitCode.failure
        }
        printLine("Found each defect, in \(Self.processorSeconds) CPU seconds.")
    }

    /// The time that all ended seeds have used.
    private static var processorSeconds: Int {
        var used = tms()
        times(&used)
        return Int(used.tms_cutime + used.tms_cstime) / sysconf(CInt(_SC_CLK_TCK))
    }

    /// Runs one seed on each core, and passes on the results until `proceeds` returns `false`.
    private func forEachSeed(
        upTo limit: Int, where fits: (SimulationPlan) -> Bool = { _ in true },
        _ body: @escaping @Sendable (UInt64, _ core: Int) async throws -> SeedResult,
        proceeds: (UInt64, SeedResult) -> Bool
    ) async throws {
        let end = self.seconds.map { ContinuousClock.now + .seconds($0) }
        try await withThrowingTaskGroup(of: (core: Int, seed: UInt64, result: SeedResult).self) { group in
            var (count, idle, next) = (0, Array((0..<self.cores).reversed()), self.torture.seed)
            while true {
                while count < limit, end.map({ .now < $0 }) ?? true, let core = idle.popLast() {
                    while !fits(SimulationPlan(seed: next, duration: nil)) { next += 1 }
                    group.addTask { [seed = next] in (core, seed, try await body(seed, core)) }
                    (count, next) = (count + 1, next + 1)
                }
                guard let ended = try await group.next(), proceeds(ended.seed, ended.result) else { break }
                idle.append(ended.core)
            }
            group.cancelAll()
        }
    }

    /// Returns whether a seed has a violation with the defect, and none without it.
    private func find(_ defect: String) async throws -> Bool {
        let before = Self.processorSeconds
        var isFound = false
        let fits = SimulationPlan.defects.first { $0.name == defect }?.fits ?? { _ in true }
        try await self.forEachSeed(upTo: self.seeds ?? Self.longSeries, where: fits) { seed, core in
            let result = try await self.run(seed, on: core, defect: defect)
            guard result.violation != nil, let other = try await self.run(seed, on: core).violation else {
                return result
            }
            try Task.checkCancellation()
            throw HarnessFailure("seed \(seed) fails without a defect: \(other)")
        } proceeds: { seed, result in
            guard let violation = result.violation else { return true }
            printLine("Seed \(seed) finds \(defect) after \(Self.processorSeconds - before) CPU seconds: \(violation)")
            isFound = true
            return false
        }
        return isFound
    }

    private func runSeries(of limit: Int) async throws {
        let began = ContinuousClock.now
        var (count, failures, total) = (0, 0, SeedResult())
        try await self.forEachSeed(upTo: limit) { seed, core in
            var result = try await self.run(seed, on: core)
            if self.twice, try await self.run(seed, on: core, movesHeap: true) != result {
                result.violation = "the runs differ"
                // The bit is ADDR_NO_RANDOMIZE.
                let personality = try String(contentsOfFile: "/proc/self/personality", encoding: .utf8)
                if (Int(personality.dropLast(), radix: 16) ?? 0) & 0x40000 == 0 {
                    result.violation? +=
                        ", because addresses are random; Docker needs --security-opt seccomp=unconfined"
                }
            }
            return result
        } proceeds: { seed, result in
            count += 1
            total.situations.merge(result.situations, uniquingKeysWith: +)
            total.faults.merge(result.faults, uniquingKeysWith: +)
            total.time += result.time
            total.responses += result.responses
            guard let violation = result.violation else {
                let faults = result.faults.values.reduce(0, +)
                printLine(
                    "Seed \(seed): no violation in \(result.time.text) with \(faults) faults, digest \(result.digest)")
                if result.isEarly { printLine("It has ended before its last checks, because it needs an operator.") }
                return true
            }
            failures += 1
            printLine("FAILED: seed \(seed): \(violation)")
            printLine("Run it again with: scripts/simulate-programs --seed \(seed) --trace")
            return self.keepGoing
        }
        var missing: [String] = []
        func list(_ title: String, _ names: [String], _ counts: [String: Int]) {
            printLine("\(title): " + names.map { "\(counts[$0] ?? 0) \($0)" }.joined(separator: ", "))
            missing += names.filter { counts[$0] ?? 0 == 0 }
        }
        list("Faults", Fault.Kind.allCases.map(\.rawValue), total.faults)
        list("Situations", Situation.allCases.map(\.rawValue), total.situations)
        list("Compared with plain SQLite", ["responses"], ["responses": total.responses])
        let (faults, time) = (total.faults.values.reduce(0, +), ContinuousClock.now - began)
        let (simulated, rate) = (total.time.components.seconds, Int(Double(faults) * (.seconds(3600) / time)))
        printLine("\(count) seeds from \(self.torture.seed) had \(faults) faults in \(simulated) simulated seconds.")
        printLine("They took \(Self.processorSeconds) CPU seconds. That is \(rate) faults in an hour.")
        if failures > 0 {
            printLine("FAILED: \(failures) of \(count) seeds")
        } else if count >= Self.longSeries, !missing.isEmpty {
            printLine("FAILED: no seed has reached these: \(missing.joined(separator: ", "))")
        } else {
            return printLine("No violations.")
        }
        throw ExitCode.failure
    }

    /// - Parameter movesHeap: Whether the library gets a longer path, as in another clone.
    private func run(
        _ seed: UInt64, on core: Int, defect: String? = nil, movesHeap: Bool = false
    ) async throws -> SeedResult {
        // The path has an effect on the run, so it changes only if the seed is running already, or was kept.
        let parent = FileManager.default.isWritableFile(atPath: "/dev/shm") ? "/dev/shm" : "/tmp"
        var directory = "\(parent)/dqlite-seed-\(seed)"
        while mkdir(directory, 0o700) != 0 {
            guard errno == EEXIST else {
                throw HarnessFailure("cannot create \(directory): \(String(cString: strerror(errno)))")
            }
            printLine("warning: \(directory) exists, so this run may differ from others; remove that folder")
            directory += "+"
        }
        defer {
            if self.torture.keep { printLine("The files are in \(directory)") }
            // The nodes of a canceled seed end a moment after its process, and create files until then.
            for _ in 0..<100 where !self.torture.keep && FileManager.default.fileExists(atPath: directory) {
                try? FileManager.default.removeItem(atPath: directory)
            }
        }
        let library = self.library.replacing("/", with: movesHeap ? "/././././././././" : "/")
        // Swift's handler for crashes would wait for threads that never get a turn.
        var variables = ["LD_PRELOAD": library, "SIMULATED_SEED": "\(seed)", "SWIFT_BACKTRACE": "enable=no"]
        // Swift would order each set by the address of its storage.
        variables["SWIFT_DETERMINISTIC_HASHING"] = "1"
        variables["SIMULATED_CORE"] = String(format: "%03d", core)
        variables["DQLITE_PLANTED_DEFECT"] = defect
        let command = [Programs.current.torture, "simulated-seed", "\(seed)", directory, "\(self.duration ?? 0)"]
        let process = try ChildProcess(command, environment: variables)
        while process.isRunning, !Task.isCancelled { await pause(.milliseconds(30)) }
        let ended = await process.end()
        if self.trace { printLine(try String(contentsOfFile: directory + "/trace", encoding: .utf8)) }
        return SeedResult.saved(in: directory)
            ?? SeedResult(violation: "the run ended with status \(ended.status): \(ended.errors)")
    }
}

/// The process of one seed.
struct SimulatedSeed: AsyncParsableCommand {
    static let configuration = CommandConfiguration(commandName: "simulated-seed", shouldDisplay: false)

    @Argument var seed: UInt64
    @Argument var directory: String
    @Argument var duration: Int

    func run() async throws {
        let duration = self.duration == 0 ? nil : Duration.seconds(self.duration)
        try await SimulatedRun(
            seed: self.seed, duration: duration, directory: self.directory
        ).perform()
    }
}
