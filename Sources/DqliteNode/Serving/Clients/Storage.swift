package import DqliteEngine
package import DqliteProtocol
package import DqliteRaft
import NIOCore

/// The part of the engine that client connections use. Tests replace it.
protocol Storage: Sendable {
    func openSession(
        database: String, encoding: WireEncoding, isStateless: Bool, connection: ObjectIdentifier?
    ) throws(EngineError) -> any StorageSession
    /// Copies a database for a dump.
    func copy(database: String, completion: @escaping @Sendable (Result<any DumpSource, EngineError>) -> Void)
    func delete(database: String, completion: @escaping @Sendable (Result<Void, EngineError>) -> Void)
    func databaseNames() throws(EngineError) -> [String]
    func hasDatabase(_ name: String) throws(EngineError) -> Bool
    /// See ``Engine/unappliedCommit(of:)``.
    func unappliedCommit(of database: String) -> LogIndex?
    func beginWriteSession() -> UInt64?
    /// Whether a batch can reach a limit that its statements would not reach one by one in the same transaction.
    var limitsBatchesSooner: Bool { get }
    func sessionReports(withStatements: Bool) -> [SessionReport]
    func costs(_ request: ListCostsRequest) throws(EngineError) -> ListCostsResponse
    /// See ``Engine/endSession(_:completion:)``.
    func endSession(_ number: UInt64, completion: @escaping @Sendable () -> Void) -> SessionReport?
}

extension Storage {
    /// A storage without a cluster applies each commit at once.
    func unappliedCommit(of _: String) -> LogIndex? { nil }
}

/// A session of the engine. See ``EngineSession``.
package protocol StorageSession: AnyObject, Sendable {
    func run(
        _ kind: RequestKind, revision: UInt8, request: any RequestBytes, context: RequestContext, sink: any ResponseSink
    )
    func read<Read: ImmediateRead>(_ read: Read, isCurrent: Bool) -> AnyObject? where Read.Rows == AnyObject
    func run(
        _ kind: RequestKind, revision: UInt8, request: UnsafeRawBufferPointer, sizeLimit: Int, isCurrent: Bool,
        onSnapshot: Bool, write: (Int, (UnsafeMutableRawBufferPointer) -> Int) -> Void
    ) -> Bool
    var hasOpenSnapshot: Bool { get }
    func openSnapshot() -> Bool
    func readSnapshot<Read: ImmediateRead>(_ read: Read) -> AnyObject? where Read.Rows == AnyObject
    func closeUnused()
    var unappliedCommit: LogIndex? { get }
    var termToConfirm: Term? { get }
    func confirmRead(in term: Term, completion: @escaping @Sendable (EngineError?) -> Void)
    /// Whether the session accepts no more requests, because its engine was closed.
    var isOver: Bool { get }
    /// See ``EngineSession/damage``.
    var damage: EngineError? { get }
    var isEnded: Bool { get }
    var wantsWriteLock: Bool { get }
    func identify(as client: SessionClient)
    func claim() -> Bool
    func endClaim()
    func resume()
    func interrupt()
    func close(completion: @escaping @Sendable () -> Void)
}

extension EngineSession: StorageSession {}

extension StorageSession {
    package var damage: EngineError? { nil }
    package var isEnded: Bool { false }
    package func identify(as _: SessionClient) {}

    /// Requests can do all of this too.
    package var hasOpenSnapshot: Bool { false }
    package func openSnapshot() -> Bool { false }
    package func readSnapshot<Read: ImmediateRead>(_: Read) -> AnyObject? where Read.Rows == AnyObject { nil }
    package func closeUnused() { self.close {} }

    /// A storage without a cluster needs no rounds of heartbeats.
    package var unappliedCommit: LogIndex? { nil }
    package var termToConfirm: Term? { nil }
    package func confirmRead(in _: Term, completion: @escaping @Sendable (EngineError?) -> Void) { completion(nil) }

    /// A storage that never closes idle sessions needs no claims.
    package func claim() -> Bool { true }
    package func endClaim() {}

    /// Runs Query or QuerySQL on the event loop if it is certain to be short, and replaces the contents of `response`
    /// with the whole response.
    ///
    /// - Parameters:
    ///   - window: The maximum size of the response, in bytes.
    ///   - isCurrent: See ``EngineSession/run(_:isCurrent:)``.
    /// - Returns: `false` if the request has to run in another way.
    func run(
        _ kind: RequestKind, _ request: ByteBuffer, _ framing: ResponseFraming, window: UInt64 = .max,
        isCurrent: Bool = false, onSnapshot: Bool = false, response: inout ByteBuffer
    ) -> Bool {
        guard kind == .query || kind == .querySQL else { return false }
        response.clear(minimumCapacity: 512)
        response.writeRepeatingByte(0, count: framing.headroom)
        let sizeLimit = framing.largestBody(in: min(Int(clamping: window), ClientSession.largestShortResult))
        let revision = if case .dqlite(let revision) = framing { revision } else { 0 as UInt8 }
        let isComplete = request.withUnsafeReadableBytes { bytes in
            self.run(
                kind, revision: revision, request: bytes, sizeLimit: sizeLimit, isCurrent: isCurrent,
                onSnapshot: onSnapshot
            ) {
                response.writeWithUnsafeMutableBytes(minimumWritableBytes: $0, $1)
            }
        }
        if isComplete { framing.writeHeader(to: &response) }
        return isComplete
    }
}

/// A storage that passes calls to the node's current engine.
struct EngineStorage: Storage {
    let slot: EngineSlot

    func openSession(
        database: String, encoding: WireEncoding, isStateless: Bool, connection: ObjectIdentifier?
    ) throws(EngineError) -> any StorageSession {
        guard let engine = self.slot.engine else { throw .isReceiving }
        return try engine.openSession(
            database: database, encoding: encoding, isStateless: isStateless, connection: connection)
    }

    func copy(database: String, completion: @escaping @Sendable (Result<any DumpSource, EngineError>) -> Void) {
        guard let engine = self.slot.engine else { return completion(.failure(.isReceiving)) }
        engine.copy(database: database) { result in completion(result.map { $0 }) }
    }

    func delete(database: String, completion: @escaping @Sendable (Result<Void, EngineError>) -> Void) {
        guard let engine = self.slot.engine else { return completion(.failure(.isReceiving)) }
        engine.deleteDatabase(database, completion: completion)
    }

    func databaseNames() throws(EngineError) -> [String] {
        guard let engine = self.slot.engine else { throw .isReceiving }
        return try engine.databaseNames()
    }

    func hasDatabase(_ name: String) throws(EngineError) -> Bool {
        guard let engine = self.slot.engine else { throw .isReceiving }
        return try engine.hasDatabase(name)
    }

    func unappliedCommit(of database: String) -> LogIndex? { self.slot.engine?.unappliedCommit(of: database) }

    func beginWriteSession() -> UInt64? { self.slot.engine?.beginWriteSession() }

    var limitsBatchesSooner: Bool { self.slot.engine?.limitsBatchesSooner ?? true }

    func sessionReports(withStatements: Bool) -> [SessionReport] {
        self.slot.engine?.sessionReports(withStatements: withStatements) ?? []
    }

    func costs(_ request: ListCostsRequest) throws(EngineError) -> ListCostsResponse {
        guard let engine = self.slot.engine else { throw .isReceiving }
        return engine.costs(request)
    }

    func endSession(_ number: UInt64, completion: @escaping @Sendable () -> Void) -> SessionReport? {
        self.slot.engine?.endSession(number, completion: completion)
    }
}

/// The body of a request for the engine.
struct RequestBody: RequestBytes {
    /// A slice of the received bytes. Appending to the original buffer does not change the slice, because `ByteBuffer`
    /// copies its bytes on write.
    let buffer: ByteBuffer

    func withUnsafeBytes<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        self.buffer.withUnsafeReadableBytes(body)
    }
}
