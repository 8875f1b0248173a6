/// A violation of a guarantee.
package struct Violation: Hashable, Sendable, CustomStringConvertible {
    package enum Kind: String, Hashable, Sendable {
        /// An acknowledged write is missing.
        case lost
        /// A read misses data that was acknowledged or read before it began.
        case stale
        /// A write took effect twice.
        case duplicate
        /// A write took effect although the node reported that it was not committed.
        case aborted
        /// Data exists that no client wrote.
        case phantom
        /// Two reads contradict each other.
        case order
        /// A read sees only a part of a transaction.
        case intermediate
        /// A transaction does not see its own writes, or sees data change because another transaction commits.
        case inner
        /// No serial order of the transactions explains their reads.
        case cycle
        /// Plain SQLite gives another response in every state that the database has had.
        case answer
        /// The total of all accounts has changed, or the balances do not match the ledger.
        case total
        /// An account has a negative balance.
        case negative
        /// Nodes have different data, or a database fails its integrity check.
        case divergence
        /// A node exited unexpectedly, or does not start, stop, or serve clients.
        case node
        /// A node reports damage although its files are intact.
        case alarm
        /// A program has met an error for which the run has given no cause, or was told something untrue.
        case unexplained
    }

    package var kind: Kind
    /// A description of the violation.
    package var message: String

    package init(_ kind: Kind, _ message: String) {
        self.kind = kind
        self.message = message
    }

    package var description: String { "\(self.kind): \(self.message)" }
}
