internal import CDqliteSQLite
package import DqliteProtocol
internal import DqliteRaft
internal import Synchronization

/// A query of a caller in the same process that runs on the calling thread. See ``EngineSession/run(_:isCurrent:)``.
package protocol ImmediateRead {
    /// The result of the query.
    associatedtype Rows

    /// The maximum size of the result in bytes. Results above 64 KiB are not possible.
    var sizeLimit: Int { get }
    /// Calls `body` with the whole SQL.
    func withSQL<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result
    /// Passes the value of each parameter to `bind`, in order. SQLite copies the values.
    func bindParameters(_ bind: (ValueView) -> Void)
    /// Returns an object that describes the columns of a result. The engine keeps it with the compiled statement.
    func columns(named names: [String]) -> AnyObject
    /// Returns a copy of the rows, which a `CellRowsWriter` has written.
    func copy(_ rows: UnsafeRawBufferPointer, columns: AnyObject) -> Rows
}

extension EngineSession {
    /// Runs a query on the calling thread if it is certain to be short. This needs no other thread, no file lock, and
    /// almost no memory.
    ///
    /// It is possible if an idle read connection has already compiled the SQL, the statement only reads, its pages are
    /// in memory, and the lease proves it. In all other cases, and after every error, run the query with
    /// ``run(_:revision:request:timeout:requiresTransaction:isCurrent:sink:)``. The query is independent of the
    /// session's other requests, so several threads can call this at the same time.
    ///
    /// - Parameters:
    ///   - read: The query.
    ///   - isCurrent: Whether this node's data is known to be recent enough, so that the node needs no lease.
    /// - Returns: The result, or `nil` if the query has to run in another way.
    package func run<Read: ImmediateRead>(_ read: Read, isCurrent: Bool) -> Read.Rows? {
        self.runInline(read, isCurrent: isCurrent)
    }

    /// Does the same for a known type of result, which saves several lookups of generic types in each call.
    package func read<Read: ImmediateRead>(_ read: Read, isCurrent: Bool) -> AnyObject? where Read.Rows == AnyObject {
        self.runInline(read, isCurrent: isCurrent)
    }

    @inline(__always)
    private func runInline<Read: ImmediateRead>(_ read: Read, isCurrent: Bool) -> Read.Rows? {
        if self.lacksDatabase { return nil }
        return self.database.withIdleReader(isCurrent: isCurrent) { self.run(read, on: $0) }
    }

    @inline(__always)
    private func run<Read: ImmediateRead>(_ read: Read, on reader: Reader) -> Read.Rows? {
        let statement: Statement? = read.withSQL { reader.statements.statement(for: $0) }
        return self.database.runBriefly(statement, on: reader, noting: self.lastRead) { statement in
            let memory = reader.rowMemory
            var rows = CellRowsWriter(memory.baseAddress!, capacity: min(memory.count, read.sizeLimit))
            guard statement.bind(read), statement.hasOnlyAllowedDates, statement.readRows(into: &rows) else {
                return nil
            }
            return read.copy(
                UnsafeRawBufferPointer(start: memory.baseAddress, count: rows.count),
                columns: statement.columns { read.columns(named: $0) })
        }
    }

    // MARK: Held snapshots

    /// Whether the session holds a snapshot, whose further reads need no check of the node's data.
    package var hasOpenSnapshot: Bool { self.holdsSnapshot }

    /// Opens the snapshot of a session that has had no request, on the calling thread. The caller knows that this
    /// node's data is recent enough.
    ///
    /// - Returns: `false` if a request has to open it, for example because no read connection is idle.
    package func openSnapshot() -> Bool {
        guard !self.lacksDatabase, let reader = self.database.takeReader() else { return false }
        let snapshot: HeldSnapshot = self.runner.snapshot
        // A follower must refuse a closure that may need an unchecked index (rule 67).
        let isOpen: Bool =
            reader.connection.indexes?.areChecked == true
            && (try? snapshot.open(on: reader, recordsPages: false)) != nil
        if !snapshot.takeBack(reader) { self.database.returnReader(reader) }
        guard self.isOver else { return isOpen }
        // Another thread may have closed the session before the snapshot was open.
        snapshot.close()
        return false
    }

    /// Runs a query of the held snapshot on the calling thread, under the conditions of ``run(_:isCurrent:)``.
    package func readSnapshot<Read: ImmediateRead>(_ read: Read) -> AnyObject? where Read.Rows == AnyObject {
        self.lacksDatabase ? nil : self.runner.snapshot.ifIdle { self.run(read, on: $0) }
    }

    /// Closes a session that has had no request on the calling thread.
    package func closeUnused() {
        guard case .schedule = self.state.withLock({ $0.machine.close() }) else { return }
        self.runSlice(for: .ending, at: .caller)
    }

    // MARK: Requests

    /// Runs Query or QuerySQL on the calling thread under the same conditions, and writes the body of the whole Rows
    /// response. An open transaction also prevents this.
    ///
    /// - Parameters:
    ///   - request: The body of the request, in the session's encoding.
    ///   - sizeLimit: The maximum size of the response's body, in bytes.
    ///   - isCurrent: Whether this node's data is known to be recent enough, so that the node needs no lease.
    ///   - onSnapshot: Whether to read the snapshot that the session holds.
    ///   - write: Appends to the response. It is called with a capacity, and with a function that receives at least as
    ///     much memory and returns how many bytes it wrote.
    /// - Returns: `false` if the request has to run in another way. In that case, discard what was written.
    package func run(
        _ kind: RequestKind, revision: UInt8, request: UnsafeRawBufferPointer, sizeLimit: Int, isCurrent: Bool,
        onSnapshot: Bool = false, write: (Int, (UnsafeMutableRawBufferPointer) -> Int) -> Void
    ) -> Bool {
        guard self.database.parts.configuration.callerMayRunSQL(), !self.lacksDatabase,
            let script = try? Script(kind, request, self.encoding, revision: revision)
        else { return false }
        let number = script.sql == nil ? script.statementID : nil
        guard case .possible(let prepared) = self.immediateReads(preparedStatement: number) else { return false }
        func read(on reader: Reader) -> Bool? {
            switch self.encoding {
            case .dqlite: self.run(script, prepared, on: reader, in: DqliteRowsEncoder.self, sizeLimit, write)
            case .protobuf: self.run(script, prepared, on: reader, in: ProtobufRowsEncoder.self, sizeLimit, write)
            }
        }
        if onSnapshot { return self.runner.snapshot.ifIdle(read) ?? false }
        return self.database.withIdleReader(isCurrent: isCurrent, read) ?? false
    }

    private func run<Encoder: RowsEncoder>(
        _ script: Script, _ prepared: StatementRegistry.Prepared?, on reader: Reader, in _: Encoder.Type,
        _ sizeLimit: Int, _ write: (Int, (UnsafeMutableRawBufferPointer) -> Int) -> Void
    ) -> Bool? {
        let statement: Statement? =
            if let sql = script.sql {
                reader.statements.statement(for: sql)
            } else {
                prepared?.sql.withUnsafeBytes { reader.prepared.statement(for: $0) }
            }
        return self.database.runBriefly(statement, on: reader, noting: self.lastRead) { statement in
            var parameters = script.parameters
            guard script.parameterCount == statement.parameterCount,
                (try? statement.bind(&parameters, available: script.parameterCount)) != nil,
                statement.hasOnlyAllowedDates || self.encoding == .dqlite,
                statement.readRows(in: Encoder.self, sizeLimit: sizeLimit, write: write)
            else { return nil }
            return true
        }
    }
}

extension Database {
    /// The stop flag of connections that run immediate reads, which are too short to be stopped.
    private static let neverStops = StopFlag()

    /// Calls `read` with an idle read connection, and returns its result if that is known to be current.
    @inline(__always)
    fileprivate func withIdleReader<Result>(isCurrent: Bool, _ read: (Reader) -> Result?) -> Result? {
        guard isCurrent || (!self.needsRounds && self.unappliedCommit == nil), let reader = self.takeReader() else {
            return nil
        }
        defer { self.returnReader(reader) }
        let term = self.newestTerm
        // The lease counts only after the snapshot was opened (rule 28).
        guard let result = read(reader), isCurrent || self.leaseIsProof(in: term) else { return nil }
        return result
    }

    /// Runs a statement on the calling thread if it is certain to be short.
    ///
    /// - Parameters:
    ///   - statement: The statement, or `nil` if it is not compiled on this connection.
    ///   - run: Binds the parameters and reads the rows, or returns `nil` if this fails.
    @inline(__always)
    fileprivate func runBriefly<Result>(
        _ statement: Statement?, on reader: Reader, noting lastRead: LastRead, run: (Statement) -> Result?
    ) -> Result? {
        let connection = reader.connection
        guard connection.definitions?.isOutdated != true, let indexes = connection.indexes, indexes.areChecked,
            let statement, statement.traits.isEmpty, statement.isBrief, statement.hasSmallResult()
        else { return nil }
        connection.progress.stopFlag = Self.neverStops
        connection.beginMemory(patternCount: statement.patternCount)
        connection.isBrief = true
        connection.progress.begin(isBrief: true)
        func runAndReset() -> Result? {
            defer { statement.reset() }
            return connection.charged { run(statement) }
        }
        func read() -> Result? {
            statement.patternCount == 0 ? runAndReset() : reader.withPatterns(of: statement, runAndReset)
        }
        let result: Result? = connection.isInAutocommit ? read() : reader.keepingSnapshot(read)
        let scannedRows = statement.takeScannedRows()
        // The snapshot was opened before this point (rule 67).
        guard let result, indexes.areChecked else {
            if connection.progress.wasCutShort { statement.isLong = true }
            _ = connection.takeWait()
            return nil
        }
        statement.isLong = connection.progress.end()
        let end = connection.progress.now
        var costs = StatementCosts(nanoseconds: end - connection.progress.briefStart)
        costs.scannedRows = scannedRows
        self.charge(costs, forImmediateRead: statement, at: end, noting: lastRead)
        return result
    }
}

extension Statement {
    /// Returns `false` if the number of values is wrong, or if SQLite rejects a value.
    fileprivate func bind(_ read: some ImmediateRead) -> Bool {
        var (count, isBound) = (0, true)
        read.bindParameters { value in
            count += 1
            isBound = isBound && count <= self.parameterCount && self.bind(copyOf: value, at: count)
        }
        return isBound && count == self.parameterCount
    }

    /// Reads the whole result. Returns `false` if the statement fails or its result is too large.
    fileprivate func readRows(into rows: inout CellRowsWriter) -> Bool {
        var result = self.step()
        guard self.refreshColumns(withTypes: false) else { return false }
        while result == SQLITE_ROW {
            guard self.writeRow(to: &rows) else {
                self.hadLargeResult()
                return false
            }
            result = self.step()
        }
        return result == SQLITE_DONE
    }

    /// Returns `false` if the current row is too large, or if SQLite runs out of memory.
    private func writeRow(to rows: inout CellRowsWriter) -> Bool {
        guard rows.beginRow(columnCount: self.columnCount) else { return false }
        for column in 0..<self.columnCount {
            let value = self.value(column)
            switch sqlite3_value_type(value) {
            case SQLITE_INTEGER: rows.integer(sqlite3_value_int64(value))
            case SQLITE_FLOAT: rows.real(sqlite3_value_double(value))
            case SQLITE_TEXT:
                guard let text = Self.text(value), rows.text(text) else { return false }
            case SQLITE_BLOB:
                guard let blob = Self.blob(value), rows.blob(blob) else { return false }
            default: rows.null()
            }
        }
        rows.endRow()
        return true
    }

    /// Encodes the whole result. Returns `false` if the statement fails or its result is too large.
    fileprivate func readRows<Encoder: RowsEncoder>(
        in _: Encoder.Type, sizeLimit: Int, write: (Int, (UnsafeMutableRawBufferPointer) -> Int) -> Void
    ) -> Bool {
        var result = self.step()
        // Rows without columns have no size, so they cannot be counted.
        guard self.refreshColumns(withTypes: Encoder.self == DqliteRowsEncoder.self), self.columnCount > 0 else {
            return false
        }
        var size = self.columnsSize(in: Encoder.self)
        write(size) { memory in
            var encoder = Encoder(memory, columnCount: self.columnCount)
            self.encodeColumns(with: &encoder)
            return encoder.count
        }
        size += Encoder.finishSize(more: false)
        while result == SQLITE_ROW {
            guard case .size(let rowSize) = self.rowSize(in: Encoder.self) else { return false }
            size += rowSize
            guard size <= sizeLimit else {
                self.hadLargeResult()
                return false
            }
            write(rowSize) { memory in
                var encoder = Encoder(memory, columnCount: self.columnCount)
                self.encodeRow(with: &encoder)
                return encoder.count
            }
            result = self.step()
        }
        guard result == SQLITE_DONE, size <= sizeLimit else { return false }
        guard Encoder.finishSize(more: false) > 0 else { return true }
        write(Encoder.finishSize(more: false)) { memory in
            // This writes only the end of the result, so the number of columns does not matter.
            var encoder = Encoder(memory, columnCount: 0)
            encoder.finish(more: false)
            return encoder.count
        }
        return true
    }
}
