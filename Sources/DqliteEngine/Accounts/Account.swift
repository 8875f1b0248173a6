internal import DqliteProtocol
internal import Synchronization

/// The costs of one statement, or of one database. Any thread may add to them.
final class Account: Sendable {
    /// The longest call of one period.
    private struct Peak {
        var period: Int64 = 0
        var nanoseconds: UInt64 = 0
        var database = ""
    }

    private struct State {
        var costs = StatementCosts()
        var longestDatabase = ""
        var current = Peak()
        /// The peaks of recent periods that no later one has exceeded, so the oldest is the highest.
        var earlier: [Peak] = []
        var isClosed = false
    }

    /// The number of periods for which an account remembers its longest calls.
    private static let periods: Int64 = 64

    let label: AccountLabel
    private let number: UInt64
    private let state = Mutex(State())

    init(_ label: AccountLabel, number: UInt64) {
        self.label = label
        self.number = number
    }

    var costs: StatementCosts { self.state.withLock { $0.costs } }

    /// Returns the period of a time in nanoseconds. Each lasts for 1.07 seconds.
    private static func period(of time: Int64) -> Int64 { time >> 30 }

    /// Returns `false` if the account is closed, so that the costs belong into a new one.
    func add(_ costs: StatementCosts, in database: AccountLabel, at time: Int64) -> Bool {
        let period = Self.period(of: time)
        return self.state.withLock { state in
            if state.isClosed { return false }
            if period > state.current.period || costs.longestNanoseconds > state.current.nanoseconds {
                Self.note(Peak(period: period, nanoseconds: costs.longestNanoseconds, database: database.text), &state)
            }
            state.costs.add(costs)
            return true
        }
    }

    private static func note(_ peak: Peak, _ state: inout State) {
        if peak.nanoseconds >= state.costs.longestNanoseconds { state.longestDatabase = peak.database }
        let last = state.current
        if peak.period > last.period, last.nanoseconds > 0 {
            state.earlier.removeAll { $0.nanoseconds <= last.nanoseconds || $0.period + Self.periods <= last.period }
            state.earlier.append(last)
        }
        state.current = peak
        // Threads read the clock before they get the lock.
        state.current.period = max(peak.period, last.period)
    }

    /// Rejects further costs, and returns the final ones.
    func close() -> StatementCosts {
        self.state.withLock { state in
            state.isClosed = true
            return state.costs
        }
    }

    /// - Parameter start: The time in nanoseconds from which to look for the longest call, or `nil` for all calls.
    func report(longestSince start: Int64?) -> CostAccount {
        self.state.withLock { state in
            var report = CostAccount(
                key: self.label.key, number: self.number, text: self.label.text, costs: state.costs,
                longestDatabase: state.longestDatabase)
            guard let start else { return report }
            let recent = (state.earlier + [state.current]).filter { $0.period >= Self.period(of: start) }
            let peak = recent.max { $0.nanoseconds < $1.nanoseconds } ?? Peak()
            report.costs.longestNanoseconds = peak.nanoseconds
            report.longestDatabase = peak.database
            return report
        }
    }
}
