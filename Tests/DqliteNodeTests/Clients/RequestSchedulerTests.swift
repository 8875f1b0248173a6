import DqliteEngine
import DqliteFraming
import DqliteProtocol
import DqliteWire
import NIOCore
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive) struct RequestSchedulerTests {
    private typealias Machine = RequestScheduler
    private let start = NIODeadline.uptimeNanoseconds(1_000_000_000)

    private func envelope(
        _ id: UInt64, session: UInt64 = 0, timeout: UInt64 = 0, window: UInt64 = 0,
        _ body: Request.Body = .execSQL(ExecSQLRequest())
    ) throws -> RequestEnvelope {
        let request = Request(
            requestID: id, sessionID: session, timeoutMilliseconds: timeout, window: window, body: body)
        return try RequestEnvelope(ByteBuffer(bytes: request.protobufBytes()))
    }

    @Test func sessionsRunConcurrently() throws {
        var machine = Machine(limits: .init())
        #expect(machine.received(try self.envelope(1, session: 7), now: self.start).slot == .session(7))
        #expect(machine.received(try self.envelope(2, session: 7), now: self.start).waits)
        #expect(machine.received(try self.envelope(3, session: 8), now: self.start).slot == .session(8))
        #expect(machine.received(try self.envelope(4, session: 7), now: self.start).waits)
        #expect(machine.finished(.session(7), keepsSession: true)?.id == 2)
        #expect(machine.finished(.session(7), keepsSession: true)?.id == 4)
        #expect(machine.finished(.session(7), keepsSession: true) == nil)
        #expect(machine.finished(.session(8), keepsSession: true) == nil)
    }

    @Test func statelessRequestsShareSlots() throws {
        var limits = DqliteNodeConfiguration.Limits()
        limits.statelessRequestsPerConnection = 2
        var machine = Machine(limits: limits)
        #expect(machine.received(try self.envelope(1), now: self.start).slot == .stateless(0))
        #expect(machine.received(try self.envelope(2), now: self.start).slot == .stateless(1))
        #expect(machine.received(try self.envelope(3), now: self.start).waits)
        #expect(machine.finished(.stateless(1), keepsSession: true)?.id == 3)
        #expect(machine.finished(.stateless(0), keepsSession: true) == nil)
        #expect(machine.received(try self.envelope(4), now: self.start).slot == .stateless(0))
    }

    @Test func databasesHaveTheirOwnPermitsAndKeepTheirSlots() throws {
        var limits = DqliteNodeConfiguration.Limits()
        limits.statelessRequestsPerConnection = 1
        var machine = Machine(limits: limits)
        func receive(_ id: UInt64, for database: Int, session: UInt64 = 0) throws -> Machine.Admission {
            var envelope = try self.envelope(id, session: session)
            envelope.header.database = "\(database)"
            return machine.received(envelope, now: self.start)
        }
        #expect(try receive(1, for: 0).slot == .stateless(0))
        #expect(try receive(2, for: 0).waits)
        for database in 1..<StatelessSlots.retained {
            #expect(try receive(3, for: database).slot == .stateless(database))
            #expect(machine.finished(.stateless(database), keepsSession: true) == nil)
        }
        #expect(try receive(3, for: 1).slot == .stateless(1))
        // The free slot that was used least recently changes its database.
        #expect(try receive(4, for: 1000).slot == .stateless(2))
        #expect(try receive(5, for: 1, session: 1).slot == .session(1))
    }

    @Test func localRequestsDoNotWait() throws {
        var limits = DqliteNodeConfiguration.Limits()
        limits.statelessRequestsPerConnection = 1
        var machine = Machine(limits: limits)
        _ = machine.received(try self.envelope(1), now: self.start)
        #expect(machine.received(try self.envelope(2, .leader(LeaderRequest())), now: self.start).isDetached)
        #expect(machine.received(try self.envelope(3, .open(OpenRequest(name: "a"))), now: self.start).isDetached)
        machine.finishedDetached(2)
        #expect(machine.received(try self.envelope(2, .leader(LeaderRequest())), now: self.start).isDetached)
    }

    @Test func requestIDsAreUniqueAndNotZero() throws {
        var machine = Machine(limits: .init())
        #expect(machine.received(try self.envelope(0), now: self.start).isViolation)
        _ = machine.received(try self.envelope(1, session: 1), now: self.start)
        #expect(machine.received(try self.envelope(1, session: 2), now: self.start).isViolation)
        _ = machine.finished(.session(1), keepsSession: true)
        #expect(machine.received(try self.envelope(1, session: 2), now: self.start).slot == .session(2))
    }

    @Test func rejectsRequestsAboveLimits() throws {
        var limits = DqliteNodeConfiguration.Limits()
        limits.requestsPerConnection = 3
        limits.sessionsPerConnection = 2
        limits.requestBytesPerConnection = 4096
        var machine = Machine(limits: limits)
        _ = machine.received(try self.envelope(1, session: 1), now: self.start)
        _ = machine.received(try self.envelope(2, session: 2), now: self.start)
        #expect(machine.received(try self.envelope(3, session: 3), now: self.start).refusal == FailureCode.busy)
        let large = ExecSQLRequest(sql: String(repeating: "x", count: 5000))
        #expect(
            machine.received(try self.envelope(4, session: 1, .execSQL(large)), now: self.start).refusal
                == FailureCode.busy)
        #expect(machine.received(try self.envelope(5, session: 1), now: self.start).waits)
        #expect(machine.received(try self.envelope(6, session: 1), now: self.start).refusal == FailureCode.busy)
        // A finished request no longer counts toward the limit.
        _ = machine.finished(.session(1), keepsSession: true)
        #expect(machine.received(try self.envelope(6, session: 1), now: self.start).waits)
    }

    @Test func fullConnectionCanCloseEachSession() throws {
        var limits = DqliteNodeConfiguration.Limits()
        limits.requestsPerConnection = 2
        var machine = Machine(limits: limits)
        let close = Request.Body.closeSession(CloseSessionRequest())
        for id: UInt64 in 1...2 { _ = machine.received(try self.envelope(id, session: id), now: self.start) }
        #expect(machine.received(try self.envelope(3, session: 1), now: self.start).refusal == FailureCode.busy)
        #expect(machine.received(try self.envelope(4, session: 1, close), now: self.start).waits)
        #expect(machine.received(try self.envelope(5, session: 2, close), now: self.start).waits)
        #expect(machine.received(try self.envelope(6, session: 2, close), now: self.start).refusal == FailureCode.busy)
    }

    @Test func closedSessionsDoNotCountTowardLimit() throws {
        var limits = DqliteNodeConfiguration.Limits()
        limits.sessionsPerConnection = 1
        var machine = Machine(limits: limits)
        let close = Request.Body.closeSession(CloseSessionRequest())
        _ = machine.received(try self.envelope(1, session: 1), now: self.start)
        _ = machine.received(try self.envelope(2, session: 1, close), now: self.start)
        #expect(machine.finished(.session(1), keepsSession: true)?.id == 2)
        // A request after CloseSession opens a new session with the same ID.
        _ = machine.received(try self.envelope(3, session: 1), now: self.start)
        #expect(machine.finished(.session(1), keepsSession: true)?.id == 3)
        _ = machine.finished(.session(1), keepsSession: true)
        #expect(machine.received(try self.envelope(4, session: 2), now: self.start).refusal == FailureCode.busy)
        _ = machine.received(try self.envelope(5, session: 1, close), now: self.start)
        _ = machine.finished(.session(1), keepsSession: false)
        #expect(machine.received(try self.envelope(6, session: 2), now: self.start).slot == .session(2))
    }

    /// A session without state ends when its last request finishes.
    @Test func sessionsWithoutStateEnd() throws {
        var limits = DqliteNodeConfiguration.Limits()
        limits.sessionsPerConnection = 1
        var machine = Machine(limits: limits)
        for session: UInt64 in 1...3 {
            #expect(machine.received(try self.envelope(1, session: session), now: self.start).slot == .session(session))
            #expect(machine.received(try self.envelope(2, session: session), now: self.start).waits)
            #expect(machine.finished(.session(session), keepsSession: false)?.id == 2)
            #expect(machine.received(try self.envelope(3, session: 9), now: self.start).refusal == FailureCode.busy)
            #expect(machine.finished(.session(session), keepsSession: false) == nil)
        }
    }

    /// A request with an unknown critical field is rejected, whatever the field's type.
    @Test func rejectsUnknownCriticalFields() throws {
        var machine = Machine(limits: .init())
        for field: UInt8 in 15...17 {
            // From field 16 on, keys have two bytes.
            let keys: [[UInt8]] = [UInt16(0), 2].map { type in
                let key = UInt16(field) << 3 | type
                return key < 128 ? [UInt8(key)] : [UInt8(key & 0x7f) | 0x80, UInt8(key >> 7)]
            }
            for key in keys {
                let request = Request(requestID: 1, body: .execSQL(ExecSQLRequest(sql: "x")))
                let envelope = try RequestEnvelope(ByteBuffer(bytes: request.protobufBytes() + key + [0]))
                guard case .reject(let error) = machine.received(envelope, now: self.start) else { throw Unexpected() }
                #expect(error.code == FailureCode.error)
                #expect(error.outcome == .notCommitted)
                #expect(error.message.contains("field \(field) "))
            }
        }
        let request = Request(requestID: 1, inTransaction: true, body: .execSQL(ExecSQLRequest(sql: "x")))
        let envelope = try RequestEnvelope(ByteBuffer(bytes: request.protobufBytes() + [0x82, 0x7d, 0]))
        #expect(envelope.header.inTransaction)
        #expect(machine.received(envelope, now: self.start).slot == .stateless(0))
    }

    @Test func cancelsRunningAndWaitingRequests() throws {
        var machine = Machine(limits: .init())
        _ = machine.received(try self.envelope(1, session: 1), now: self.start)
        _ = machine.received(try self.envelope(2, session: 1), now: self.start)
        _ = machine.received(try self.envelope(3, session: 1), now: self.start)
        guard case .interrupt(.session(1)) = machine.withdraw(1) else { throw Unexpected() }
        guard case .fail(let job) = machine.withdraw(2), job.id == 2 else { throw Unexpected() }
        guard case .ignore = machine.withdraw(2) else { throw Unexpected() }
        #expect(machine.finished(.session(1), keepsSession: true)?.id == 3)
    }

    @Test func requestsExpireAtTheirDeadlines() throws {
        var machine = Machine(limits: .init())
        _ = machine.received(try self.envelope(1, session: 1, timeout: 50), now: self.start)
        _ = machine.received(try self.envelope(2, session: 1, timeout: 20), now: self.start)
        _ = machine.received(try self.envelope(3, session: 1), now: self.start)
        _ = machine.received(try self.envelope(4, session: 1, timeout: .max), now: self.start)
        #expect(machine.nextDeadline(after: self.start) == self.start + .milliseconds(20))
        #expect(machine.expired(at: self.start + .milliseconds(19)) == [])
        #expect(machine.expired(at: self.start + .milliseconds(20)) == [2])
        #expect(machine.nextDeadline(after: self.start + .milliseconds(20)) == self.start + .milliseconds(50))
    }

    @Test func requestsWithoutWindowGetDefaultWindow() throws {
        var machine = Machine(limits: .init())
        _ = machine.received(try self.envelope(1, session: 1), now: self.start)
        _ = machine.received(try self.envelope(2, session: 1), now: self.start)
        #expect(machine.granted(5, to: 2) == nil)
        #expect(machine.finished(.session(1), keepsSession: true)?.window == 1 << 20 + 5)
    }

    @Test func grantsReachWaitingRequests() throws {
        var machine = Machine(limits: .init())
        _ = machine.received(try self.envelope(1, session: 1), now: self.start)
        _ = machine.received(try self.envelope(2, session: 1, window: 10), now: self.start)
        #expect(machine.granted(5, to: 1) == .session(1))
        #expect(machine.granted(5, to: 2) == nil)
        #expect(machine.finished(.session(1), keepsSession: true)?.window == 15)
        #expect(machine.granted(5, to: 99) == nil)
    }

    @Test func drainFinishesRunningRequests() throws {
        var machine = Machine(limits: .init())
        _ = machine.received(try self.envelope(1, session: 1), now: self.start)
        _ = machine.received(try self.envelope(2, session: 1), now: self.start)
        #expect(machine.drain().map(\.id) == [2])
        #expect(!machine.isDrained)
        #expect(machine.runningSlots == [.session(1)])
        #expect(machine.received(try self.envelope(3), now: self.start).refusal == FailureCode.abort)
        #expect(machine.finished(.session(1), keepsSession: true) == nil)
        #expect(machine.isDrained)
    }

    @Test func rejectsUnsupportedRequests() throws {
        var machine = Machine(limits: .init())
        let statement = Request.Body.querySQL(QuerySQLRequest())
        var snapshotWithoutSession = Request(requestID: 1, readConsistency: .stale, body: statement)
        snapshotWithoutSession.holdsSnapshot = true
        let waitWithoutSession = Request(requestID: 1, readConsistency: .stale, body: .awaitChange(.init()))
        let refused = [
            snapshotWithoutSession, waitWithoutSession,
            Request(requestID: 1, exactlyOnceSession: 1, body: statement),
            Request(requestID: 1, exactlyOnceSequence: 1, body: statement),
            Request(requestID: 1, exactlyOnceSession: 1, exactlyOnceSequence: 1, body: .leader(LeaderRequest())),
            Request(requestID: 1, readConsistency: ReadConsistency(rawValue: 9), body: statement),
            Request(requestID: 1, body: nil),
            Request(requestID: 1, body: .interrupt(InterruptRequest())),
            Request(requestID: 1, body: .closeSession(CloseSessionRequest())),
        ]
        for request in refused {
            let envelope = try RequestEnvelope(ByteBuffer(bytes: request.protobufBytes()))
            let admission = machine.received(envelope, now: self.start)
            guard case .reject(let error) = admission else { throw Unexpected() }
            #expect(error.outcome == .notCommitted)
            #expect(!error.message.isEmpty)
        }
        let consistent = Request(
            requestID: 1, readConsistency: .stale, maximumStalenessMilliseconds: 5, body: statement)
        let envelope = try RequestEnvelope(ByteBuffer(bytes: consistent.protobufBytes()))
        #expect(machine.received(envelope, now: self.start).slot == .stateless(0))
    }
}

struct Unexpected: Error {}

extension RequestScheduler.Admission {
    var slot: RequestScheduler.Slot? { if case .run(_, let slot) = self { slot } else { nil } }
    var waits: Bool { if case .wait = self { true } else { false } }
    var isDetached: Bool { if case .detach = self { true } else { false } }
    var isViolation: Bool { if case .violation = self { true } else { false } }
    var refusal: UInt64? { if case .reject(let error) = self { error.code } else { nil } }
}
