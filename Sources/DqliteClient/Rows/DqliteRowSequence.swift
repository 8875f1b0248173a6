import DqliteProtocol

// Swift 6.3 crashes when it inlines some of the asynchronous functions of this file into those of a program.
//
// Only those with an isolated parameter may be inlinable at all. If Swift 6.3.1 specializes another one for a program,
// it can drop the program's return to its actor before the call. The rest of the caller then runs outside that actor.

/// The rows of a result, streamed in order.
///
/// The node sends only as many rows as fit into the connection's window, and continues when the program has read them.
/// You can iterate over the sequence only once. If you leave the loop early, or the task is canceled, the client asks
/// the node to stop the query.
///
/// > Note: A session runs its next request only after the whole result has arrived. A transaction therefore receives
/// the unread rows when you run its next statement, and moves all but 8 MiB of them to a temporary file. On a
/// connection without a transaction, use another session, or ``collect()`` the rows first.
public struct DqliteRowSequence: AsyncSequence, Sendable {
    public typealias Element = DqliteRow
    public typealias Failure = DqliteError

    /// A finished write that has returned the rows.
    fileprivate struct Write {
        /// The open transaction of the write, or `nil` if it is committed.
        let transaction: TransactionState?
    }

    private enum Source {
        /// The rows arrive in parts.
        case stream(RowSource)
        /// All rows are in memory.
        case local(RowMemory)
        /// All rows have arrived.
        case collected([DqliteRow], Write?)
    }

    /// The columns of the result.
    public let columns: DqliteColumns
    private let source: Source
    /// The node's report on a statement without columns, such as COMMIT.
    private(set) var end: StatementEnd?

    init(_ rows: sending RowIterator) {
        self.columns = rows.columns ?? DqliteColumns(names: [])
        self.end = rows.end
        self.source = .stream(RowSource(rows))
    }

    init(_ result: RowMemory) {
        self.columns = result.columns
        self.source = .local(result)
    }

    init(columns: DqliteColumns, rows: [DqliteRow]) {
        self.columns = columns
        self.source = .collected(rows, nil)
    }

    /// Creates the result of a write. Without a transaction, the write is committed.
    init(columns: DqliteColumns, rows: [DqliteRow], writtenIn transaction: TransactionState?) {
        self.columns = columns
        self.source = .collected(rows, Write(transaction: transaction))
    }

    /// Calls `body` once, with the error if the query fails, when no further rows will arrive. Call this before the
    /// program has the rows.
    func onEnd(_ body: @escaping @Sendable ((any Error)?) -> Void) {
        if case .stream(let source) = self.source { source.onEnd(body) } else { body(nil) }
    }

    /// Lets the calls that return all rows at once start again. Call this before the program has the rows.
    func allowRestart(_ restart: () -> QueryRestart?) {
        if case .stream(let source) = self.source { source.allowRestart(restart) }
    }

    /// Receives all rows, and their digest if the request has asked for one and the node knows digests.
    func collectWithDigest() async throws(DqliteError) -> (rows: [DqliteRow], digest: [UInt8]?) {
        var (iterator, rows) = (self.makeAsyncIterator(), [DqliteRow]())
        while true {
            while let row = try iterator.nextHere() { rows.append(row) }
            switch try await iterator.nextToCollect() {
            case .row(let row): rows.append(row)
            case .restart: rows.removeAll()
            case .end: return (rows, iterator.stream?.digest)
            }
        }
    }

    /// The next event for a call that returns all rows at once.
    enum Step {
        case row(DqliteRow)
        /// The query has started again, so the rows so far are void.
        case restart
        case end
    }

    /// Iterates over the rows.
    public struct AsyncIterator: AsyncIteratorProtocol {
        /// The rows, or `nil` if all of them are in memory.
        fileprivate var stream: RowIterator?
        /// The rows if all of them are in memory.
        fileprivate var local: RowMemory.Iterator?
        fileprivate var collected: IndexingIterator<[DqliteRow]>?
        fileprivate var write: Write?

        /// Returns the next row, or `nil` at the end.
        ///
        /// - Throws: ``DqliteError`` if the query fails, the connection closes, or the task is canceled.
        @inline(never)
        public mutating func next() async throws(DqliteError) -> DqliteRow? {
            if let row = try self.nextHere() { return row }
            return try await self.nextReceived()
        }

        /// Returns the next row, or `nil` at the end.
        @inlinable @inline(never)
        public mutating func next(isolation actor: isolated (any Actor)?) async throws(DqliteError) -> DqliteRow? {
            if let row = try self.nextHere() { return row }
            return try await self.nextReceived()
        }

        /// Returns the next row if it has arrived.
        @usableFromInline
        mutating func nextHere() throws(DqliteError) -> DqliteRow? {
            if let stream = self.stream { return try stream.nextHere() }
            if self.local != nil { return self.local?.next() }
            if self.collected != nil { return self.collected?.next() }
            throw DqliteError(
                .rowsAlreadyRead, reason: "the rows of a result can be read only once; keep the array from collect()")
        }

        /// Waits for the next row. Returns `nil` at the end.
        @usableFromInline
        func nextReceived() async throws(DqliteError) -> DqliteRow? { try await self.stream?.next() }

        /// Waits for the next row of a call that has shown no row to the program.
        @inline(never)
        mutating func nextToCollect() async throws(DqliteError) -> Step {
            guard let stream = self.stream, let restart = stream.restart else {
                guard let row = try await self.nextReceived() else { return .end }
                return .row(row)
            }
            // The metrics must not count an error that the program never sees.
            let onEnd = stream.onEnd.take()
            var failure: DqliteError
            do throws(DqliteError) {
                guard let row = try await stream.next() else {
                    onEnd?(nil)
                    return .end
                }
                stream.onEnd = onEnd
                return .row(row)
            } catch {
                failure = error
            }
            do throws(DqliteError) {
                let rows: DqliteRowSequence = try await restart.rows(after: failure)
                if let onEnd { rows.onEnd(onEnd) }
                self = rows.makeAsyncIterator()
                return .restart
            } catch {
                failure = error
            }
            onEnd?(failure)
            throw failure
        }

        /// The outcome to report if an error occurs after the first rows have arrived.
        var outcome: DqliteError.Outcome {
            if let write { return write.transaction == nil ? .committed : .unknown }
            return self.stream?.outcome ?? .notCommitted
        }

        /// Returns the same error, marked as an error of the statement's transaction, if any.
        func within(_ error: DqliteError) -> DqliteError {
            self.stream?.within(error) ?? error.within(self.write?.transaction)
        }

        /// Decodes a row, and converts the error.
        @inlinable
        func decoded<Element>(
            _ row: DqliteRow, _ decode: (DqliteRow) throws(DqliteDecodingError) -> Element
        ) throws(DqliteError) -> Element {
            do throws(DqliteDecodingError) { return try decode(row) } catch { throw self.converted(error) }
        }

        @usableFromInline
        func converted(_ error: DqliteDecodingError) -> DqliteError {
            self.within(
                DqliteError(
                    .decoding, outcome: self.outcome, message: error.description, underlyingError: error,
                    file: error.file, line: error.line))
        }
    }

    /// Returns the iterator. A second one throws ``DqliteError/Code-swift.struct/rowsAlreadyRead``.
    public func makeAsyncIterator() -> AsyncIterator {
        switch self.source {
        case .stream(let source): AsyncIterator(stream: source.makeIterator())
        case .local(let rows): AsyncIterator(local: rows.makeIterator())
        case .collected(let rows, let write): AsyncIterator(collected: rows.makeIterator(), write: write)
        }
    }

    /// Returns all rows as an array.
    ///
    /// If the node fails meanwhile, a client runs the query again, provided that it only reads and belongs to no
    /// transaction. A loop over the rows fails instead, with an error for which ``DqliteError/canBeRetried`` is `true`.
    public func collect() async throws(DqliteError) -> [DqliteRow] {
        if case .collected(let rows, _) = self.source { return rows }
        return try await self.collectWithDigest().rows
    }

    /// Decodes each row as a tuple.
    ///
    /// ```swift
    /// let rows = try await connection.query("SELECT id, name FROM authors")
    /// for try await (id, name) in rows.decode((Int64, String).self) { print(id, name) }
    /// ```
    @inlinable
    public func decode<each Value: DqliteDecodable>(
        _ type: (repeat each Value).Type, file: String = #fileID, line: Int = #line
    ) -> DqliteDecodedRowSequence<(repeat each Value)> {
        DqliteDecodedRowSequence(rows: self) { row throws(DqliteDecodingError) in
            try row.decode((repeat each Value).self, file: file, line: line)
        }
    }

    /// Decodes the first column of each row.
    ///
    /// ```swift
    /// let names = try await connection.query("SELECT name FROM authors").decode(String.self).collect()
    /// ```
    @inlinable
    public func decode<Value: DqliteDecodable>(
        _ type: Value.Type, file: String = #fileID, line: Int = #line
    ) -> DqliteDecodedRowSequence<Value> {
        DqliteDecodedRowSequence(rows: self) { row throws(DqliteDecodingError) in
            try row.decode(type, file: file, line: line)
        }
    }
}

@available(*, unavailable)
extension DqliteRowSequence.AsyncIterator: Sendable {}

/// The decoded rows of a result, streamed in order.
public struct DqliteDecodedRowSequence<Element>: AsyncSequence, Sendable {
    public typealias Failure = DqliteError

    @usableFromInline let rows: DqliteRowSequence
    @usableFromInline let decode: @Sendable (DqliteRow) throws(DqliteDecodingError) -> Element

    @inlinable
    init(
        rows: DqliteRowSequence, decode: @escaping @Sendable (DqliteRow) throws(DqliteDecodingError) -> Element
    ) {
        self.rows = rows
        self.decode = decode
    }

    /// Iterates over the decoded rows.
    public struct AsyncIterator: AsyncIteratorProtocol {
        @usableFromInline var rows: DqliteRowSequence.AsyncIterator
        @usableFromInline let decode: @Sendable (DqliteRow) throws(DqliteDecodingError) -> Element

        @inlinable
        init(
            rows: DqliteRowSequence.AsyncIterator,
            decode: @escaping @Sendable (DqliteRow) throws(DqliteDecodingError) -> Element
        ) {
            self.rows = rows
            self.decode = decode
        }

        /// Returns the next value, or `nil` at the end.
        ///
        /// - Throws: ``DqliteError``, with the code ``DqliteError/Code-swift.struct/decoding`` if the type cannot
        ///   represent the row.
        @inline(never)
        public mutating func next() async throws(DqliteError) -> Element? {
            // Call no asynchronous function for a row that has already arrived.
            if let row = try self.rows.nextHere() { return try self.rows.decoded(row, self.decode) }
            guard let row = try await self.rows.nextReceived() else { return nil }
            return try self.rows.decoded(row, self.decode)
        }

        /// Returns the next value, or `nil` at the end.
        @inlinable @inline(never)
        public mutating func next(isolation actor: isolated (any Actor)?) async throws(DqliteError) -> Element? {
            // Call no asynchronous function for a row that has already arrived.
            if let row = try self.rows.nextHere() { return try self.rows.decoded(row, self.decode) }
            guard let row = try await self.rows.nextReceived() else { return nil }
            return try self.rows.decoded(row, self.decode)
        }
    }

    /// Returns the iterator. A second one throws ``DqliteError/Code-swift.struct/rowsAlreadyRead``.
    @inlinable
    public func makeAsyncIterator() -> AsyncIterator {
        AsyncIterator(rows: self.rows.makeAsyncIterator(), decode: self.decode)
    }

    /// Returns all values as an array. Like ``DqliteRowSequence/collect()``, this survives a failover.
    @inline(never)
    public func collect() async throws(DqliteError) -> [Element] {
        var rows: DqliteRowSequence.AsyncIterator = self.rows.makeAsyncIterator()
        var values: [Element] = []
        while true {
            while let row = try rows.nextHere() { values.append(try rows.decoded(row, self.decode)) }
            switch try await rows.nextToCollect() {
            case .row(let row): values.append(try rows.decoded(row, self.decode))
            case .restart: values.removeAll()
            case .end: return values
            }
        }
    }
}

@available(*, unavailable)
extension DqliteDecodedRowSequence.AsyncIterator: Sendable {}
