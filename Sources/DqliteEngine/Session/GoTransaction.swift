internal import DqliteProtocol

/// The state of a session's transaction, as a program that uses go-dqlite sees it (rule 88).
///
/// After a failed `Tx.Commit`, `database/sql` returns the connection to its pool, and go-dqlite sends no ROLLBACK. The
/// writes of the next user would succeed in the old transaction, and would never be committed. So the node *abandons*
/// such a transaction: it rolls back, and runs nothing more until the program shows that it knows.
///
/// This value only decides. `StatementRunner+Go.swift` reports the events, and acts.
enum GoTransaction {
    /// The session has no transaction, or one that the program's own SQL has begun.
    case none
    /// The transaction has begun with the request that `DB.Begin` sends.
    case open
    /// The node has ended the transaction, and the client has not sent ROLLBACK or BEGIN since. A program that sends
    /// the driver's requests by hand may believe that it is still open.
    case abandoned
    /// The same after a script, in a session whose settings or TEMP objects a new connection would lack.
    case abandonedWithSettings

    /// The part that a request has in its transaction.
    enum Request {
        /// Exactly the request that `Tx.Commit` or `Tx.Rollback` sends.
        case end
        /// A script that has begun the transaction itself.
        case script(mayEndTransaction: Bool, hasSettings: Bool)
        case other
    }

    var isAbandoned: Bool { self.refusal != nil }

    /// The code with which all statements but ROLLBACK and BEGIN fail, or `nil` if they may run.
    var refusal: UInt64? {
        switch self {
        case .none, .open: nil
        // After "not leader", `database/sql` discards the connection. If the program has made the call on the pool, it
        // repeats the call on another one without a word, and so without the settings of this one.
        case .abandoned: FailureCode.notLeader
        case .abandonedWithSettings: FailureCode.abortRollback
        }
    }

    mutating func requestBegins(isInTransaction: Bool) { if self == .open, !isInTransaction { self = .none } }

    /// - Parameter isBeginOfDriver: Whether it was the request of `DB.Begin`, and has begun a transaction.
    mutating func statementSucceeded(isBeginOfDriver: Bool) {
        if isBeginOfDriver {
            self = .open
        } else if self.isAbandoned {
            self = .none
        }
    }

    /// Handles a request that has failed, and has left a transaction open.
    ///
    /// - Returns: `true` if nothing would end that transaction, so that the node has to roll it back.
    mutating func requestFailed(_ request: Request) -> Bool {
        switch (self, request) {
        // A ROLLBACK was stopped, and leaves the empty transaction that the node has begun for it.
        case (.abandoned, _), (.abandonedWithSettings, _): break
        case (.open, .end): self = .abandoned
        case (_, .script(mayEndTransaction: true, let hasSettings)):
            self = hasSettings ? .abandonedWithSettings : .abandoned
        default: return false
        }
        return true
    }
}
