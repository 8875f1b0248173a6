internal import DqliteProtocol
internal import Synchronization

/// A limited number of accounts, among which the expensive ones stay.
///
/// When the book is full, it ranks the accounts by each measure twice: by their totals, and by what they have gained
/// since it was last full. It keeps the first twentieth of each ranking. An account that was expensive long ago thus
/// stays, and does not keep out one that is expensive now.
final class AccountBook: Sendable {
    private struct Entry {
        let account: Account
        /// The costs when the book was last full.
        var earlier = StatementCosts()
    }

    private struct State {
        var entries: [UInt64: Entry] = [:]
        var lastNumber: UInt64
        /// The costs of the accounts that were closed.
        var closed = StatementCosts()
    }

    private let capacity: Int
    private let state: Mutex<State>

    /// - Parameter lastNumber: The number after which those of the accounts begin.
    init(capacity: Int = 2000, lastNumber: UInt64) {
        self.capacity = capacity
        self.state = Mutex(State(lastNumber: lastNumber))
    }

    /// Adds costs to an account, and opens it if necessary.
    ///
    /// - Returns: The account, to which the caller can add further costs without the lock of the book.
    @discardableResult
    func add(_ costs: StatementCosts, to label: AccountLabel, in database: AccountLabel, at time: Int64) -> Account {
        self.state.withLock { state in
            let account = state.entries[label.key]?.account ?? self.open(label, &state)
            // Accounts are closed only under this lock.
            _ = account.add(costs, in: database, at: time)
            return account
        }
    }

    private func open(_ label: AccountLabel, _ state: inout State) -> Account {
        if state.entries.count >= self.capacity { self.closeCheapAccounts(&state) }
        state.lastNumber &+= 1
        let account = Account(label, number: state.lastNumber)
        state.entries[label.key] = Entry(account: account)
        return account
    }

    private func closeCheapAccounts(_ state: inout State) {
        let entries = Array(state.entries.values)
        let totals = entries.map(\.account.costs)
        let gains = zip(totals, entries).map { $0.since($1.earlier) }
        var stays = [Bool](repeating: false, count: entries.count)
        for costs in [totals, gains] {
            for measure in CostMeasure.allCases {
                let values = costs.map { $0[measure] }
                let ranking = values.indices.filter { values[$0] > 0 }.sorted { values[$0] > values[$1] }
                for index in ranking.prefix(self.capacity / 20) { stays[index] = true }
            }
        }
        for (index, entry) in entries.enumerated() {
            let account = entry.account
            state.entries[account.label.key] = stays[index] ? Entry(account: account, earlier: totals[index]) : nil
            if !stays[index] { state.closed.add(account.close()) }
        }
    }

    /// See ``Account/report(longestSince:)``.
    func report(longestSince start: Int64?) -> ListCostsResponse {
        self.state.withLock { state in
            let accounts = state.entries.values.map { $0.account.report(longestSince: start) }
            var total = state.closed
            if start != nil { total.longestNanoseconds = 0 }
            for account in accounts { total.add(account.costs) }
            return ListCostsResponse(accounts: accounts, total: total)
        }
    }
}
