import DqliteProtocol
import Synchronization

/// Statements that run together: in one round trip, all or nothing, and exactly once.
///
/// ```swift
/// var batch = DqliteBatch()
/// batch.add(
///     "UPDATE account SET balance = balance - \(amount) WHERE id = \(payer) AND balance >= \(amount)",
///     requiringChanges: 1)
/// let credit = batch.add("UPDATE account SET balance = balance + \(amount) WHERE id = \(payee) RETURNING balance")
/// let results = try await database.execute(batch)
/// print(try results[credit].value(as: Int.self))
/// ```
/// Each generated query function is a method of a batch too.
///
/// You decode the results after the commit, so a missing row does not undo the batch. Use `requiringChanges` for
/// conditions. Rows that triggers and foreign keys change do not count toward that number. After an error,
/// ``DqliteError/failedStatement`` identifies the statement.
///
/// To insert a parent row with several children, look up the parent by a unique key. `last_insert_rowid()` does not
/// work here, because from the second child on, it returns the previous child:
/// ```swift
/// batch.add("INSERT INTO sale (number, item) VALUES (\(number), \(item))")
/// for text in texts {
///     batch.add("INSERT INTO line (sale, text) SELECT rowid, \(text) FROM sale WHERE number = \(number)")
/// }
/// ```
/// Inside a transaction, a batch is a savepoint. Outside one, it cannot create TEMP objects or change PRAGMA settings.
/// With the dqlite encoding, the client sends the statements one by one, so a batch saves no round trips. It does
/// the same if a generated INSERT has to split its rows.
///
/// A batch has at most 10,000 statements, and their rows have at most 16 MiB together. Read large results with a query
/// instead, because a batch always takes the write lock, and its rows go into the replicated log.
public struct DqliteBatch: Sendable {
    struct Element: Sendable {
        private static let lastID = Atomic<UInt64>(0)

        private let id = Element.lastID.wrappingAdd(1, ordering: .relaxed).newValue
        var query: DqliteQuery
        var requiredChanges: Int?
        var file: String
        var line: Int

        /// Returns `true` if both have the same SQL and values. A query with NaN does not equal itself.
        func isSame(as other: Element) -> Bool { self.id == other.id || self.query == other.query }
    }

    private(set) var elements: [Element] = []
    /// The queries whose results must still be the same, or `nil` if the batch belongs to no optimistic transaction.
    var reads: [CheckedRead]?
    /// The snapshot of the optimistic transaction whose closure is filling the batch.
    var snapshot: DqliteSnapshot?

    /// Creates an empty batch.
    public init() {}

    /// Adds a statement.
    ///
    /// - Parameters:
    ///   - query: One statement, which neither begins nor ends a transaction or a savepoint.
    ///   - changes: The number of rows that the statement itself must insert, update, or delete. With another number,
    ///     the batch fails with ``DqliteError/Code-swift.struct/unexpectedChanges``.
    ///   - file: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    /// - Returns: The key for the statement's result.
    @discardableResult
    public mutating func add(
        _ query: DqliteQuery, requiringChanges changes: Int? = nil, file: String = #fileID, line: Int = #line
    ) -> DqliteBatchStatement<DqliteBatchOutput> {
        // In a request, each value needs fewer than 32 bytes in addition to its content.
        let room: Int = Requester.maximumRequestSize - 32 * RowParts.maximumParameters
        let whole: DqliteQuery? = RowParts(query)?.whole(upTo: room).flatMap { $0.size <= room ? $0 : nil }
        let element = Element(query: whole ?? query, requiredChanges: changes, file: file, line: line)
        self.elements.append(element)
        self.snapshot?.noteWrite()
        return DqliteBatchStatement(index: self.elements.count - 1, element: element) { $0 }
    }

    /// Whether a statement has too many rows for one. The client then runs the statements one by one, because only it
    /// can compare the sum of the parts with `requiringChanges`.
    var needsSplit: Bool { self.elements.contains { $0.query.unboundRows != nil } }

    /// A query that represents the whole batch where the client needs a single statement. It has the SQL of the first
    /// one.
    var summary: DqliteQuery {
        let onlyChecks = self.reads != nil && self.elements.isEmpty
        return DqliteQuery(unsafeSQL: self.elements.first?.query.sql ?? "", isReadOnly: onlyChecks)
    }

    /// Returns an error with the SQL and the location of the statement that has caused it, if one has.
    func located(_ error: DqliteError) -> DqliteError {
        guard let index = error.failedStatement, self.elements.indices.contains(index) else { return error }
        let element = self.elements[index]
        return error.at(file: element.file, line: element.line, sql: element.query.sql)
    }
}

/// A statement of a ``DqliteBatch``, with which you get its result from ``DqliteBatchResults``.
public struct DqliteBatchStatement<Value>: Sendable {
    /// The position of the statement in its batch, from 0 on. Compare it with ``DqliteError/failedStatement``.
    public let index: Int
    let element: DqliteBatch.Element
    let decode: @Sendable (DqliteBatchOutput) throws -> Value

    /// Returns the same statement with a converted result. The closure runs when you read the result.
    public func map<Converted>(
        _ convert: @escaping @Sendable (Value) throws -> Converted
    ) -> DqliteBatchStatement<Converted> {
        DqliteBatchStatement<Converted>(index: self.index, element: self.element) { [decode] in try convert(decode($0))
        }
    }
}
