import DqliteProtocol
import NIOCore
import Synchronization

/// The database at one moment, for the closure of a live query. It can only read, and only while the closure runs.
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
    }

    private let session: DqliteConnection
    private let interrupts: @Sendable (DqliteError) -> Bool
    private let options: DqliteCallOptions
    /// The summary so far, or `nil` after the closure has returned.
    private let summary = Mutex<Summary?>(Summary())

    /// - Parameters:
    ///   - options: The consistency of the snapshot, and the default timeout of its queries.
    ///   - interrupts: Returns whether an error voids the result, besides those of the member.
    init(
        on session: DqliteConnection, options: DqliteCallOptions,
        interrupts: @escaping @Sendable (DqliteError) -> Bool = { _ in false }
    ) {
        (self.session, self.options, self.interrupts) = (session, options, interrupts)
    }

    /// Rejects further queries.
    func end() -> Summary { self.summary.withLock { $0.take() } ?? Summary() }

    /// Runs a query on the snapshot. The read consistency in the options has no effect.
    public func query(
        _ query: DqliteQuery, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteRowSequence {
        guard self.summary.withLock({ $0 != nil }) else {
            throw DqliteError(
                .transactionEnded, reason: "a snapshot can be used only inside its closure", file: file, line: line)
        }
        var own = self.options
        (own.timeout, own.includesDeclaredTypes) = (options.timeout ?? own.timeout, options.includesDeclaredTypes)
        own.context.holdsSnapshot = true
        var hasher = Hasher()
        hasher.combine(query)
        defer { self.summary.withLock { $0?.digest &+= hasher.finalize() } }
        do throws(DqliteError) {
            let result = try await self.session.query(query, options: own, file: file, line: line)
            let rows = try await result.collect()
            if !rows.isEmpty { self.summary.withLock { $0?.hasRows = true } }
            hasher.combine(result.columns.names)
            for row in rows { row.hash(into: &hasher) }
            return DqliteRowSequence(columns: result.columns, rows: rows)
        } catch {
            if error.reaction(of: .readOnMember) != .fail || error.code == .clientIsShutDown || self.interrupts(error) {
                self.summary.withLock { $0?.interruption = error }
            }
            hasher.combine(error.message)
            throw error.with(outcome: .notCommitted)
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
        _ mode: DqliteTransaction.Mode, retry: DqliteTransactionRetry, options: DqliteCallOptions, file: String,
        line: Int, _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        guard options.context.isReadOnly else {
            throw DqliteError(
                .transactionInProgress,
                reason: "a snapshot can only read; use read, or run the queries on the snapshot",
                file: file, line: line)
        }
        return try await body(
            DqliteTransaction(
                connection: self.session.closedCopy(), state: TransactionState(encoding: .protobuf), snapshot: self))
    }
}

extension DqliteRow {
    fileprivate func hash(into hasher: inout Hasher) {
        var walker = RowWalker(self)
        for _ in 0..<walker.columnCount {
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
