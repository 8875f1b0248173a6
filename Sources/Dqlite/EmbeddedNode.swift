import DqliteClient
import DqliteEngine
import DqliteNode
import DqliteProtocol
import NIOCore
import Synchronization

/// Lets the client of a database use the node in its own process without a socket.
struct EmbeddedNode: LocalNode {
    let access: LocalAccess

    var appliedIndex: UInt64 { self.access.appliedIndex }

    func openSession(
        database: String, isStateless: Bool, needsLeader: Bool
    ) -> Result<any LocalSession, LocalFailure> {
        do throws(EngineError) {
            guard self.access.isLeader || !needsLeader else { throw EngineError.notLeader }
            let session = try self.access.openSession(database: database, isStateless: isStateless)
            return .success(EmbeddedSession(access: self.access, session: session))
        } catch {
            return .failure(LocalFailure(error.failure))
        }
    }

    func respond(to request: Request.Body, completion: @escaping @Sendable (Response.Body) -> Void) {
        let (kind, start) = (type(of: request.message).kind, NIODeadline.now())
        self.access.respond(to: request) { [access] response in
            access.finished(kind, since: start, failed: response.isFailure)
            completion(response)
        }
    }
}

/// Runs a client's requests in a session of the engine, and passes the responses to the client.
final class EmbeddedSession: LocalSession, ResponseSink {
    private struct State {
        var receiver: (any LocalReceiver)?
        var kind = RequestKind.querySQL
        var start = NIODeadline.now()
        var part = ByteBuffer()
        var maximumRowSize = 0
        /// The size of a row that is too large, or `nil`.
        var rejectedRow: Int?
    }

    private struct Body: RequestBytes {
        let buffer: ByteBuffer

        func withUnsafeBytes<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
            self.buffer.withUnsafeReadableBytes(body)
        }
    }

    private let access: LocalAccess
    private let session: any StorageSession
    private let state = Mutex(State())

    init(access: LocalAccess, session: any StorageSession) {
        self.access = access
        self.session = session
    }

    // MARK: From the client

    func opened() -> DatabaseResponse { self.access.opened(self.session) }

    func read(_ query: DqliteQuery, sizeLimit: Int) -> RowMemory? {
        let start = NIODeadline.now()
        let rows = self.session.run(EmbeddedRead(query: query, sizeLimit: sizeLimit), isCurrent: false)
        if rows != nil { self.access.finished(.querySQL, since: start, failed: false) }
        return rows
    }

    func run(_ request: LocalRequest, for receiver: any LocalReceiver) {
        self.state.withLock { state in
            state = State()
            state.receiver = receiver
            state.kind = request.kind
            state.maximumRowSize = request.maximumRowSize
        }
        let isStale = request.header.readConsistency == .stale
        guard isStale || self.access.isLeader else { return self.failure(.notLeader) }
        // The engine closes its sessions when the node stops or installs a snapshot. The client then opens a new one.
        guard !self.session.isOver else { return self.failure(.sessionClosed) }
        guard isStale else { return self.start(request) }
        let bound = Duration.milliseconds(Int64(clamping: request.header.maximumStalenessMilliseconds))
        self.access.confirmFreshness(within: bound) { result in
            switch result {
            case .success: self.start(request)
            case .failure(let error): self.failure(error)
            }
        }
    }

    private func start(_ request: LocalRequest) {
        let timeout = request.header.timeoutMilliseconds
        let context = RequestContext(
            request.header, timeout: timeout == 0 ? nil : .milliseconds(Int64(clamping: timeout)))
        // The engine checks that this node is still the leader after it has opened the read's snapshot (rule 28).
        self.session.run(request.kind, revision: 0, request: Body(buffer: request.body), context: context, sink: self)
    }

    func resume() { self.session.resume() }
    func interrupt() { self.session.interrupt() }
    func close(completion: @escaping @Sendable () -> Void) { self.session.close(completion: completion) }

    // MARK: From the engine

    private func end(with response: Response.Body) {
        self.takeReceiver(failed: response.isFailure)?.end(with: response)
    }

    /// Ends the current request, and returns the receiver of its response.
    private func takeReceiver(failed: Bool) -> (any LocalReceiver)? {
        let (receiver, kind, start) = self.state.withLock { state in
            state.part = ByteBuffer()
            return (state.receiver.take(), state.kind, state.start)
        }
        if receiver != nil { self.access.finished(kind, since: start, failed: failed) }
        return receiver
    }

    func result(_ response: ResultResponse) { self.end(with: .result(response)) }
    func statement(_ response: StatementResponse) { self.end(with: .statement(response)) }
    func empty() { self.end(with: .empty(EmptyResponse())) }

    func failure(_ error: EngineError) {
        if let size = self.state.withLock({ $0.rejectedRow }) {
            self.takeReceiver(failed: true)?.end(withRowOf: size)
        } else {
            self.end(with: .failure(error.failure))
        }
    }

    var partLimit: Int { self.state.withLock { $0.maximumRowSize } }

    func write(atLeast capacity: Int, _ body: (UnsafeMutableRawBufferPointer) -> Int) {
        self.state.withLock { _ = $0.part.writeWithUnsafeMutableBytes(minimumWritableBytes: capacity, body) }
    }

    func discardPart() { self.state.withLock { $0.part = ByteBuffer() } }

    func endPart(more: Bool) -> Bool {
        let (receiver, part) = self.state.withLock { state in
            defer { state.part = ByteBuffer() }
            return (state.receiver, state.part)
        }
        return (more ? receiver : self.takeReceiver(failed: false))?.add(part, isLast: !more) ?? true
    }

    func blocked(bytesNeeded: Int) {
        self.state.withLock { $0.rejectedRow = bytesNeeded }
        self.session.interrupt()
    }
}

/// A query that the engine runs on the calling thread.
private struct EmbeddedRead: ImmediateRead {
    let query: DqliteQuery
    let sizeLimit: Int

    func withSQL<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        var sql = self.query.sql
        return sql.withUTF8 { body(UnsafeRawBufferPointer($0)) }
    }

    func bindParameters(_ bind: (ValueView) -> Void) {
        for value in self.query.bindings.values {
            switch value {
            case .null: bind(.null)
            case .integer(let value): bind(.integer(value))
            case .real(let value): bind(.real(value))
            case .text(var text): text.withUTF8 { bind(.text(UnsafeRawBufferPointer($0))) }
            case .blob(let bytes): bytes.withUnsafeReadableBytes { bind(.blob($0)) }
            }
        }
    }

    static func columns(named names: [String]) -> AnyObject { DqliteColumns(names: names) }

    func copy(_ rows: UnsafeRawBufferPointer, columns: AnyObject) -> RowMemory {
        // The engine passes an object that `columns(named:)` has returned.
        RowMemory(columns: unsafeDowncast(columns, to: DqliteColumns.self), rows: rows)
    }
}

extension Response.Body {
    fileprivate var isFailure: Bool { if case .failure = self { true } else { false } }
}

extension EngineError {
    fileprivate static var notLeader: EngineError {
        EngineError(code: FailureCode.notLeader, message: "not leader", outcome: .notCommitted)
    }

    fileprivate static var sessionClosed: EngineError {
        EngineError(code: FailureCode.abort, message: "the node closed the session", outcome: .notCommitted)
    }

    fileprivate var failure: FailureResponse {
        FailureResponse(code: self.code, message: self.message, outcome: self.outcome)
    }
}
