import DqliteProtocol
import NIOCore
import Synchronization

/// Lets the `write` closures of a follower share turns with the write lock, and run on its own replica (rule 86).
///
/// One lock guards this object, each ``LockTurn``, and each ``TurnTransaction``.
package final class LockTurns: Sendable {
    /// The number of transactions by the way in which they have ended their part of a turn.
    package struct Counts: Sendable {
        /// They have run on the copy up to their COMMIT or ROLLBACK.
        package var replayed = 0
        /// They have continued on the leader.
        package var moved = 0
    }

    struct State {
        /// The transactions that wait for the lock and belong to no turn, by their tickets.
        var waiting: [UInt64: TurnTransaction] = [:]
        var balance = TurnBalance()
        var counts = Counts()
        var ignoresBalance = false
        /// The connection to a leader that can have other results than the copy. Only repeatable closures take turns
        /// with it, because a difference would fail any other call.
        weak var differingLeader: ConnectionLink?
        /// The work that has to be done without the lock, in order.
        fileprivate var effects: [@Sendable () -> Void] = []

        /// Returns whether one more transaction should wait for a turn.
        mutating func admitsToTurn(on link: ConnectionLink, repeatable: Bool) -> Bool {
            guard repeatable || self.differingLeader !== link else { return false }
            return self.ignoresBalance || self.balance.admits(now: link.now)
        }

        mutating func afterwards(_ effect: @escaping @Sendable () -> Void) { self.effects.append(effect) }
    }

    let replica: any OwnReplica
    private let state: Mutex<State> = Mutex(State())

    init(replica: any OwnReplica) { self.replica = replica }

    package var counts: Counts { self.state.withLock { $0.counts } }

    /// Makes the client take turns even if they do not pay, for tests.
    package func ignoreBalance() { self.state.withLock { $0.ignoresBalance = true } }

    /// Lets the transaction of a new session run in a turn, unless the leader has none, or they do not suit it.
    ///
    /// - Parameter attempts: Only one attempt of a call uses a copy, because the copy may be the cause of its failure.
    func adopt(_ session: DqliteConnection, repeatable: Bool, _ attempts: inout Attempts) {
        let now: NIODeadline = session.link.now
        let isSecondRun: Bool = self.state.withLock { state in
            guard attempts.turn?.hasUsedCopy == true else { return false }
            state.balance.noteSecondRun(now: now)
            return true
        }
        guard !isSecondRun, session.opened.has(.turns), attempts.deadline - now >= TurnTransaction.shortestTimeout * 2,
            self.state.withLock({ $0.admitsToTurn(on: session.link, repeatable: repeatable) })
        else { return }
        self.replica.expectTurn(on: session.link.eventLoop)
        let transaction = TurnTransaction(on: session, in: self, repeatable: repeatable)
        session.turn.withLock { $0 = transaction }
        attempts.turn = transaction
    }

    func change(_ body: (inout State) -> Void) {
        let effects: [@Sendable () -> Void] = self.state.withLock { state in
            body(&state)
            return exchange(&state.effects, with: [])
        }
        for effect in effects { effect() }
    }
}

extension DqliteClient {
    /// The turns of this client, or `nil` if no node runs in its process.
    package var lockTurns: LockTurns? { self.dialer.lockTurns }
}
