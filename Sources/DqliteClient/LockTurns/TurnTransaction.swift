import DqliteFraming
import DqliteProtocol
import DqliteWire
import NIOCore

/// Receives the requests of one transaction instead of its connection, and runs them on a private copy for as long as
/// it can (rule 86).
///
/// The leader first gets BEGIN as a BeginTurnRequest, and then exactly one ReplayRequest. That contains COMMIT or
/// ROLLBACK, or else the transaction *moves*: all its further requests go to the leader, as they do without a turn.
///
/// @unchecked: the lock of ``LockTurns`` guards all that changes. Each method with its state needs that lock.
final class TurnTransaction: @unchecked Sendable {
    private enum Phase {
        /// BEGIN is not sent yet.
        case new
        /// It waits for the lock until this deadline, or for the transactions before it in its turn.
        case waiting(until: NIODeadline)
        case onCopy(LockTurn)
        /// The ReplayRequest is sent.
        case onLeader
    }

    private struct Call: Sendable {
        var request: OutgoingRequest
        let reply: Reply
    }

    /// The time that BEGIN must have left when the closure begins on the copy. If BEGIN failed after that, the
    /// closures that have seen its changes would lose their transactions.
    static let shortestTimeout: TimeAmount = .milliseconds(500)
    /// The limits of a ReplayRequest.
    private static let maximumStatements = 1000
    private static let maximumSize = 1 << 20

    let turns: LockTurns
    let link: ConnectionLink
    let database: String
    let isRepeatable: Bool
    private let requester: Requester
    private let ticket: UInt64 = TransactionState.makeID()
    private var phase: Phase = .new
    /// The reply to BEGIN, until it has its response.
    private var beginning: Reply?
    private var hasLock = false
    /// Whether it has begun its turn, so that its results depend on no other transaction.
    private var isFirst = false
    /// The requests without a response that the leader does not have. The first one may be running on the copy.
    private var calls: CircularBuffer<Call> = CircularBuffer()
    private var isRunning = false
    private var statements: [ReplayedStatement] = []
    private var size = 0
    /// Whether the closure has seen results that the leader has not confirmed.
    private var isUnconfirmed = false
    /// Whether the closure has seen any result of the copy.
    private(set) var hasUsedCopy = false

    init(on session: DqliteConnection, in turns: LockTurns, repeatable: Bool) {
        self.turns = turns
        self.isRepeatable = repeatable
        self.link = session.link
        self.database = session.database
        var requester: Requester = session.requester(inTransaction: true)
        requester.acceptsEarlyResponses = true
        self.requester = requester
    }

    func submit(_ request: OutgoingRequest, reply: Reply) {
        let call = Call(request: request, reply: reply)
        self.turns.change { state in
            switch self.phase {
            case .new where request.closedSession == 0: return self.requestTurn(call, &state)
            case .new, .onLeader: return self.forward(call)
            case .onCopy, .waiting: self.calls.append(call)
            }
            if request.closedSession != 0 { return self.endTurn(&state) }
            guard case .waiting(let end) = self.phase else { return self.runNext(mayBlock: request.mayBlock, &state) }
            if request.ending != nil { return self.move(&state) }
            // Otherwise, the end of BEGIN ends the wait.
            guard let deadline = request.deadline, deadline < end else { return }
            self.link.eventLoop.scheduleTask(deadline: deadline) { [weak self, id = request.id] in self?.expire(id) }
        }
    }

    private func expire(_ id: UInt64) {
        self.turns.change { state in
            guard case .waiting = self.phase, let index = self.calls.firstIndex(where: { $0.request.id == id }) else {
                return
            }
            let call: Call = self.calls.remove(at: index)
            state.afterwards { call.reply.fail(.deadlineExceeded(wasSent: false, mayWrite: call.request.mayWrite)) }
        }
    }

    // MARK: BEGIN

    private func requestTurn(_ call: Call, _ state: inout LockTurns.State) {
        var request: OutgoingRequest = call.request
        request.changeEnvelope { $0.body = .beginTurn(BeginTurnRequest(ticket: self.ticket)) }
        request.responseKind = .turn
        self.phase = .waiting(until: request.deadline ?? .distantFuture)
        self.beginning = call.reply
        state.waiting[self.ticket] = self
        self.link.submit(request, reply: .calling { result in self.turns.change { self.began(result, &$0) } })
    }

    private func began(_ result: Result<ReceivedResponse, DqliteError>, _ state: inout LockTurns.State) {
        let response: TurnResponse
        do throws(DqliteError) {
            let received: ReceivedResponse = try result.get()
            guard let decoded = try? received.message(as: TurnResponse.self) else {
                throw .protocolViolation("the response to BEGIN is malformed")
            }
            response = decoded
        } catch {
            state.afterwards { [reply = self.beginning.take()] in reply?.fail(error) }
            return self.endTurn(&state)
        }
        self.hasLock = true
        if case .onLeader = self.phase { self.respondToBegin(&state) }
        // A leader that loses its uncommitted writes forgets its turns, so it may grant one to a member of another.
        if response.index != 0, state.waiting.removeValue(forKey: self.ticket) != nil {
            self.isFirst = true
            return LockTurn.begin(response, of: self, &state)
        }
        // The turn to which the leader has assigned it has not reached it.
        if case .waiting = self.phase { self.move(&state) }
    }

    private func respondToBegin(_ state: inout LockTurns.State) {
        guard let reply = self.beginning.take() else { return }
        state.afterwards { reply.succeed(.result(ResultResponse())) }
    }

    // MARK: On the copy

    func canBegin(_ state: LockTurns.State) -> Bool {
        guard case .waiting(let deadline) = self.phase else { return false }
        guard self.isRepeatable || state.differingLeader !== self.link else { return false }
        return self.hasLock || deadline - self.link.now >= Self.shortestTimeout
    }

    func begin(in turn: LockTurn, _ state: inout LockTurns.State) {
        self.phase = .onCopy(turn)
        self.respondToBegin(&state)
        self.runNext(&state)
    }

    /// Lets a transaction that its turn has not reached wait for the next one.
    func leaveTurn(_ state: inout LockTurns.State) {
        guard case .waiting = self.phase else { return }
        guard state.admitsToTurn(on: self.link, repeatable: self.isRepeatable) else { return self.move(&state) }
        state.waiting[self.ticket] = self
    }

    /// - Parameter mayBlock: Whether the caller is a task that only waits for a statement.
    private func runNext(mayBlock: Bool = false, _ state: inout LockTurns.State) {
        guard case .onCopy(let turn) = self.phase, !self.isRunning else { return }
        while let call = self.calls.first {
            if let ending = call.request.ending { return self.end(with: ending, in: turn, &state) }
            guard self.statements.count < Self.maximumStatements,
                self.size + call.request.bytes.readableBytes <= Self.maximumSize,
                let statement = call.request.envelope.flatMap({ ReplayedStatement($0.content) })
            else { return turn.end(&state) }
            if call.reply.markSent() {
                self.isRunning = true
                return turn.run(statement, mayBlock: mayBlock, &state) { self.ran($0, $1, &$2) }
            }
            self.calls.removeFirst()
        }
    }

    private func ran(_ statement: ReplayedStatement, _ response: CopyResponse?, _ state: inout LockTurns.State) {
        // The copy has no timeouts, so a late statement fails on its way to the leader.
        let isLate: Bool = self.calls.first?.request.deadline.map { $0 <= self.link.now } ?? false
        guard let response, self.accepts(response), !isLate else { return self.endTurn(&state) }
        let call: Call = self.calls.removeFirst()
        var statement: ReplayedStatement = statement
        statement.digest = response.digest
        self.statements.append(statement)
        self.size += call.request.bytes.readableBytes
        self.isRunning = false
        self.isUnconfirmed = true
        self.hasUsedCopy = true
        state.afterwards { [now = self.link.now] in
            switch response.body {
            case .rows(let rows): call.reply.append(ResultPart(body: rows, wireSize: rows.readableBytes), isLast: true)
            case .whole(.failure(let failure)):
                call.reply.fail(DqliteError(failure, of: call.request, hasPart: false, now: now))
            case .whole(let body): call.reply.succeed(body)
            }
        }
        self.runNext(&state)
    }

    /// Returns `false` for rows that the connection may have to refuse.
    private func accepts(_ response: CopyResponse) -> Bool {
        guard case .rows(let rows) = response.body else { return true }
        return rows.readableBytes < self.requester.configuration.maximumRowSize / 2
    }

    /// Sends COMMIT or ROLLBACK with the statements so far.
    private func end(with ending: OutgoingRequest.Ending, in turn: LockTurn, _ state: inout LockTurns.State) {
        var call: Call = self.calls.removeFirst()
        let replay = ReplayRequest(
            sql: ending.rawValue, statements: exchange(&self.statements, with: []))
        call.request.changeEnvelope {
            $0.body = .replay(replay)
            $0.inTransaction = true
        }
        self.link.submit(call.request, reply: call.reply)
        state.counts.replayed += 1
        self.continueOnLeader(&state)
        turn.endTransaction(keepingChanges: ending == .commit, &state)
    }

    // MARK: On the leader

    /// Call this if the leader has rolled the transaction back.
    func noteRollback() {
        self.turns.change { state in
            // Nothing precedes the first transaction of a turn. If the leader has not confirmed its results, the two
            // nodes themselves may differ, and would then do so again.
            if self.isFirst, self.isUnconfirmed { state.differingLeader = self.link }
        }
    }

    private func endTurn(_ state: inout LockTurns.State) {
        if case .onCopy(let turn) = self.phase { turn.end(&state) } else { self.move(&state) }
    }

    /// Sends the statements so far. No later request waits for the response, because the leader rejects them all unless
    /// the replay has succeeded.
    func move(_ state: inout LockTurns.State) {
        if case .onLeader = self.phase { return }
        let replay = ReplayRequest(sql: "", statements: exchange(&self.statements, with: []))
        self.requester.post(replay) { result in
            if case .success = result { self.turns.change { _ in self.isUnconfirmed = false } }
        }
        state.counts.moved += 1
        if self.hasLock { self.respondToBegin(&state) }
        self.continueOnLeader(&state)
    }

    private func continueOnLeader(_ state: inout LockTurns.State) {
        self.phase = .onLeader
        state.waiting[self.ticket] = nil
        while let call = self.calls.popFirst() { self.forward(call) }
    }

    /// Call this with the lock, which keeps the requests in order. A socket never responds on the calling thread.
    private func forward(_ call: Call) {
        var call: Call = call
        // A ROLLBACK that found no transaction would pass for the confirmation of what the closure has seen (rule 6).
        if self.isUnconfirmed, call.request.ending != nil { call.request.changeEnvelope { $0.inTransaction = true } }
        call.request.envelope = nil
        guard call.request.closedSession != 0 else { return self.link.submit(call.request, reply: call.reply) }
        let reply: Reply = .calling { [start = self.link.now, reply = call.reply] result in
            switch result {
            case .failure(let error): reply.fail(error)
            case .success(let response):
                self.turns.change { $0.balance.note(roundTrip: self.link.now - start) }
                reply.succeed(response)
            }
        }
        self.link.submit(call.request, reply: reply)
    }
}

extension OutgoingRequest {
    /// Replaces the frame, just before the request goes to the leader.
    fileprivate mutating func changeEnvelope(_ change: (inout Request) -> Void) {
        guard var envelope = self.envelope.take()?.content else { return }
        change(&envelope)
        self.bytes = ByteBuffer()
        self.bytes.writeEnvelope(envelope)
    }
}

extension ReplayedStatement {
    /// Returns `nil` for a request that is no plain statement of the transaction, such as a batch.
    fileprivate init?(_ request: Request) {
        guard request.inTransaction else { return nil }
        self.init()
        switch request.body {
        case .execSQL(let body):
            self.sql = body.sql
            self.parameters = body.parameters
        case .querySQL(let body):
            self.sql = body.sql
            self.parameters = body.parameters
            self.isQuery = true
        default: return nil
        }
        self.wantsDeclaredTypes = request.wantsDeclaredTypes
    }
}
