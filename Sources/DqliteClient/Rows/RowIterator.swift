import DqliteFraming
import DqliteProtocol
import DqliteWire
import NIOCore
import Synchronization

/// Holds the iterator of a row sequence until the program takes it. If the program never takes it, the rows are
/// dropped.
final class RowSource: Sendable {
    private let iterator: Mutex<RowIterator?>

    init(_ iterator: sending RowIterator) { self.iterator = Mutex(iterator) }

    func onEnd(_ body: @escaping @Sendable ((any Error)?) -> Void) {
        self.iterator.withLock { iterator in
            let earlier = iterator?.onEnd
            iterator?.onEnd = { error in
                earlier?(error)
                body(error)
            }
        }
    }

    /// Calls `restart` only if the result can still fail.
    func allowRestart(_ restart: () -> QueryRestart?) {
        guard self.iterator.withLock({ $0?.hasAllRows }) == false else { return }
        let restart: QueryRestart? = restart()
        self.iterator.withLock { $0?.restart = restart }
    }

    /// Returns the iterator, or `nil` if it was taken before.
    func makeIterator() -> sending RowIterator? {
        let iterator = self.iterator.withLock { iterator -> sending RowIterator? in
            let taken = iterator
            iterator = nil
            return taken
        }
        iterator?.noteReader()
        return iterator
    }
}

/// The statement that returned the rows.
struct RowOrigin: Sendable {
    var sql: String
    /// Whether the statement only reads, or `nil` to determine it from the SQL.
    var isReadOnly: Bool?
    var transaction: TransactionState?
    /// The lease of the connection, which is released at the end of the result.
    var lease: MemberConnection.Lease?
    /// Whether the request has no session, and therefore no transaction.
    var isStateless = false
    var file: String
    var line: Int

    var query: DqliteQuery { DqliteQuery(unsafeSQL: self.sql, isReadOnly: self.isReadOnly) }
}

/// Reads the rows of a result. Only one task can use it at a time. Releasing it before the end drops the rest.
final class RowIterator {
    /// This is `nil` if the first part is the whole result.
    private let stream: ResponseStream?
    private var reader: RowReader
    private var parts: ArraySlice<ResultPart> = []
    private var current: ResultPart?
    /// The number of bytes that were read but not yet reported to the event loop.
    private var consumed = 0
    private let reportAbove: Int
    private var isAtEnd = false
    /// The statement that returned the rows.
    var origin: RowOrigin?
    /// The call that has returned the rows, if it can start again.
    var restart: QueryRestart?
    var wantsDigest = false
    /// The job that has sent the statement, if that may write.
    var job: RunningJob?
    /// The digest of the result, once its last part has begun, if the node has sent one.
    private(set) var digest: [UInt8]?
    /// Called once, with the error if the query fails.
    var onEnd: (@Sendable ((any Error)?) -> Void)?

    init(stream: ResponseStream?, encoding: WireEncoding, window: Int, wantsDeclaredTypes: Bool = false) {
        self.stream = stream
        self.reader = RowReader(encoding: encoding, wantsDeclaredTypes: wantsDeclaredTypes)
        // Report often enough that the node does not have to pause, but do not wake the event loop for each part.
        self.reportAbove = window / 4
    }

    deinit {
        self.onEnd?(nil)
        if !self.isAtEnd { self.stream?.cancel() }
    }

    var columns: DqliteColumns? { self.reader.columns }

    /// Whether the whole result has arrived.
    var hasAllRows: Bool { self.stream?.hasSucceeded ?? true }

    /// The node's report on a statement without columns. Use this directly after ``begin()``.
    var end: StatementEnd? {
        guard self.reader.encoding == .protobuf, self.columns?.count ?? 0 == 0 else { return nil }
        return try? self.current?.body.protobufMessage(RowsResponse.self).end
    }

    /// The outcome to report if an error occurs after the first rows have arrived.
    var outcome: DqliteError.Outcome {
        guard let origin = self.origin, !origin.query.onlyReads else { return .notCommitted }
        // With the protobuf encoding, nodes send the rows of a write only after committing it.
        return origin.isStateless && self.reader.encoding == .protobuf ? .committed : .unknown
    }

    /// Returns the same error, marked as an error of this statement's transaction, if any.
    func within(_ error: DqliteError) -> DqliteError { error.within(self.origin?.transaction) }

    /// Returns the next row without waiting, or `nil` if no further row has arrived.
    func nextHere() throws(DqliteError) -> DqliteRow? {
        while true {
            if self.current != nil {
                if let row = try self.checked({ reader throws(WireError) in try reader.next() }) { return row }
                self.consumed += self.current!.wireSize
                self.current = nil
                if self.consumed >= self.reportAbove { self.report() }
            }
            guard let part = self.parts.popFirst() else { return nil }
            try self.begin(part)
        }
    }

    /// Returns the next row, or `nil` at the end.
    func next() async throws(DqliteError) -> DqliteRow? {
        while !self.isAtEnd {
            if let row = try self.nextHere() { return row }
            try await self.receive()
        }
        return nil
    }

    /// Waits for the first part, which contains the names of the columns.
    func begin() async throws(DqliteError) {
        try await self.receive()
        guard let part = self.parts.popFirst() else { return }
        try self.begin(part)
    }

    func begin(_ part: ResultPart) throws(DqliteError) {
        self.current = part
        try self.checked { reader throws(WireError) in try reader.begin(part.body) }
        if self.wantsDigest { self.digest = try self.checked { _ throws(WireError) in try Self.digest(in: part.body) } }
        if let job, let response = try? part.body.protobufMessage(RowsResponse.self) {
            job.note(response, isCommitted: self.outcome == .committed)
        }
    }

    /// Finds the field `digest` of a RowsResponse without decoding its values.
    private static func digest(in part: ByteBuffer) throws(WireError) -> [UInt8]? {
        try part.withReadableMemory { bytes throws(WireError) -> [UInt8]? in
            var reader = ProtobufReader(bytes, message: RowsResponse.messageName)
            while let key = try reader.nextKey() {
                if key == 6 << 3 | 2 { return Array(try reader.bytes()) }
                try reader.skip(key)
            }
            return nil
        }
    }

    /// Records the current task as the reader.
    func noteReader() { self.stream?.reader.note() }

    private func receive() async throws(DqliteError) {
        if self.consumed > 0 { self.report() }
        do throws(DqliteError) {
            self.parts = try await self.stream?.next()[...] ?? []
        } catch {
            self.isAtEnd = true
            self.onEnd.take()?(error)
            guard let origin = self.origin else { throw error }
            self.origin?.lease = nil
            // A cancellation after the first part only drops rows.
            let own: DqliteError? = error.code == .cancelled ? nil : origin.transaction?.failed(error, origin.query)
            var failure: DqliteError = own ?? error
            // The connection knows only that the request may write, and not what the first rows have proven.
            if self.columns != nil, self.outcome != .unknown { failure = failure.with(outcome: self.outcome) }
            throw self.within(failure.at(file: origin.file, line: origin.line, sql: origin.sql))
        }
        if self.parts.isEmpty {
            self.isAtEnd = true
            self.onEnd.take()?(nil)
            self.origin?.lease = nil
        }
    }

    private func report() {
        self.stream?.consumed(self.consumed)
        self.consumed = 0
    }

    private func checked<Result>(
        _ body: (inout RowReader) throws(WireError) -> Result
    ) throws(DqliteError) -> Result {
        do throws(WireError) {
            return try body(&self.reader)
        } catch {
            self.isAtEnd = true
            let violation = DqliteError.protocolViolation("\(error)", underlying: error)
            self.stream?.violation(violation)
            self.onEnd.take()?(violation)
            throw self.within(violation)
        }
    }
}
