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
        /// The time of the response, or `nil` if the outcome is unknown.
        var completed: VirtualTime?
        var outcome = Outcome.unknown
    }

    private(set) var operations: [Operation] = []

    /// Adds a transaction. Its ID is its index in the history.
    mutating func invoke(_ transaction: Transaction, at now: VirtualTime) {
        self.operations.append(Operation(transaction: transaction, invoked: now))
    }

    var nextID: UInt64 { UInt64(self.operations.count) }

    mutating func complete(_ id: UInt64, _ outcome: Outcome, at now: VirtualTime) {
        self.operations[Int(id)].outcome = outcome
        if case .unknown = outcome { return }
        self.operations[Int(id)].completed = now
    }
}
