import ArgumentParser
import Foundation
import TortureChecks

/// The result of a seed, which its process leaves in its directory.
struct SeedResult: Codable, Equatable {
    var violation: String?
    var situations: [String: Int] = [:]
    /// The number of responses that were compared with plain SQLite.
    var responses = 0
    var time = Duration.zero
    var digest: UInt64 = 0

    func save(in directory: String) { try? JSONEncoder().encode(self).write(to: URL(filePath: directory + "/result")) }

    static func saved(in directory: String) -> SeedResult? {
        try? JSONDecoder().decode(Self.self, from: Data(contentsOf: URL(filePath: directory + "/result")))
    }
}

/// `torture simulate`, which runs each seed in a process of its own, above the simulated system.
struct Simulate: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Run the real programs in simulated time, with random faults. Use scripts/simulate-programs.")

    /// The number of seeds in which every situation must occur.
    private static let longSeries = 300
    /// Cases of `PlantedDefect`.
    private static let defectsOfPrograms = [
        "acknowledgesBeforeDurable", "removesAnyVote", "formsDuringRepair", "hidesDamageFromObservers",
        "leadsWithoutApplying", "reservesNoSpace", "confirmsEarlyResponses", "keepsProofAfterRestart",
        "trustsSnapshotBeforeItOpens", "takesAnyCommitAsProof", "hidesLostSession", "deniesStatementThatRan",
        "provesOnlySomeErrors", "reservesOnlyWhenApplied", "selectsByClock", "expiresByClock", "deletesLastState",
        "deletesOnlyAfterWrites", "storesOnlyAsLeader",
    ]

    /// Has the options `--seed` and `--keep`.
    @ParentCommand var torture: Torture
    @Option(help: "The path of the library from Tests/Harnesses/SimulatedSystem.") var library: String
    @Option(help: "The number of seeds, beginning with that of --seed.") var seeds: Int?
    @Option(help: "Begin no further seed after this time.") var seconds: Int?
    @Option(help: "The simulated seconds with faults. With this option, no fault lasts.") var duration: Int?
    @Flag(help: "Run each seed twice, and fail unless both runs are the same.") var twice = false
    @Flag(help: "Print the faults and the messages of the nodes.") var trace = false
    @Flag(help: "Continue after a seed has failed.") var keepGoing = false
    @Option(help: "Plant this defect, which needs the trait PlantedDefects, and succeed only if a seed finds it.")
    var defect: String?
    @Flag(help: "Plant each defect that needs whole programs, one after another.") var defects = false

    func run() throws {
        guard self.defects else {
            return try self.runSeries(of: self.seeds ?? (self.seconds == nil ? 1 : .max), defect: self.defect)
        }
        for defect in Self.defectsOfPrograms { try self.runSeries(of: self.seeds ?? Self.longSeries, defect: defect) }
    }

    private func runSeries(of limit: Int, defect: String?) throws {
        let began = ContinuousClock.now
        var (count, failures, total) = (0, 0, SeedResult())
        while count < limit, self.seconds.map({ .now - began < .seconds($0) }) ?? true {
            let seed = self.torture.seed + UInt64(count)
            var result = try self.run(seed, defect: defect)
            if self.twice, try self.run(seed, defect: defect) != result { result.violation = "the runs differ" }
            count += 1
            total.situations.merge(result.situations, uniquingKeysWith: +)
            total.time += result.time
            total.responses += result.responses
            guard let violation = result.violation else {
                printLine("Seed \(seed): no violation in \(result.time.text), digest \(result.digest)")
                continue
            }
            if let defect, try self.run(seed, defect: nil).violation == nil {
                return printLine("Seed \(seed) finds \(defect): \(violation)")
            }
            failures += 1
            printLine("FAILED: seed \(seed): \(violation)")
            printLine("Run it again with: scripts/simulate-programs --seed \(seed) --trace")
            if !self.keepGoing { throw ExitCode.failure }
        }
        for situation in Situation.allCases { printLine("  \(total.situations[situation.rawValue] ?? 0) \(situation)") }
        printLine("  \(total.responses) responses compared with plain SQLite")
        var missing = Situation.allCases.filter { total.situations[$0.rawValue] ?? 0 == 0 }.map(\.rawValue)
        if total.responses == 0 { missing.append("a response to generated SQL") }
        if let defect {
            printLine("FAILED: none of \(count) seeds finds \(defect)")
        } else if failures > 0 {
            printLine("FAILED: \(failures) of \(count) seeds")
        } else if count >= Self.longSeries, !missing.isEmpty {
            printLine("FAILED: no seed has reached these situations: \(missing.joined(separator: ", "))")
        } else {
            return printLine("No violations in \(count) seeds and \(total.time.components.seconds) simulated seconds.")
        }
        throw ExitCode.failure
    }

    private func run(_ seed: UInt64, defect: String?) throws -> SeedResult {
        // The path has an effect on the run, so it changes only if the seed is running already, or was kept.
        let parent = FileManager.default.isWritableFile(atPath: "/dev/shm") ? "/dev/shm" : "/tmp"
        var directory = "\(parent)/dqlite-seed-\(seed)"
        while mkdir(directory, 0o700) != 0 {
            guard errno == EEXIST else {
                throw TortureNode.Failure(
                    description: "cannot create \(directory): \(String(cString: strerror(errno)))")
            }
            printLine("warning: \(directory) exists, so this run may differ from others; remove that folder")
            directory += "+"
        }
        defer {
            if self.torture.keep { printLine("The files are in \(directory)") }
            if !self.torture.keep { try? FileManager.default.removeItem(atPath: directory) }
        }
        let process = Process()
        process.executableURL = URL(filePath: Programs.current.torture)
        process.arguments = ["simulated-seed", "\(seed)", directory, "\(self.duration ?? 0)"]
        // Swift's handler for crashes would wait for threads that never get a turn.
        var variables = ["LD_PRELOAD": self.library, "SIMULATED_SEED": "\(seed)", "SWIFT_BACKTRACE": "enable=no"]
        variables["DQLITE_PLANTED_DEFECT"] = defect
        process.environment = variables
        try process.run()
        process.waitUntilExit()
        if self.trace { printLine(try String(contentsOfFile: directory + "/trace", encoding: .utf8)) }
        return SeedResult.saved(in: directory)
            ?? SeedResult(violation: "the run ended with status \(process.terminationStatus)")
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
