import DqliteClient
import TortureChecks
import UntidyPrograms

/// A line in the journals of a ``ReadClient``.
struct ReadEvent: Codable, Sendable, CustomStringConvertible {
    enum Action: Codable, Hashable, Sendable {
        case write
        case linearizableRead
        /// `tokenVersion` is the version that another copy had written or read when it created the read's token.
        case localRead(maximumLag: Duration, tokenVersion: Int?)
        case failedCall(String)
        /// An observer yields the version, and the count from its second query.
        case result(count: Int)
        /// An observer ends because its copy is disconnected.
        case cutOff
        case unexpectedEnd(String)
    }

    /// The start of the call or of the observer.
    var began: Duration
    var ended: Duration
    var action: Action
    var version = 0
    /// The copy's token after a successful call.
    var token: DqliteReadToken?
    /// The causes that would explain a failed call.
    var causes: Set<Cause>?

    var isLocalRead: Bool { if case .localRead = self.action { true } else { false } }
    var isResult: Bool { if case .result = self.action { true } else { false } }
    var isFailedCall: Bool { if case .failedCall = self.action { true } else { false } }

    var description: String { "\(self.began.text)–\(self.ended.text) \(self.action), version \(self.version)" }
}

extension RunState {
    /// Requires a cause for each failed call of a ``ReadClient``.
    func requireCauses(in processes: [ReadChecker.Process]) {
        for process in processes {
            for event in process.events {
                guard let causes = event.causes else { continue }
                self.requireCause(for: Finding("\(process.copy) has \(event)", causes: causes), at: event.ended)
            }
        }
    }
}

/// Checks the guarantees of linearizable reads, local reads, and observers.
struct ReadChecker: Sendable {
    /// The events of one process of a copy. Its results are in the order in which they arrived.
    struct Process: Sendable {
        var copy: String
        var events: [ReadEvent]
        /// Whether the process ran while the run waited for the final version.
        var isLast = false
    }

    var copies: [String]
    var processes: [Process]
    /// The version after the last write, and the time until which the run waited for the observers.
    var final: (version: Int, deadline: Duration)
    /// The factor by which the lag of a read may exceed its bound, because the clock that measures it is slow.
    var clockError = 1.0

    var summary: [String] {
        self.copies.map { copy in
            let events = self.events(of: copy)
            return "\(copy): \(events.count(where: \.isLocalRead)) local reads, "
                + "\(events.count { $0.action == .write }) writes, "
                + "\(events.count(where: \.isFailedCall)) failed calls; "
                + "observer: \(events.count(where: \.isResult)) results, "
                + "\(events.count { $0.action == .cutOff }) times cut off"
        }
    }

    var history: [String] {
        self.processes.flatMap { process in process.events.map { (copy: process.copy, event: $0) } }
            .sorted { $0.event.ended < $1.event.ended }.map { "\($0.copy): \($0.event)" }
    }

    private func events(of copy: String) -> [ReadEvent] { self.processes.filter { $0.copy == copy }.flatMap(\.events) }

    func check() -> [Violation] {
        let writes = Timeline(self.processes.flatMap(\.events).filter { $0.action == .write })
        var violations = self.processes.flatMap {
            self.checkReads($0, allWrites: writes) + self.checkResults($0, allWrites: writes)
        }
        violations += self.checkLinearizableReads()
        for copy in self.copies {
            let events = self.events(of: copy)
            if !events.contains(where: \.isLocalRead) { violations.append(.init(.node, "\(copy) made no local reads")) }
            if !events.contains(where: \.isResult) { violations.append(.init(.node, "\(copy) got no results")) }
        }
        return violations
    }

    /// A linearizable read has everything that any copy has written or shown before, even in a local read.
    private func checkLinearizableReads() -> [Violation] {
        let shown = Timeline(self.processes.flatMap(\.events))
        return self.processes.flatMap { process in
            process.events.compactMap { read -> Violation? in
                let required: Int = shown.version(before: read.began)
                guard read.action == .linearizableRead, read.version < required else { return nil }
                return Violation(
                    .stale, "\(process.copy): a linearizable read is stale: (\(read)) needs version \(required)")
            }
        }
    }

    private func checkReads(_ process: Process, allWrites: Timeline) -> [Violation] {
        let writes = Timeline(process.events.filter { $0.action == .write })
        let reads = Timeline(process.events.filter { $0.isLocalRead || $0.action == .linearizableRead })
        var violations: [Violation] = []
        for read in process.events {
            guard case .localRead(let maximumLag, let tokenVersion) = read.action else { continue }
            for (required, problem) in [
                (writes.version(before: read.began), "misses a write of its copy"),
                (reads.version(before: read.began), "goes backward"),
                (allWrites.version(before: read.began - maximumLag * self.clockError), "lags by more than its bound"),
                (tokenVersion ?? 0, "is older than its token"),
            ] where read.version < required {
                violations.append(
                    Violation(.stale, "\(process.copy): a local read \(problem): (\(read)) needs version \(required)"))
            }
        }
        return violations
    }

    private func checkResults(_ process: Process, allWrites: Timeline) -> [Violation] {
        var violations: [Violation] = []
        func report(_ kind: Violation.Kind, _ message: String) {
            violations.append(Violation(kind, "\(process.copy): \(message)"))
        }
        var previous: ReadEvent?
        for event in process.events {
            if case .unexpectedEnd = event.action { report(.node, "an observer ended unexpectedly: (\(event))") }
            guard case .result(let count) = event.action else { continue }
            if count != event.version { report(.intermediate, "a result mixes two snapshots: (\(event))") }
            if event.version < allWrites.version(before: event.began) {
                report(.stale, "a result misses a write from before its observer: (\(event))")
            }
            if let previous, event.version < previous.version {
                report(.order, "a result goes backward: (\(event)) follows (\(previous))")
            } else if let previous, event.version == previous.version, event.began == previous.began {
                report(.duplicate, "a result repeats the previous one: (\(event))")
            }
            previous = event
        }
        let reached = process.events.last { $0.isResult && $0.ended <= self.final.deadline }?.version ?? -1
        if process.isLast, reached < self.final.version {
            report(.stale, "an observer did not reach the final version \(self.final.version), only \(reached)")
        }
        return violations
    }

    /// Adds events that never happened, which violate each guarantee once. scripts/torture expects these violations.
    mutating func plantViolations() {
        let start = self.final.deadline + .seconds(3600)
        let version = self.final.version + 1000
        func event(_ second: Int, _ action: ReadEvent.Action, _ offset: Int) -> ReadEvent {
            let time = start + .seconds(second)
            return ReadEvent(began: time, ended: time, action: action, version: version + offset)
        }
        let read = ReadEvent.Action.localRead(maximumLag: .seconds(60), tokenVersion: nil)
        let histories = [
            [event(0, .write, 1), event(1, read, 0)],
            [event(0, .linearizableRead, 1), event(1, read, 0)],
            [event(2, .linearizableRead, 0)],
            [event(61, read, 0)],
            [event(0, .localRead(maximumLag: .seconds(60), tokenVersion: version + 1), 0)],
            [event(0, .result(count: version + 1), 0)],
            [event(0, .result(count: version + 1), 1), event(1, .result(count: version), 0)],
            [event(0, .result(count: version), 0), event(0, .result(count: version), 0)],
            [event(1, .result(count: version), 0)],
            [event(0, .unexpectedEnd("a planted error"), 0)],
        ]
        self.processes += histories.map { Process(copy: "a planted copy", events: $0) }
        self.final.version = version
        self.copies.append("an idle copy")
    }
}

/// The highest version of some events over time.
private struct Timeline {
    private var steps: [ReadEvent] = []

    init(_ events: [ReadEvent]) {
        for event in events.sorted(by: { $0.ended < $1.ended }) where event.version > self.steps.last?.version ?? 0 {
            self.steps.append(event)
        }
    }

    /// Returns the highest version of the events that ended before a time.
    func version(before time: Duration) -> Int {
        var (low, high) = (0, self.steps.count)
        while low < high {
            let middle = (low + high) / 2
            if self.steps[middle].ended < time { low = middle + 1 } else { high = middle }
        }
        return low == 0 ? 0 : self.steps[low - 1].version
    }
}
