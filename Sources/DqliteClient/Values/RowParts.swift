import DqliteSQL
import NIOCore

extension DqliteQuery {
    /// Notes the place of `VALUES` in an INSERT that a client may run as several statements.
    ///
    /// Generated functions call this, because their build has checked that a split changes no result. They then append
    /// the rest of the statement, and call ``finishRows(deferringKeys:)``. No parameter may precede the rows.
    ///
    /// - Parameters:
    ///   - rows: Any number of rows.
    ///   - group: The SQL of each row, with a plain `?` for each value.
    ///   - replacement: The SQL to append if there are no rows, because `VALUES` needs at least one.
    ///   - bind: Appends the values of a row to the bindings. It can run several times for a row.
    public mutating func append<Row: Sendable>(
        manyRows rows: [Row], _ group: String, ifEmpty replacement: String,
        bind: @escaping @Sendable (inout DqliteBindings, Row) -> Void
    ) {
        guard !rows.isEmpty, self.bindings.isEmpty else {
            return self.append(rows: rows, group, ifEmpty: replacement, bind: bind)
        }
        let source = RowParts.Source(count: rows.count, group: group, offset: self.sql.utf8.count) {
            bind(&$0, rows[$1])
        }
        self.sql += source.placeholder
        self.unboundRows = source
    }

    /// Completes an INSERT with ``append(manyRows:_:ifEmpty:bind:)``.
    ///
    /// If the rows are large, the query keeps them instead of their SQL and their values. A client then splits them if
    /// necessary, stores all or none, and returns the rows and the count of all parts. A fragment is never split.
    ///
    /// A call with up to 32,766 values and 64 MiB is one statement. A part has at most 500 rows, 4,000 values, or about
    /// 1 MiB. Up to 16 parts share one timeout, and the COMMIT gets the sum of these timeouts. A batch with such a call
    /// sends its statements one by one, and an optimistic transaction takes the write lock.
    ///
    /// If a row refers to a row of a later part, the call starts over, and checks the foreign keys at its end, which is
    /// slow without an index on the referring column. Inside a transaction or a batch, that check fails if a deferred
    /// key is violated too, so insert the parents of such keys first. SQLite checks a key to another table after each
    /// part, so a row with a missing parent can fail the call even if a later row replaces it.
    ///
    /// - Parameter deferringKeys: Whether a row can refer to a later one, and the statement has no action RESTRICT.
    public mutating func finishRows(deferringKeys: Bool = false) {
        self.finishRows(deferringKeys: deferringKeys, limits: RowParts.Limits())
    }

    mutating func finishRows(deferringKeys: Bool, limits: RowParts.Limits) {
        guard let source = self.unboundRows else { return }
        self.unboundRows?.defersKeys = deferringKeys
        self.unboundRows?.limits = limits
        // A node accepts values of this size even in a statement with thousands of rows.
        if let small = RowParts(self, rowsAt: source.offset)?.whole(upTo: limits.partSize / 4) { self = small }
    }

    /// Makes this INSERT fail with ``DqliteError/Code-swift.struct/invalidQuery`` if it has too many parameters for one
    /// statement. Generated functions call this on their finished query.
    ///
    /// - Parameter reason: Why several statements could have another result than one. It must contain no values.
    public mutating func refuseSplitting(because reason: String) {
        guard self.bindings.count > RowParts.maximumParameters else { return }
        self.bindings.note(
            "the statement has \(self.bindings.count) values, but the limit is \(RowParts.maximumParameters); "
                + "splitting its rows could change the result, because \(reason)")
    }

    /// The query with all its rows in its SQL and its bindings, if one statement can have that many.
    var withBoundRows: DqliteQuery { RowParts(self)?.whole(upTo: .max) ?? self }

    /// The number of bytes in the SQL and in the text and blob values.
    var size: Int { self.sql.utf8.count + self.bindings.size(from: 0) }
}

/// An INSERT of many rows, which builds statements for some or all of them.
struct RowParts {
    static let maximumParameters = 32_766
    static let maximumSQLSize = 16 << 20

    struct Limits: Hashable {
        /// The number of values up to which the rows are one statement.
        var values: Int = RowParts.maximumParameters
        /// The number of values in a part. A node would not keep a longer statement in its cache.
        var partValues = 4000
        /// The size of its text and blob values, in bytes, after which a part takes no further row.
        var partSize = 1 << 20
    }

    /// The rows that a query has neither in its SQL nor in its bindings. Only copies are equal.
    struct Source: Hashable, Sendable {
        private let id: UInt64 = TransactionState.makeID()
        let count: Int
        let group: String
        /// Where the ``placeholder`` was put into the SQL, in bytes.
        let offset: Int
        var defersKeys = false
        var limits = Limits()
        /// Appends the values of the row with an index.
        let bind: @Sendable (inout DqliteBindings, Int) -> Void

        /// Stands for the rows. Its parameters lack values, so a query that has lost its rows fails.
        var placeholder: String { "VALUES \(self.group) /* for each row */" }

        static func == (left: Source, right: Source) -> Bool { left.id == right.id }
        func hash(into hasher: inout Hasher) { hasher.combine(self.id) }
    }

    let rows: Source
    /// The query without its rows. Each statement has all its values, after those of the rows.
    private var query: DqliteQuery
    /// The SQL before the rows, and that after them.
    private let head: Substring, tail: Substring
    private let valuesPerRow: Int
    /// Whether the query has its rows already, and only needs a transaction of its own.
    var isUnsplit: Bool { self.rows.count == 0 }

    /// Returns `nil` if the query must be sent as it is.
    init?(_ query: DqliteQuery) {
        if query.undoesRowsOnFailure, query.unboundRows == nil {
            self.init(unsplit: query)
            return
        }
        // A program's own `DqliteQueryable` may have changed the SQL.
        guard let rows = query.unboundRows, let range = query.sql.utf8.firstRange(of: rows.placeholder.utf8)
        else { return nil }
        self.init(query, rowsAt: query.sql.utf8[..<range.lowerBound].count)
    }

    fileprivate init?(_ query: DqliteQuery, rowsAt offset: Int) {
        guard let rows = query.unboundRows, query.bindings.problem == nil else { return nil }
        self.rows = rows
        self.query = query
        self.query.unboundRows = nil
        self.query.undoesRowsOnFailure = false
        self.head = Substring(query.sql.utf8.prefix(offset))
        self.tail = Substring(query.sql.utf8.dropFirst(offset + rows.placeholder.utf8.count))
        self.valuesPerRow = SQLText.valueCount(of: rows.group)
    }

    private init(unsplit query: DqliteQuery) {
        self.rows = Source(count: 0, group: "", offset: 0) { _, _ in }
        self.query = query
        self.query.undoesRowsOnFailure = false
        self.head = ""
        self.tail = ""
        self.valuesPerRow = 0
    }

    /// Returns the number of rows for a statement that may have some number of parameters in its rows.
    static func rowsPerStatement(parameters: Int, valuesPerRow: Int) -> Int {
        // SQLite compiles long statements slowly.
        max(1, min(500, parameters / max(1, valuesPerRow)))
    }

    /// Returns one statement with all rows, or `nil` if it would have too many parameters or too much SQL, or if the
    /// values of the rows have more than `size` bytes.
    func whole(upTo size: Int) -> DqliteQuery? {
        if self.isUnsplit { return self.query }
        let count: Int = self.rows.count
        guard count * self.valuesPerRow + self.query.bindings.count <= self.rows.limits.values else { return nil }
        let bound = self.bind(0..<count, upTo: size)
        guard bound.size <= size else { return nil }
        let statement: DqliteQuery = self.statement(rows: count, bound.values)
        return statement.sql.utf8.count <= Self.maximumSQLSize ? statement : nil
    }

    /// Returns the parts in order, and builds each when it is needed.
    func statements(maximumParameters: Int) -> some Sequence<DqliteQuery> {
        let limits: Limits = self.rows.limits
        let limit: Int = Self.rowsPerStatement(
            parameters: min(limits.partValues, maximumParameters - self.query.bindings.count),
            valuesPerRow: self.valuesPerRow)
        return sequence(state: 0) { (next: inout Int) -> DqliteQuery? in
            guard next < self.rows.count else { return nil }
            var bound = self.bind(next..<min(next + limit, self.rows.count), upTo: limits.partSize)
            // A large row gets a part of its own, because it may need a whole request.
            if bound.size > 2 * limits.partSize, bound.count > 1 {
                bound = self.bind(next..<next + bound.count - 1, upTo: .max)
            }
            next += bound.count
            return self.statement(rows: bound.count, bound.values)
        }
    }

    /// Binds rows until their size exceeds a limit.
    private func bind(_ indexes: Range<Int>, upTo limit: Int) -> (values: DqliteBindings, count: Int, size: Int) {
        var (values, count, size): (DqliteBindings, Int, Int) = (DqliteBindings(), 0, 0)
        for index in indexes {
            let start: Int = values.count
            self.rows.bind(&values, index)
            values.checkRow(from: start, count: self.valuesPerRow...self.valuesPerRow)
            size += values.size(from: start)
            count += 1
            if size > limit { break }
        }
        return (values, count, size)
    }

    private func statement(rows count: Int, _ values: DqliteBindings) -> DqliteQuery {
        var statement: DqliteQuery = self.query
        let further = String(repeating: ", " + self.rows.group, count: count - 1)
        statement.sql = "\(self.head)VALUES \(self.rows.group)\(further)\(self.tail)"
        statement.bindings = values
        statement.bindings.append(contentsOf: self.query.bindings, from: "the statement")
        return statement
    }
}

extension DqliteBindings {
    /// Returns the number of bytes in the text and blob values from an index on.
    fileprivate func size(from start: Int) -> Int {
        self.values[start...].reduce(0) { size, value in
            switch value {
            case .text(let text): size + text.utf8.count
            case .blob(let bytes): size + bytes.readableBytes
            case .null, .integer, .real: size
            }
        }
    }
}
