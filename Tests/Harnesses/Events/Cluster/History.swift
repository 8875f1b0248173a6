/// The transactions that clients requested, and their outcomes.
struct History {
    enum Outcome {
        /// The transaction may have been committed, or may be committed later.
        case unknown
        case committed([StepResult], version: UInt64)
        case notCommitted
    }

    struct Operation {
        var transaction: Transaction
        var invoked: VirtualTime
        /// Whether a follower may have run the transaction. A follower may show a commit before the leader does, so a
        /// later read on the leader may return older data.
        var mayBeAhead: Bool
        /// The time of the response, or `nil` if the outcome is unknown.
        var completed: VirtualTime?
        var outcome = Outcome.unknown

        /// The time after which other transactions must see everything that this one saw, or `nil` if there is none.
        var end: VirtualTime? { self.mayBeAhead ? nil : self.completed }
    }

    private(set) var operations: [Operation] = []

    /// Adds a transaction. Its ID is its index in the history.
    mutating func invoke(_ transaction: Transaction, _ reading: Request.Reading, at now: VirtualTime) {
        self.operations.append(
            Operation(transaction: transaction, invoked: now, mayBeAhead: reading == .anywhere))
    }

    var nextID: UInt64 { UInt64(self.operations.count) }

    mutating func complete(_ id: UInt64, _ outcome: Outcome, at now: VirtualTime) {
        self.operations[Int(id)].outcome = outcome
        if case .unknown = outcome { return }
        self.operations[Int(id)].completed = now
    }
}
