internal import DqliteRaft
internal import Synchronization

/// The round of heartbeats that a deferred BEGIN starts. It proves whichever snapshot the transaction opens afterwards,
/// because that contains everything that was committed before BEGIN (rule 6).
final class TransactionProof: Sendable {
    private enum State {
        case running(waiter: (@Sendable (Bool) -> Void)?)
        case ended(isConfirmed: Bool)
    }

    /// The term in which BEGIN has run.
    let term: Term
    private let state: Mutex<State> = Mutex(.running(waiter: nil))

    init(term: Term, from replicator: any Replicator) {
        self.term = term
        replicator.confirmLeadership { isConfirmed in
            let old: State = self.state.withLock { exchange(&$0, with: .ended(isConfirmed: isConfirmed)) }
            if case .running(let waiter?) = old { waiter(isConfirmed) }
        }
    }

    /// Whether the other nodes have confirmed the leader, or `nil` if the round has not ended.
    var isConfirmed: Bool? {
        self.state.withLock { if case .ended(let isConfirmed) = $0 { isConfirmed } else { nil } }
    }

    /// Calls `completion` when the round has ended. It replaces an earlier one, whose request has stopped waiting.
    func whenEnded(_ completion: @escaping @Sendable (Bool) -> Void) {
        let result: Bool? = self.state.withLock { state in
            if case .ended(let isConfirmed) = state { return isConfirmed }
            state = .running(waiter: completion)
            return nil
        }
        if let result { completion(result) }
    }
}
