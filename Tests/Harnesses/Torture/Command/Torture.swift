import ArgumentParser
import Foundation
import TortureChecks
import UnixSignals

@main
struct Torture: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "torture",
        abstract: "Runs a cluster of real nodes under faults, and checks what its clients saw.",
        discussion: """
            Each node is a process on the loopback interface, behind a proxy that can interrupt and delay its \
            connections. Clients append to lists, transfer money, and add to sets. All responses must be strictly \
            serializable, and at the end, all nodes must have equal database files. Other clients run generated SQL, \
            and each of their responses is compared with plain SQLite. One more client tries to stall, \
            crash, or fill the nodes. Some nodes are embedded in a program with clients of its own, which do not use \
            sockets. These programs and a remote client also check local reads and observers. Nodes whose files are \
            damaged must heal, and no other node may report damage.
            """,
        subcommands: [Counter.self, NodeWithClients.self, ReleaseCopy.self, Simulate.self, SimulatedSeed.self])

    @Option(help: "The number of minutes with faults.") var minutes = 2.0
    @Option(help: "The seed for the load and the faults.") var seed: UInt64 = .random(in: 1...1_000_000)
    @Option(help: "The number of nodes.") var nodes = 3
    @Option(help: "The number of clients for each of the three workloads. Half of them use the dqlite encoding.")
    var clients = 4
    @Option(
        help: "The kinds of faults, separated by commas, or `none`. The default is \(Self.kindNames).",
        transform: { $0 == "none" ? [] : try Self.list($0, of: "kind") as Set<Fault.Kind> })
    var faults = Set(Fault.Kind.real)
    @Option(
        help: "The ways to damage files, separated by commas. The default is \(Self.names(Damage.Way.allCases)).",
        transform: { try Self.list($0, of: "way") as Set<Damage.Way> })
    var damage = Set(Damage.Way.allCases)
    @Flag(help: "Omit the client that tries to stall, crash, or fill the nodes.") var withoutHostileClient = false
    @Flag(help: "Encrypt all connections.") var tls = false
    @Option(help: "The folder for the history and the logs of a failed run.") var output = "."
    @Flag(help: "Print each fault.") var verbose = false
    @Option(help: "The lowest level of the nodes' log messages; see `dqlite node --help`.") var logLevel = "notice"
    @Flag(help: "Keep the nodes' directories and logs.") var keep = false
    @Flag(help: "Test the checks: record writes and reads that never happened. The run fails if the checks work.")
    var plantLostWrite = false
    @Flag(
        help: """
            Test the checks: let the nodes skip the verification of their files, which needs a build with the trait \
            PlantedDefects. The run fails if the checks work.
            """)
    var plantDefect = false
    @Option(help: "Test the checks with this case of PlantedDefect, which needs the same build.") var plant: String?
    @Option(
        help: """
            A folder with the released programs `dqlite` and `torture`. Upgrade and roll back a cluster of these, \
            without other faults and without the hostile client. scripts/test-upgrade builds them.
            """,
        transform: { Programs(folder: URL(filePath: $0)) })
    var upgradeFrom: Programs?
    @Option(
        help: "A program that runs deferred transactions in another language. scripts/torture builds two of them.",
        transform: { URL(filePath: $0) })
    var deferredClient: [URL] = []

    private static var kindNames: String { Self.names(Fault.Kind.real) }

    private static func names(_ values: [some RawRepresentable<String>]) -> String {
        values.map(\.rawValue).joined(separator: ",")
    }

    func validate() throws {
        guard self.minutes > 0 else { throw ValidationError("--minutes must be greater than 0") }
        guard (1...9).contains(self.nodes) else { throw ValidationError("--nodes must be between 1 and 9") }
        guard self.faults.isSubset(of: Fault.Kind.real) else {
            throw ValidationError("real processes have only these faults: \(Self.kindNames)")
        }
        guard self.clients >= 1 else { throw ValidationError("--clients must be at least 1") }
        guard self.upgradeFrom == nil || self.nodes == UpgradePlan.nodes else {
            throw ValidationError("--upgrade-from needs \(UpgradePlan.nodes) nodes")
        }
    }

    private static func list<Value: RawRepresentable<String> & CaseIterable & Hashable>(
        _ text: String, of noun: String
    ) throws -> Set<Value> {
        Set(
            try text.components(separatedBy: ",").map { name in
                guard let value = Value(rawValue: name) else {
                    throw ValidationError("unknown \(noun) \"\(name)\"; use \(Self.names(Array(Value.allCases)))")
                }
                return value
            })
    }

    /// The command that repeats this run.
    private var command: String {
        if self.upgradeFrom != nil {
            return "scripts/test-upgrade --seed \(self.seed) --clients \(self.clients)"
        }
        if self.plantDefect { return "scripts/torture --defect --seed \(self.seed)" }
        let names = Self.names(Fault.Kind.real.filter(self.faults.contains))
        let ways = Damage.Way.allCases.filter(self.damage.contains)
        return "scripts/torture --minutes \(self.minutes) --seed \(self.seed) --nodes \(self.nodes) "
            + "--clients \(self.clients) --faults \(names.isEmpty ? "none" : names)"
            + (ways == Damage.Way.allCases ? "" : " --damage \(Self.names(ways))")
            + (self.withoutHostileClient ? " --without-hostile-client" : "") + (self.tls ? " --tls" : "")
    }

    func run() async throws {
        let (command, isUpgrade) = (self.command, self.upgradeFrom != nil)
        printLine(command)
        if self.plantDefect { setenv("DQLITE_PLANTED_DEFECT", "skipsVerification", 1) }
        if let plant = self.plant { setenv("DQLITE_PLANTED_DEFECT", plant, 1) }
        let directory = FileManager.default.temporaryDirectory.appending(path: "torture-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
        if self.tls { try await Certificates.create(in: directory) }
        let run = try TortureRun(
            settings: .init(
                duration: .seconds(self.minutes * 60), seed: self.seed, nodes: self.nodes, clients: self.clients,
                faults: isUpgrade ? [] : self.faults, ways: self.damage,
                hasHostileClient: !self.withoutHostileClient && !isUpgrade,
                isVerbose: self.verbose, logLevel: self.logLevel, plantsLostWrites: self.plantLostWrite,
                hasPlantedDefect: self.plantDefect, released: self.upgradeFrom, deferredClients: self.deferredClient),
            directory: directory)
        if run.settings.hasEarlyResponses { setenv("DQLITE_EARLY_RESPONSES", "yes", 1) }
        let report: Report
        do {
            report = try await self.untilSignal { try await run.perform() }
        } catch let error as ExitCode {
            throw error
        } catch {
            printLine("FAILED: the run could not be completed: \(error)")
            printLine("The nodes' logs are in \(directory.path(percentEncoded: false))")
            self.printRepetition(command)
            throw ExitCode.failure
        }
        printLine(report.summary)
        if self.keep { printLine("The nodes' logs are in \(directory.path(percentEncoded: false))") }
        guard report.violations.isEmpty else {
            let file = URL(filePath: self.output).appending(path: "torture-\(self.seed).txt")
            try report.write(to: file)
            // The failure may never occur again, and only the logs say what the nodes were doing.
            for log in (1...self.nodes).map({ "node\($0).log" }) {
                try Data(contentsOf: directory.appending(path: log))
                    .write(to: URL(filePath: self.output).appending(path: "torture-\(self.seed)-\(log)"))
            }
            printLine("FAILED: the cluster violated its guarantees (see above)")
            printLine("All violations, faults, and operations are in \(file.path(percentEncoded: false))")
            printLine("The nodes' logs are beside that file.")
            self.printRepetition(command)
            if !self.keep { try? FileManager.default.removeItem(at: directory) }
            throw ExitCode.failure
        }
        if !self.keep { try? FileManager.default.removeItem(at: directory) }
        printLine("No violations: the cluster kept its guarantees.")
    }

    private func printRepetition(_ command: String) {
        printLine("Run it again with: \(command)")
        printLine("The timing varies, so the failure may not occur every time.")
    }

    /// Runs a closure. If SIGINT or SIGTERM arrives, cancels the closure, waits until it has stopped the nodes, and
    /// throws an error.
    private func untilSignal(_ body: @escaping @Sendable () async throws -> Report) async throws -> Report {
        let signals = await UnixSignalsSequence(trapping: .sigint, .sigterm)
        return try await withThrowingTaskGroup(of: Report?.self) { group in
            group.addTask { try await body() }
            group.addTask {
                for await _ in signals { return nil }
                return nil
            }
            guard let report = try await group.next(), let report else {
                group.cancelAll()
                _ = try? await group.next()
                throw ExitCode.failure
            }
            group.cancelAll()
            return report
        }
    }
}
