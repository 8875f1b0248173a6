import DqliteProtocol
import NIOCore
import Synchronization

/// The database at one moment, for the closure of a live query or of an optimistic transaction. It can only read, and
/// only while the closure runs.
///
/// Each query receives all its rows before it returns.
public final class DqliteSnapshot: DqliteQueryable {
    /// The outcome of the queries of the closure.
    struct Summary {
        /// A hash of the queries and their rows. It does not depend on the order of the queries.
        var digest = 0
        /// Whether any query has returned a row.
        var hasRows = false
        /// An error after which the result is void, even if the closure has caught it.
        var interruption: DqliteError?
        /// All queries, in the form in which a node can check them, or `nil` if one has failed or has no digest.
        var reads: [CheckedRead]? = []
        /// The error of the first query that has failed.
        var failure: DqliteError?
        /// Whether an optimistic transaction has collected a write, which further queries would miss.
        var precedesWrite = false
    }

    private let session: DqliteConnection
    /// The transaction that runs the queries if the session holds the write lock instead of a snapshot.
    private let transaction: DqliteTransaction?
    private let interrupts: @Sendable (DqliteError) -> Bool
    private let options: DqliteCallOptions
    private let hashesRows: Bool
    /// The summary so far, or `nil` after the closure has returned.
    private let summary = Mutex<Summary?>(Summary())

    /// - Parameters:
    ///   - options: The consistency of the snapshot, and the default timeout of its queries.
    ///   - hashesRows: Whether the digest of the summary covers the rows.
    ///   - interrupts: Returns whether an error voids the result, besides those of the member.
    init(
        on session: DqliteConnection, options: DqliteCallOptions, hashesRows: Bool = true,
        interrupts: @escaping @Sendable (DqliteError) -> Bool = { _ in false }
    ) {
        self.session = session
        self.transaction = nil
        self.options = options
        self.interrupts = interrupts
        self.hashesRows = hashesRows
    }

    init(in transaction: DqliteTransaction, options: DqliteCallOptions) {
        self.session = transaction.connection
        self.transaction = transaction
        self.options = options
        self.interrupts = { _ in false }
        self.hashesRows = true
    }

    func noteWrite() { self.summary.withLock { $0?.precedesWrite = true } }

    /// Rejects further queries.
    func end() -> Summary { self.summary.withLock { $0.take() } ?? Summary() }

    /// Runs a query on the snapshot. The read consistency in the options has no effect.
    public func query(
        _ query: DqliteQuery, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteRowSequence {
        guard let precedesWrite = self.summary.withLock({ $0?.precedesWrite }) else {
            throw DqliteError(
                .transactionEnded, reason: "a snapshot can be used only inside its closure", file: file, line: line)
        }
        guard !precedesWrite else {
            throw DqliteError(
                .invalidQuery,
                reason: "an optimistic transaction cannot read its own writes; read before you add the first write",
                sql: query.sql, file: file, line: line)
        }
        var own = self.options
        own.sendsSQLUnchanged = options.sendsSQLUnchanged ?? own.sendsSQLUnchanged
        own.timeout = options.timeout ?? own.timeout
        own.includesDeclaredTypes = options.includesDeclaredTypes
        own.context.isLogged = options.context.isLogged
        if let transaction { return try await Self.query(query, in: transaction, own, file, line) }
        own.context.holdsSnapshot = true
        own.context.isMeasured = options.context.isMeasured
        var hasher = Hasher()
        hasher.combine(query)
        defer { self.summary.withLock { $0?.digest &+= hasher.finalize() } }
        do throws(DqliteError) {
            let result = try await self.session.query(query, options: own, file: file, line: line)
            let (rows, digest) = try await result.collectWithDigest()
            var read: CheckedRead?
            if let digest {
                let (sql, parameters) = try query.protocolForm(own, self.session.configuration)
                read = CheckedRead(sql: sql, parameters: parameters, digest: digest)
            }
            self.summary.withLock { summary in
                if !rows.isEmpty { summary?.hasRows = true }
                if let read { summary?.reads?.append(read) } else { summary?.reads = nil }
            }
            hasher.combine(result.columns.names)
            if self.hashesRows { for row in rows { row.hash(into: &hasher) } }
            return DqliteRowSequence(columns: result.columns, rows: rows)
        } catch {
            if error.reaction(of: .readOnMember) != .fail || error.code == .clientIsShutDown || self.interrupts(error) {
                self.summary.withLock { $0?.interruption = error }
            }
            self.summary.withLock { summary in
                summary?.reads = nil
                if summary?.failure == nil { summary?.failure = error }
            }
            hasher.combine(error.message)
            throw error.with(outcome: .notCommitted)
        }
    }

    private static func query(
        _ query: DqliteQuery, in transaction: DqliteTransaction, _ options: DqliteCallOptions, _ file: String,
        _ line: Int
    ) async throws(DqliteError) -> DqliteRowSequence {
        func rows(_ transaction: DqliteTransaction) async throws(DqliteError) -> DqliteRowSequence {
            let result = try await transaction.query(query, options: options, file: file, line: line)
            return DqliteRowSequence(columns: result.columns, rows: try await result.collect())
        }
        if query.onlyReads { return try await rows(transaction) }
        // Only the node knows whether another statement writes.
        do {
            return try await transaction.read(file: file, line: line) { try await rows($0) }
        } catch {
            throw error as? DqliteError
                ?? DqliteError(.transactionEnded, underlyingError: error, file: file, line: line)
        }
    }

    /// Fails, because a snapshot can only read.
    public func execute(
        _ query: DqliteQuery, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteExecuteResult {
        throw Self.canOnlyRead.at(file: file, line: line)
    }

    static var canOnlyRead: DqliteError { DqliteError(.invalidQuery, reason: "a snapshot can only read") }

    /// Fails, because a snapshot can only read. Use `read`, whose queries read this snapshot.
    public func withTransaction<Value>(
        _ mode: DqliteTransaction.Mode, repeatable: Bool, options: DqliteCallOptions, file: String,
        line: Int, _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        guard options.context.kind != .write else {
            throw DqliteError(
                .transactionInProgress,
                reason: "a snapshot can only read; use read, or run the queries on the snapshot",
                file: file, line: line)
        }
        return try await body(
            DqliteTransaction(
                connection: self.session.closedCopy(), state: TransactionState(on: self.session.link), snapshot: self))
    }
}

extension DqliteRow {
    func hash(into hasher: inout Hasher, columns: Int = .max) {
        var walker = RowWalker(self)
        for _ in 0..<Swift.min(columns, walker.columnCount) {
            let cell = walker.next()
            hasher.combine(cell.dataType)
            switch cell.content {
            case .null: break
            case .integer(let value): hasher.combine(value)
            case .real(let value): hasher.combine(value.bitPattern)
            case .text(let range), .blob(let range):
                hasher.combine(range.count)
                self.memory.withBytes(in: range) { hasher.combine(bytes: $0) }
            }
        }
    }
}
