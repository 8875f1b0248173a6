/// Compares every response with plain SQLite, in a state that the time of its request allows (rule 6).
///
/// Each change of the database also adds the number of its unit to the table `journal`, which thus has the order of the
/// commits. State N is the database after N commits, as plain SQLite computes it. Each response gets the oldest state
/// that explains it. That state must not be older than one that any response had shown before the request began, and
/// all its commits must have been sent before the response arrived.
package struct SQLChecker {
    /// The earliest time at which a response has shown each state or a newer one.
    private struct Sightings {
        private var first: [(time: Duration, unit: Int)] = []

        mutating func add(_ state: Int, at time: Duration, by unit: Int) {
            while self.first.count <= state { self.first.append((time, unit)) }
            for older in (0...state).reversed() {
                if self.first[older].time < time { break }
                self.first[older] = (time, unit)
            }
        }

        func newest(before time: Duration) -> Floor {
            self.first.lastIndex { $0.time < time }.map { ($0, self.first[$0].unit) } ?? (0, nil)
        }
    }

    /// The oldest state that a request may show, and the unit that has shown it before.
    private typealias Floor = (state: Int, witness: Int?)

    private struct Flaw: Error {
        var violation: Violation

        init(_ kind: Violation.Kind, _ message: String) { self.violation = Violation(kind, message) }
    }

    /// The check ends after so many violations.
    private static let limit = 5

    private let units: [Int: SQLUnit]
    /// For each unit, the earlier ones that have changed its session.
    private var sessions: [Int: [SQLUnit]] = [:]
    private var states: [[UInt8]] = []
    /// For each state, the time at which the last of its commits was sent.
    private var sent: [Duration] = [.zero]
    /// The state that each committed unit has produced.
    private var commits: [Int: Int] = [:]
    private var sightings = Sightings()
    private var sightingsOfClients: [Int: Sightings] = [:]
    package private(set) var violations: [Violation] = []
    /// The number of responses that were compared.
    package private(set) var responses = 0

    /// Checks a history.
    ///
    /// - Parameters:
    ///   - schema: The statements that have created the database.
    ///   - journal: The units in the rows that the journal has gained, from a read that began after all calls ended.
    package init(schema: String, units: [SQLUnit], journal: [Int]) {
        self.units = Dictionary(uniqueKeysWithValues: units.map { ($0.number, $0) })
        let units = units.sorted { ($0.began, $0.number) < ($1.began, $1.number) }
        var changes: [Int: [SQLUnit]] = [:]
        for unit in units {
            guard let session = unit.session else { continue }
            self.sessions[unit.number] = changes[session]
            if unit.calls.contains(where: { $0.request.kind == .session }) {
                changes[session, default: []].append(unit)
            }
        }
        let connection = PlainConnection()
        connection.require(schema)
        self.states = [connection.state]
        do { try self.replay(journal) } catch {
            // The later states are unknown.
            self.violations = [error.violation]
            return
        }
        // Every response that has arrived before a unit began belongs to an earlier unit.
        for unit in units where self.violations.count < Self.limit {
            do { try self.check(unit) } catch { self.violations.append(error.violation) }
        }
    }

    private func replay(_ unit: SQLUnit, in state: Int, skipping skipped: Set<Int> = []) -> SQLReplay {
        SQLReplay(
            unit, in: self.states[state], session: self.sessions[unit.number] ?? [],
            isCommitted: self.commits[unit.number] != nil, skipping: skipped)
    }

    /// Computes the states.
    private mutating func replay(_ journal: [Int]) throws(Flaw) {
        var rest = journal[...]
        while let number = rest.first {
            let marks = rest.prefix { $0 == number }.count
            rest = rest.dropFirst(marks)
            guard let unit = self.units[number] else { throw Flaw(.phantom, "no client has sent unit \(number)") }
            guard self.commits.updateValue(self.states.count, forKey: number) == nil else {
                throw Flaw(.duplicate, "the journal has a unit twice\n\(self.text(of: unit))")
            }
            let replay = self.replay(unit, in: self.states.count - 1)
            guard replay.marks == marks else {
                let isDenied = marks > replay.marks && unit.calls.contains { $0.response.failure == .failed }
                throw Flaw(
                    isDenied ? .aborted : .answer,
                    "a unit has committed \(marks) changes instead of \(replay.marks)\n\(self.text(of: unit))\n"
                        + Self.text(of: replay, for: unit, in: self.states.count - 1))
            }
            self.states.append(replay.connection.state)
            self.sent.append(max(self.sent[self.sent.count - 1], unit.committingCall.began))
        }
    }

    private func floor(of unit: SQLUnit) -> Floor {
        guard let staleness = unit.staleness else { return self.sightings.newest(before: unit.began) }
        var floor = self.sightings.newest(before: unit.began - staleness.maximumLag)
        for (client, time) in staleness.tokens.sorted(by: { $0.key < $1.key }) {
            if let own = self.sightingsOfClients[client]?.newest(before: time), own.state > floor.state { floor = own }
        }
        return floor
    }

    private mutating func note(_ state: Int, at time: Duration, by unit: SQLUnit) {
        // A follower can apply an entry before the leader does, so a local read binds only its own client.
        if unit.staleness == nil { self.sightings.add(state, at: time, by: unit.number) }
        if let client = unit.client {
            self.sightingsOfClients[client, default: Sightings()].add(state, at: time, by: unit.number)
        }
    }

    private mutating func check(_ unit: SQLUnit) throws(Flaw) {
        let (commit, floor, last) = (self.commits[unit.number], self.floor(of: unit), unit.calls[unit.calls.count - 1])
        if let commit, commit <= floor.state {
            throw Flaw(.order, "a commit precedes what was seen before it began\n\(self.text(of: unit, floor))")
        }
        let isAcknowledged = unit.committingCall.response.failure == .acknowledged
        var answers = unit.calls.indices.filter { unit.calls[$0].response.isAnswer }[...]
        if unit.acceptsEarlyResponses, commit == nil, !unit.isConfirmed { answers = [] }
        guard !answers.isEmpty || isAcknowledged else { return }
        self.responses += answers.count

        // Early responses count from their confirmation on. Without one, they bind no other request.
        let binds = !unit.acceptsEarlyResponses || unit.isConfirmed
        func end(_ index: Int?) -> Duration {
            index.flatMap { unit.acceptsEarlyResponses ? nil : unit.calls[$0].ended } ?? last.ended
        }
        let sent = self.sent.prefix(commit ?? .max)
        func states(until time: Duration) -> some Sequence<Int> {
            (floor.state..<sent.count).prefix { sent[$0] <= time }
        }

        // Until a transaction has its snapshot, each of its responses can show another state.
        var (replays, skipped) = ([Int: SQLReplay](), Set<Int>())
        func replay(in state: Int, _ checker: Self) -> SQLReplay {
            let replay = replays[state] ?? checker.replay(unit, in: state, skipping: skipped)
            replays[state] = replay
            return replay
        }
        while unit.calls.count > 1, let index = answers.first {
            let call = unit.calls[index]
            guard
                let state = states(until: end(index)).first(where: { replay(in: $0, self).explains(call, at: index) }),
                replay(in: state, self).callsWithoutSnapshot.contains(index)
            else { break }
            if binds { self.note(state, at: end(index), by: unit) }
            // In another state, it might open the snapshot.
            if call.response.failure != nil, call.request.kind == .read {
                (replays, skipped) = ([:], skipped.union([index]))
            }
            answers.removeFirst()
        }

        // The others share one state. Each of them proves the oldest state that explains it and all before it.
        var (unexplained, closest) = (answers, floor.state)
        // At its first write, a deferred transaction can move to a newer state with the same results (rule 97).
        let write = unit.calls.firstIndex { $0.request.kind == .write || $0.request.kind == .mark } ?? .max
        let isDeferred = answers.first.map { unit.calls[$0].request.kind == .read } ?? false
        let moved = isDeferred ? answers.first { $0 >= write } : nil
        for state in states(until: end(moved ?? answers.first)) {
            // The responses before that write also need a state of their own time.
            if sent[state] > end(answers.first), unexplained.first ?? .max < write { break }
            let replay = replay(in: state, self)
            replays[state] = nil
            let wrong = answers.first { !replay.explains(unit.calls[$0], at: $0) } ?? .max
            while let index = unexplained.first, index < wrong {
                if binds { self.note(state, at: end(index), by: unit) }
                (unexplained, closest) = (unexplained.dropFirst(), state)
            }
            guard wrong == .max, commit.map({ $0 == state + 1 }) ?? (replay.marks == 0) else { continue }
            if let commit, isAcknowledged || unit.committingCall.response.isAnswer {
                self.note(commit, at: unit.committingCall.ended, by: unit)
            }
            return
        }
        let state = commit.map { $0 - 1 } ?? closest
        let expected = replay(in: state, self)
        let details = "\(self.text(of: unit, floor))\n\(Self.text(of: expected, for: unit, in: state))"
        if commit == nil, unexplained.isEmpty {
            throw Flaw(.lost, "an acknowledged write is not in the journal\n\(details)")
        }
        // This only names the violation.
        let other = self.states.indices.sorted { abs($0 - floor.state) < abs($1 - floor.state) }.prefix(200).first {
            let replay = self.replay(unit, in: $0, skipping: skipped)
            return commit == nil && answers.allSatisfy { replay.explains(unit.calls[$0], at: $0) }
        }
        guard let other else { throw Flaw(.answer, "no committed state explains a response\n\(details)") }
        if other < floor.state { throw Flaw(.stale, "a response shows the old state \(other)\n\(details)") }
        throw Flaw(.phantom, "a response shows state \(other) before its commit was sent\n\(details)")
    }

    // MARK: Reports

    private func text(of unit: SQLUnit, _ floor: Floor = (0, nil)) -> String {
        var lines = [unit.description]
        lines += (self.sessions[unit.number] ?? []).map { "Its session has run \($0)" }
        if let witness = floor.witness.flatMap({ self.units[$0] }) {
            lines.append("State \(floor.state) or a newer one was seen before by \(witness)")
        }
        return lines.joined(separator: "\n")
    }

    private static func text(of replay: SQLReplay, for unit: SQLUnit, in state: Int) -> String {
        let differences = unit.calls.enumerated().compactMap { index, call in
            replay.responses[index].flatMap {
                call.response.isAnswer && !$0.allows(call.response) ? "  \(call.request) → \($0)" : nil
            }
        }
        let title = "In state \(state), plain SQLite commits \(replay.marks) changes"
        return ([title + (differences.isEmpty ? "" : ", and responds:")] + differences).joined(separator: "\n")
    }
}
