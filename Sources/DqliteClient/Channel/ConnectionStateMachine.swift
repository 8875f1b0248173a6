package import DqliteProtocol
import DqliteSQL
package import NIOCore

package struct OutgoingRequest: Sendable {
    /// A statement with which the client itself ends a transaction.
    enum Ending: String {
        case commit = "COMMIT"
        case rollback = "ROLLBACK"
    }

    /// The content of a frame. It is a class, so that requests without one stay small.
    final class Envelope: Sendable {
        let content: Request

        init(_ content: Request) { self.content = content }
    }

    /// The request's ID on this connection. Only the protobuf encoding sends it.
    package var id: UInt64
    /// The complete frame, or only the body if there is a ``header``.
    package var bytes: ByteBuffer
    /// The envelope of a request to a node in the same process.
    package var header: RequestHeader?
    /// The kind of the expected response. Rows can arrive in several parts.
    var responseKind: ResponseKind
    /// Whether an Interrupt request can stop this request. This is `true` only for requests that run SQL.
    var canBeInterrupted: Bool
    /// Whether the request may change the database.
    package var mayWrite: Bool
    /// The deadline for the response, or for its first part.
    package var deadline: NIODeadline?
    /// Whether the node applies the deadline to all parts.
    var limitsAllParts = false
    /// The ID of the session in which the request waits for earlier requests, or zero if it does not wait for any.
    package var sessionID: UInt64 = 0
    /// The ID of the session that the request closes, or zero.
    package var closedSession: UInt64 = 0
    /// Whether the request closes a session or a statement. A full queue accepts it, because nobody repeats it.
    package var isCleanup = false
    /// The SQL, or `nil` if it cannot contain several statements.
    var sql: String?
    /// How the request ends its transaction. A statement of a closure has none, whatever its text.
    var ending: Ending?
    /// What ``bytes`` encodes, while a ``TurnTransaction`` has the request.
    var envelope: Envelope?
    /// Whether the sender may run the statement on its own thread (rule 96).
    package var mayBlock = false
    /// Whether it has done so, and the statement continues as this request.
    package var hasBegun = false
    /// An identifier of the task that sends the request.
    var task: Int?
    /// The task that reads the rows.
    var reader: ReaderTask?
    /// Called with a response that arrives after the request was canceled.
    var onLate: (@Sendable (ReceivedResponse) -> Void)?

    /// Whether some statements of the request may keep their effects even if the request fails.
    var mayCommitPartially: Bool { self.sql.map(SQLText.hasSeveralStatements) ?? false }

    var isResult: Bool { self.responseKind == .rows }

    /// Returns `true` if the request would wait forever for the rows of `result`, which only its own task can read.
    package func waitsForItself(behind result: OutgoingRequest) -> Bool {
        self.sessionID != 0 && self.sessionID == result.sessionID && result.reader?.isTask(self.task) == true
    }
}

/// A response to a request. Only a response from a node in the same process is already decoded.
struct ReceivedResponse: Hashable, Sendable {
    var encoding: WireEncoding
    var revision: UInt8
    var body: ByteBuffer
    /// The decoded response of a node in the same process, or `nil` if `body` contains the response.
    var decoded: Response.Body?
}

/// One of the messages that make up a result or a dump.
package struct ResultPart: Hashable, Sendable {
    /// The body of the message.
    var body: ByteBuffer
    /// The size of the frame in bytes.
    var wireSize: Int

    package init(body: ByteBuffer, wireSize: Int) {
        self.body = body
        self.wireSize = wireSize
    }
}

/// An action that the connection must perform.
enum ConnectionAction {
    /// Send the frame of a request.
    case send(UInt64, ByteBuffer)
    /// Send a message of the connection itself, such as an interrupt or a grant.
    case control(ByteBuffer)
    /// Finish the request with its response.
    case response(UInt64, ReceivedResponse)
    /// Pass the response of a canceled request to its `onLate` closure.
    case late(ReceivedResponse, @Sendable (ReceivedResponse) -> Void)
    /// Deliver a part of the request's result. The last part finishes the request.
    case part(UInt64, ResultPart, isLast: Bool)
    /// Finish the request with an error.
    case fail(UInt64, DqliteError)
    /// Close the connection. All requests have already failed.
    case close
}

/// Decides what a connection does, without performing I/O. There is one state machine for each encoding.
///
/// Each event appends its actions in order. The caller provides the current time.
protocol ConnectionStateMachine {
    /// The word that starts the connection and selects the encoding.
    var preface: UInt64 { get }
    /// Whether to read more bytes. If not, TCP's flow control slows down the node.
    var wantsToRead: Bool { get }
    /// When to call ``deadlinePassed(now:actions:)`` next, or `nil` if there is no deadline.
    var nextDeadline: NIODeadline? { get }
    /// The highest `applied_index` in a response.
    var appliedIndex: UInt64 { get }
    /// The highest `commit_index` that was received, or zero.
    var commitIndex: UInt64 { get }

    /// Handles a new request.
    mutating func submit(_ request: OutgoingRequest, actions: inout [ConnectionAction])
    /// Removes a request that was canceled before it was sent. No further action mentions the request.
    mutating func notSent(_ id: UInt64, actions: inout [ConnectionAction])
    /// Cancels a request. Its task has already resumed, so no further action reports a response or an error.
    mutating func cancel(_ id: UInt64, now: NIODeadline, actions: inout [ConnectionAction])
    /// Records that the program has read some bytes of a result.
    mutating func consumed(_ id: UInt64, bytes: Int, actions: inout [ConnectionAction])
    /// Ends the unread result of a session that closes, and the requests behind it.
    mutating func abandon(session: UInt64, now: NIODeadline, actions: inout [ConnectionAction])
    /// Shows the node that the client is alive.
    mutating func heartbeat(actions: inout [ConnectionAction])
    /// Consumes all complete frames from the front of `buffer`.
    mutating func received(_ buffer: inout ByteBuffer, now: NIODeadline, actions: inout [ConnectionAction])
    /// Fails requests whose deadline has passed.
    mutating func deadlinePassed(now: NIODeadline, actions: inout [ConnectionAction])
    /// Fails all requests with the given error, and closes the connection if it is still open.
    mutating func closed(_ error: DqliteError, actions: inout [ConnectionAction])
}

/// Only the protobuf encoding has these features.
extension ConnectionStateMachine {
    var appliedIndex: UInt64 { 0 }
    var commitIndex: UInt64 { 0 }
    mutating func abandon(session _: UInt64, now _: NIODeadline, actions _: inout [ConnectionAction]) {}
    mutating func heartbeat(actions _: inout [ConnectionAction]) {}
}

package struct ConnectionLimits: Sendable {
    /// How long the client waits after a write's deadline for the node to say whether the write was committed.
    package static let outcomeTimeout = TimeAmount.seconds(1)
    /// The longest time for which a timer is set that several calls share. An earlier timer replaces it without
    /// canceling it, so distant ones would pile up.
    package static let longestTimer = TimeAmount.seconds(60)

    package var resultWindow: Int
    package var maximumRowSize: Int
    var maximumFrameSize: Int
    package var maximumQueuedRequests: Int
    var interruptTimeout: TimeAmount

    init(_ configuration: DqliteConnectionConfiguration) {
        self.resultWindow = configuration.resultWindow
        self.maximumRowSize = configuration.maximumRowSize
        self.maximumFrameSize = configuration.maximumFrameSize
        self.maximumQueuedRequests = configuration.maximumQueuedRequests
        self.interruptTimeout = TimeAmount(clamping: configuration.interruptTimeout)
    }
}

extension DqliteError {
    static func protocolViolation(_ message: String, underlying: (any Error)? = nil) -> DqliteError {
        DqliteError(.protocolViolation, reason: message, underlyingError: underlying)
    }

    package static func tooManyRequests(_ limit: Int) -> DqliteError {
        DqliteError(.tooManyRequests, reason: "\(limit) requests are already waiting on this connection")
    }

    /// The error of a query with a row that is larger than the client accepts.
    package static func rowTooLarge(_ size: UInt64, limit: Int, mayWrite: Bool) -> DqliteError {
        DqliteError(
            .rowTooLarge, outcome: mayWrite ? .unknown : .notCommitted,
            reason: "a row needs \(size) bytes, but the limit is \(limit)")
    }

    package static var sessionIsClosed: DqliteError { DqliteError(.connectionClosed, reason: "the session is closed") }

    package static var resultNotRead: DqliteError {
        DqliteError(
            .resultNotRead,
            reason:
                "the request would wait forever, because the same task is still reading a result on this connection; "
                + "collect() the rows first, or use openSession()")
    }

    package static func deadlineExceeded(
        wasSent: Bool, mayWrite: Bool, behindResult: Bool = false
    ) -> DqliteError {
        DqliteError(
            .deadlineExceeded, outcome: wasSent && mayWrite ? .unknown : .notCommitted,
            reason: behindResult
                ? "the request waited for an earlier result on this connection that was not read completely; collect() "
                    + "the rows first, or use openSession()"
                : (wasSent ? "the node did not respond in time" : "the request was not sent in time") + Self.callLimit)
    }

    /// Ends the reason of each error that a call gets at its deadline.
    static var callLimit: String { "; the limit is the call's timeout, by default callTimeout" }
}
