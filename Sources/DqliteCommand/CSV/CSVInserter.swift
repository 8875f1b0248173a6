import DqliteClient

/// Inserts the rows of an import, many with each statement.
struct CSVInserter {
    /// The limits of one statement. With more values, it would be too large for the node's cache of statements.
    private static let part = (rows: 1000, values: 4000, bytes: 1 << 20)

    private let session: ShellSession
    /// The SQL up to the first row.
    private let head: String
    private let width: Int
    private let maximumRows: Int
    /// The SQL for the largest number of rows.
    private lazy var fullSQL = self.sql(rows: self.maximumRows)
    /// The lines, the values, and the size of the rows that have not been sent.
    private var lines: [Int] = []
    private var values: [DqliteValue] = []
    private var size = 0

    init(table: String, columns: [String], session: ShellSession) {
        self.session = session
        self.head =
            "INSERT INTO \(SQLLiteral.name(table)) (\(columns.map(SQLLiteral.name).joined(separator: ","))) VALUES "
        self.width = columns.count
        self.maximumRows = max(1, min(Self.part.rows, Self.part.values / columns.count))
    }

    /// Keeps the rows that do not fill a statement for the next call, because the node compiles each other length.
    ///
    /// - Parameter values: The values of all rows, one after another.
    mutating func insert(_ rows: [CSVRow], values: [DqliteValue]) async throws(ScriptFailure) {
        var start = 0
        for index in rows.indices {
            self.lines.append(rows[index].line)
            self.size += rows[index].size
            guard self.lines.count == self.maximumRows || self.size >= Self.part.bytes else { continue }
            self.values += values[start..<(index + 1) * self.width]
            start = (index + 1) * self.width
            try await self.flush()
        }
        self.values += values[start...]
    }

    /// Inserts the rows that are left.
    mutating func flush() async throws(ScriptFailure) {
        let (lines, values) = (self.lines, self.values)
        guard let first = lines.first, let last = lines.last else { return }
        self.lines = []
        self.values = []
        self.size = 0
        let sql = lines.count == self.maximumRows ? self.fullSQL : self.sql(rows: lines.count)
        let query = DqliteQuery(unsafeSQL: sql, bindings: DqliteBindings(values))
        if try await self.session.attempt(query, at: ScriptFailure.lines(first, last)) { return }
        for (index, line) in lines.enumerated() {
            let row = DqliteBindings(Array(values[index * self.width..<(index + 1) * self.width]))
            try await self.session.execute(DqliteQuery(unsafeSQL: self.sql(rows: 1), bindings: row), at: "line \(line)")
        }
    }

    private func sql(rows: Int) -> String {
        let row = "(?" + String(repeating: ",?", count: self.width - 1) + ")"
        return self.head + row + String(repeating: "," + row, count: rows - 1)
    }
}
