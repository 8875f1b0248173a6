import ArgumentParser
import Dqlite
import Foundation
import Logging
import NodeProcess
import TestSupport
import TortureChecks

/// `torture counter`, which checks that an application does not notice the failure of one of its copies.
struct Counter: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Increment a counter on three copies while they are killed, frozen, and disconnected, one at a time.")

    /// A time in which a copy was killed or frozen.
    private struct Outage {
        var node: Int
        var time: ClosedRange<Duration>
    }

    @Option(help: "The number of faults.") var count = 100
    @Option(help: "The seed for the faults.") var order: UInt64 = .random(in: 1...1_000_000)

    func run() async throws {
        printLine("scripts/torture counter --count \(self.count) --order \(self.order)")
        let directory = FileManager.default.temporaryDirectory.appending(path: "torture-\(UUID().uuidString)").path
        let (routes, run) = (RouteTable(), RunState())
        var nodes: [TortureNode] = []
        for number in 0..<3 {
            let path = "\(directory)/node\(number + 1)"
            try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
            nodes.append(
                try await TortureNode(number: number, directory: path, disk: nil, routes: routes, logLevel: "notice"))
        }
        for node in nodes { await node.form(with: nodes, run.clock.began, seed: self.order, runsCounter: true) }
        let configuration = DqliteClientConfiguration(
            seeds: nodes.map { .hostname("127.0.0.1", port: $0.port) }, database: CounterClient.database)
        var problems: [String]
        do {
            for node in nodes { try await node.start() }
            problems = try await DqliteClient.withClient(configuration: configuration, logger: Logger(label: "torture"))
            {
                client in
                let injector = FaultInjector(
                    nodes: nodes, routes: routes, client: client, run: run, isVerbose: false, hasPlantedDefect: false)
                return try await self.check(nodes, self.injectFaults(with: injector, client), client)
            }
        } catch {
            problems = ["the run could not be completed: \(String(reflecting: error))"]
        }
        problems += run.violations.map { "\($0)" }
        for node in nodes { await node.killAllProcesses() }
        guard problems.isEmpty else {
            for problem in problems.prefix(20) { printLine(problem) }
            printLine("FAILED with \(problems.count) problems; the nodes' logs are in \(directory)")
            throw ExitCode.failure
        }
        try FileManager.default.removeItem(atPath: directory)
        printLine("Every number appeared once, and the healthy copies saw no error.")
    }

    private func injectFaults(with injector: FaultInjector, _ client: DqliteClient) async throws -> [Outage] {
        let (nodes, clock) = (injector.nodes, injector.run.clock)
        var random = SeededRandom(seed: self.order)
        var outages: [Outage] = []
        for _ in 0..<self.count {
            try await self.waitForProgress(nodes, after: clock.now)
            // Unlike the injector's own search, this one fails the run if it finds no leader.
            let leader = try await client.withConnection(options: .init(timeout: .seconds(30))) {
                try await $0.leader()
            }
            let index = random.once(in: 3) ? random.below(3) : Int(leader?.id ?? 1) - 1
            let faults: [Fault] = [
                .kill(.node(index), down: .milliseconds(random.below(1500))),
                .stop(.node(index), lasting: .milliseconds(500 + random.below(5500))),
                .partition(Partition(.alone, .node(index), .broken), lasting: .milliseconds(random.below(300))),
            ]
            let (fault, start) = (faults[random.below(faults.count)], clock.now)
            await injector.inject(fault)
            if fault.kind != .partition { outages.append(Outage(node: index, time: start...clock.now)) }
        }
        try await self.waitForProgress(nodes, after: clock.now)
        return outages
    }

    /// Waits until each copy has completed a call that began after a time.
    private func waitForProgress(_ nodes: [TortureNode], after time: Duration) async throws {
        let deadline = ContinuousClock.now + .seconds(60)
        for node in nodes {
            while try await !CounterClient.calls(in: node.journals.suffix(1)).contains(where: {
                $0.began > time && $0.number != nil
            }) {
                if ContinuousClock.now > deadline { throw HarnessFailure("\(node.name) is stuck") }
                await pause(.milliseconds(200))
            }
        }
    }

    private func check(_ nodes: [TortureNode], _ outages: [Outage], _ client: DqliteClient) async throws -> [String] {
        var (problems, numbers, uncertain, longest) = ([String](), [Int](), 0, Duration.zero)
        var journals: [[String]] = []
        for node in nodes { journals.append(try await node.endClients()) }
        for (index, paths) in journals.enumerated() {
            for call in try CounterClient.calls(in: paths) {
                let time = call.began...(call.ended ?? call.began + .seconds(10))
                let isExcused = outages.contains { $0.node == index && $0.time.overlaps(time) }
                if let number = call.number { numbers.append(number) } else if call.mayBeCommitted { uncertain += 1 }
                guard !isExcused else { continue }
                if let ended = call.ended { longest = max(longest, ended - call.began) }
                if call.number == nil {
                    problems.append("node \(index + 1) at \(call.began.text): \(call.error ?? "no response")")
                }
            }
        }
        let total = try await client.value("SELECT n FROM counter", as: Int.self, options: .init(timeout: .seconds(30)))
        let gaps = total - numbers.count
        if Set(numbers).count < numbers.count { problems.append("a number appears twice") }
        if numbers.contains(where: { $0 > total }) { problems.append("an acknowledged increment is lost") }
        if gaps > uncertain { problems.append("\(gaps) numbers are missing, but only \(uncertain) calls explain that") }
        printLine("\(total) increments; \(gaps) belong to the \(uncertain) calls that a kill or a freeze has cut off")
        printLine("The longest call on a healthy copy took \(longest.text)")
        return problems
    }
}
