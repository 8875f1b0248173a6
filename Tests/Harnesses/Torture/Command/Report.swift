import Foundation
import TortureChecks

/// The effects of the hostile client while there were no faults.
struct Hostility: Sendable {
    /// The durations of the other clients' operations, sorted.
    var durations: [Duration]
    var leaderChanges: Int

    var summary: String {
        guard let longest = self.durations.last else { return "no operations ended beside the hostile client" }
        return "beside the hostile client: \(self.durations.count) operations, "
            + "p99 \(self.durations[self.durations.count * 99 / 100].text), maximum \(longest.text), "
            + "\(self.leaderChanges) changes of the leader"
    }
}

/// The results of a run.
struct Report: Sendable {
    var violations: [Violation]
    var workloads: [any Workload]
    var faults: [(at: Duration, fault: Fault)]
    var acknowledgments: [Duration]
    var errors: [String: Int]
    /// The number of full disks that nodes noticed.
    var fullDisks: Int
    /// The effects of the hostile client, or `nil` if there was none.
    var hostility: Hostility?
    /// The number of damages for each outcome.
    var damages: [DamageOutcome: Int] = [:]
    /// The details of the faults.
    var notes: [String] = []
    /// The number of backups that were saved and checked.
    var backups = 0
    /// The number of responses to generated SQL that were compared with plain SQLite.
    var responses = 0
    /// The local reads and the results of observers, or `nil` if the run had none.
    var reads: ReadChecker?

    /// The lines of the summary that show the longest times without an acknowledged write after a fault, for all faults
    /// and for each kind.
    private var gaps: [String] {
        let end = self.acknowledgments.max() ?? .zero
        let times = FailoverGaps.distinct(self.faults.map(\.at))
        var lines: [String] = []
        if let all = FailoverGaps(faults: times, acknowledgments: self.acknowledgments, end: end) {
            lines.append(
                "longest time without an acknowledged write after a fault: median \(all.median.text), "
                    + "maximum \(all.maximum.text)"
            )
        }
        for kind in Fault.Kind.allCases {
            let gaps = self.faults.filter { $0.fault.kind == kind }.compactMap { fault in
                FailoverGaps(
                    faults: [fault.at], acknowledgments: self.acknowledgments,
                    end: times.first { $0 > fault.at + .milliseconds(500) } ?? end
                )?.maximum
            }.sorted()
            guard let longest = gaps.last else { continue }
            lines.append(
                "  \(kind): \(gaps.count) faults, median \(gaps[gaps.count / 2].text), maximum \(longest.text)")
        }
        return lines
    }

    var summary: String {
        var lines: [String] = []
        for workload in self.workloads {
            let outcomes = workload.outcomes
            let total = outcomes.values.reduce(0, +)
            lines.append(
                "\(workload.database): \(total) operations: \(outcomes[.acknowledged] ?? 0) acknowledged, "
                    + "\(outcomes[.unknown] ?? 0) unknown, \(outcomes[.failed] ?? 0) failed")
        }
        if self.responses > 0 { lines.append("responses compared with plain SQLite: \(self.responses)") }
        lines += self.reads?.summary ?? []
        if let hostility = self.hostility { lines.append(hostility.summary) }
        lines.append("faults: \(self.faults.count)")
        lines += self.gaps
        lines.append("full disks that nodes noticed: \(self.fullDisks)")
        let damages = DamageOutcome.allCases.compactMap { outcome in
            self.damages[outcome].map { "\($0) \(outcome.rawValue)" }
        }
        if !damages.isEmpty { lines.append("damages: \(damages.joined(separator: ", "))") }
        if self.backups > 0 { lines.append("checked backups: \(self.backups)") }
        if !self.errors.isEmpty { lines.append("errors that clients received:") }
        for (name, count) in self.errors.sorted(by: { ($1.value, $0.key) < ($0.value, $1.key) }) {
            lines.append("  \(count) × \(name)")
        }
        lines.append("violations: \(self.violations.count)")
        for violation in self.violations.prefix(10) { lines.append("  \(violation)") }
        if self.violations.count > 10 { lines.append("  and \(self.violations.count - 10) more") }
        return lines.joined(separator: "\n")
    }

    /// Writes all violations, faults, and operations to a file.
    func write(to file: URL) throws {
        var lines = self.violations.map(\.description) + [""]
        lines += self.faults.map { "\($0.at.text) \($0.fault)" } + self.notes
        for workload in self.workloads {
            lines += ["", workload.database]
            lines += workload.history
        }
        if let reads = self.reads { lines += ["", ReadClient.database] + reads.history }
        try lines.joined(separator: "\n").write(to: file, atomically: true, encoding: .utf8)
    }
}
