internal import DqliteProtocol

/// The state of a session's transaction, as a program that uses go-dqlite sees it (rule 88).
///
/// After a failed `Tx.Commit`, `database/sql` returns the connection to its pool, and go-dqlite sends no ROLLBACK. The
/// writes of the next user would succeed in the old transaction, and would never be committed. A `Tx` also does not
/// notice that an error or a limit has ended its transaction, so each of its later writes would commit alone. In both
/// cases, the node *abandons* the transaction: it rolls back, and runs nothing more until the program shows that it
/// knows.
///
/// This value only decides. `StatementRunner+Go.swift` reports the events, and acts.
enum GoTransaction {
    /// The program and the node agree on whether a transaction is open.
    case agreed
    /// The node has ended the transaction, and the client has not sent ROLLBACK or BEGIN since. The program may believe
    /// that it is still open.
    case abandoned
    /// The same after a script, in a session whose settings or TEMP objects a new connection would lack.
    case abandonedWithSettings

    /// The part that a request has in its transaction.
    enum Request {
        /// Exactly the request that `Tx.Commit` sends.
        case commit
        /// Exactly the request that `Tx.Rollback` sends.
        case rollback
        /// A script that has begun the transaction itself, and whether the session had settings before it.
        case script(mayEndTransaction: Bool, hadSettings: Bool)
        case other
    }

    var isAbandoned: Bool { self != .agreed }

    /// The code with which all statements but ROLLBACK and BEGIN fail, or `nil` if they may run.
    var refusal: UInt64? {
        switch self {
        case .agreed: nil
        // After "not leader", `database/sql` discards the connection. If the program has made the call on the pool, it
        // repeats the call on another one without a word, and so without the settings of this one.
        case .abandoned: FailureCode.notLeader
        case .abandonedWithSettings: FailureCode.abortRollback
        }
    }

    /// In an abandoned transaction, only ROLLBACK and BEGIN get this far.
    mutating func statementSucceeded() { self = .agreed }

    /// Handles a request that has failed, and has left a transaction open.
    ///
    /// - Returns: `true` if nothing would end that transaction, so that the node has to roll it back.
    mutating func requestFailed(_ request: Request) -> Bool {
        switch request {
        case .commit, .rollback, .script(mayEndTransaction: true, hadSettings: _): break
        // If a ROLLBACK is stopped, it leaves the empty transaction that the node has begun for it.
        case .script, .other: guard self.isAbandoned else { return false }
        }
        self.abandon(after: request)
        return true
    }

    /// Handles the end of a transaction that no statement has asked for, and which this request reports.
    mutating func transactionEnded(failing request: Request) {
        if case .rollback = request { self = .agreed } else { self.abandon(after: request) }
    }

    private mutating func abandon(after request: Request) {
        switch (self, request) {
        case (.agreed, .script(mayEndTransaction: _, hadSettings: true)): self = .abandonedWithSettings
        case (.agreed, _): self = .abandoned
        case (.abandoned, _), (.abandonedWithSettings, _): break
        }
    }
}
