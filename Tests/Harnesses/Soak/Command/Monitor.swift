import BenchmarkSupport
import Foundation
import NodeProcess
import SoakChecks

/// Samples the figures of a run, prints them every minute, and judges them at the end.
actor Monitor {
    /// The number of samples of a long run. It bounds the memory of this process, which is a figure too.
    private static let maximumSamples = 2400.0

    private let run: SoakRun
    private var samples: [Figure: [Double]] = [:]
    /// The longest pause of a writer in each minute that has begun.
    private var pauses = [Duration.zero]

    init(_ run: SoakRun) { self.run = run }

    private var figures: [Figure] { self.samples.keys.sorted { $0.name < $1.name } }

    /// Samples until the task is canceled. Throws if a client makes no progress.
    func watch() async throws {
        let start = ContinuousClock.now
        while true {
            try await Task.sleep(for: max(.milliseconds(500), self.run.duration / Self.maximumSamples))
            try self.run.tally.checkProgress()
            for (figure, value) in try Figure.measure(self.run.cluster) {
                self.samples[figure, default: []].append(value)
            }
            self.takeInterval()
            let minute = Int((ContinuousClock.now - start) / .seconds(60))
            if minute >= self.pauses.count {
                self.printFigures(minute: minute)
                self.pauses += repeatElement(.zero, count: minute + 1 - self.pauses.count)
            }
        }
    }

    private func takeInterval() {
        let interval = self.run.tally.takeInterval()
        for activity in [Tally.Activity.write, .read] {
            guard let latencies = interval.latencies[activity] else { continue }
            self.samples[Figure(kind: .latency, owner: activity.rawValue), default: []]
                .append(lowestDecile(of: latencies))
        }
        self.pauses.append(max(self.pauses.removeLast(), interval.longestPause))
    }

    private func printFigures(minute: Int) {
        if minute == 1 {
            printLine("Lists show the nodes, and then the clients or the backups. Latency is that of reads and writes.")
        }
        let lists = Figure.Kind.allCases.map { kind in
            let values = self.figures.filter { $0.kind == kind }.map { $0.text(self.samples[$0]?.last ?? .nan) }
            return "\(kind.rawValue) \(values.joined(separator: "/"))"
        }
        printLine(
            "minute \(minute): pages \(self.run.tally.pages), \(lists.joined(separator: ", ")),",
            "longest pause \(Self.text(self.pauses.last ?? .zero)), retries \(self.run.tally.retries)")
    }

    private static func text(_ duration: Duration) -> String { format(duration.inSeconds * 1000, 0) + " ms" }

    /// Prints the summary, and saves all samples in a file.
    func report() throws {
        self.takeInterval()
        let tally = self.run.tally
        var lines = ""
        for figure in self.figures {
            let samples = self.samples[figure] ?? []
            lines += ([figure.name] + samples.map { format($0, 2) }).joined(separator: "\t") + "\n"
            guard samples.count >= Growth.minimumSamples else { continue }
            printLine(figure.name.padded(32), Growth.levels(of: samples).map { figure.text($0).leftPadded(7) }.joined())
        }
        try lines.write(toFile: self.run.cluster.directory + "/samples.tsv", atomically: false, encoding: .utf8)
        printLine("The table shows the level of each figure in six windows after the warm-up.")
        printLine(Tally.Activity.allCases.map { "\(tally.count(of: $0)) \($0.rawValue)" }.joined(separator: ", "))
        printLine("The writers committed at least \(tally.pages) pages to one database.")
        let pauses = self.pauses.sorted()
        printLine(
            "The longest pause of a writer was \(Self.text(pauses[pauses.count - 1])), and",
            "\(Self.text(pauses[pauses.count / 2])) in the median minute. Clients retried \(tally.retries) calls.")
    }

    /// Throws if a figure keeps growing, or if the run has done too little to tell.
    func judge() throws {
        var problems = Tally.Activity.allCases.filter { self.run.tally.count(of: $0) == 0 }
            .map { "there were no \($0.rawValue)" }
        for figure in self.figures {
            let samples = self.samples[figure] ?? []
            if samples.count < Growth.minimumSamples {
                problems.append("\(figure.name) has only \(samples.count) samples; run for longer")
            } else if let growth = Growth(of: samples, tolerance: figure.tolerance(in: self.run.cluster)) {
                problems.append(
                    "\(figure.name) keeps growing: \(growth.levels.map(figure.text).joined(separator: ", "))")
            }
        }
        if !problems.isEmpty { throw HarnessFailure(problems.joined(separator: "\n        ")) }
    }
}
