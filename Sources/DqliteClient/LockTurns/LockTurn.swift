import DqliteProtocol
import NIOCore

/// Transactions that get the write lock one after another, and share a private copy.
///
/// Each one begins on the copy when the one before it has ended there, so they wait for no round trip. If one has to
/// continue on the leader, the copy no longer has all changes, so the turn ends, and the others wait for the next.
///
/// @unchecked: the lock of ``LockTurns`` guards all that changes. Each method with its state needs that lock.
final class LockTurn: @unchecked Sendable {
    /// The time after which a turn ends. It bounds the wait for a replica that lags, the work that is done twice, and
    /// the age of the copy's snapshot.
    static let timeLimit: TimeAmount = .milliseconds(100)

    private let turns: LockTurns
    private let eventLoop: any EventLoop
    private let start: NIODeadline
    private let response: TurnResponse
    /// The transactions that have not begun. A missing one has stopped waiting, or belongs to another turn.
    private var waiting: ArraySlice<TurnTransaction?>
    private var current: TurnTransaction?
    private var copy: (any PrivateCopy)?
    private var timer: Scheduled<Void>?
    private var isOver = false
    /// One for each statement on the copy. Without a turn, the first one of a repeatable closure travels with BEGIN.
    private var savedTrips = 0
    private var cost: TimeAmount
    /// Since when the turn has waited for the copy, or `nil` if it does not.
    private var busySince: NIODeadline?

    /// Begins the turn that the leader has granted to a transaction.
    static func begin(_ response: TurnResponse, of first: TurnTransaction, _ state: inout LockTurns.State) {
        if !first.turns.replica.hasTimeZone(of: response) { state.differingLeader = first.link }
        let turn = LockTurn(response, of: first, &state)
        turn.timer = turn.eventLoop.scheduleTask(in: Self.timeLimit) { turn.turns.change { turn.end(&$0) } }
        state.afterwards { turn.openCopy(of: first.database) }
    }

    private init(_ response: TurnResponse, of first: TurnTransaction, _ state: inout LockTurns.State) {
        self.turns = first.turns
        self.eventLoop = first.link.eventLoop
        self.response = response
        self.waiting = ([first] + response.tickets.map { state.waiting.removeValue(forKey: $0) })[...]
        self.start = first.link.now
        self.busySince = self.start
        self.cost = .microseconds(Int64(min(response.waitMicroseconds, 60_000_000)))
    }

    private func openCopy(of database: String) {
        let copy = self.turns.replica.openCopy(of: database, for: self.response, on: self.eventLoop) { copy in
            self.turns.change { state in
                guard let copy, !self.isOver else { return self.end(&state) }
                self.copy = copy
                self.stopWaiting()
                self.beginNext(&state)
            }
        }
        self.turns.change { state in
            if self.isOver { state.afterwards { copy?.close() } } else { self.copy = copy }
        }
    }

    /// Runs a statement of the current transaction. `completion` is not called if the turn ends first.
    func run(
        _ statement: ReplayedStatement, mayBlock: Bool, _ state: inout LockTurns.State,
        completion: @escaping @Sendable (ReplayedStatement, CopyResponse?, inout LockTurns.State) -> Void
    ) {
        let now: NIODeadline = self.eventLoop.now
        var statement: ReplayedStatement = statement
        // The leader's clock has at least this time, so no later transaction sees an earlier one.
        statement.timeMilliseconds =
            self.response.timeMilliseconds &+ UInt64((now - self.start).nanoseconds / 1_000_000)
        self.busySince = now
        state.afterwards { [copy, statement] in
            copy?.run(statement, mayBlock: mayBlock) { response in
                self.turns.change { state in
                    guard !self.isOver else { return }
                    self.stopWaiting()
                    if response != nil { self.savedTrips += 1 }
                    completion(statement, response, &state)
                }
            }
        }
    }

    /// Ends the current transaction on the copy, after its replay was sent.
    func endTransaction(keepingChanges: Bool, _ state: inout LockTurns.State) {
        self.copy?.endTransaction(keepingChanges: keepingChanges)
        self.current = nil
        self.beginNext(&state)
    }

    private func beginNext(_ state: inout LockTurns.State) {
        guard case let next?? = self.waiting.first, next.canBegin(state) else { return self.end(&state) }
        self.current = self.waiting.removeFirst()
        if next.isRepeatable { self.savedTrips -= 1 }
        next.begin(in: self, &state)
    }

    /// Moves the transaction that is due, which tells the leader that the turn is over. The others keep waiting.
    func end(_ state: inout LockTurns.State) {
        guard !exchange(&self.isOver, with: true) else { return }
        self.stopWaiting()
        let now: NIODeadline = self.eventLoop.now
        let neededLeader: Bool = self.current != nil && now - self.start < Self.timeLimit
        state.balance.note(savedTrips: self.savedTrips, cost: self.cost, neededLeader: neededLeader, now: now)
        (self.current.take() ?? self.waiting.popFirst() ?? nil)?.move(&state)
        for case let transaction? in exchange(&self.waiting, with: []) { transaction.leaveTurn(&state) }
        state.afterwards { [copy = self.copy.take(), timer = self.timer.take()] in
            timer?.cancel()
            copy?.close()
        }
    }

    private func stopWaiting() {
        if let since = self.busySince.take() { self.cost += self.eventLoop.now - since }
    }
}
