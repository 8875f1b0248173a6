import DqliteSQL

extension DqliteQuery {
    /// Appends `VALUES` with a group of values for each row, for an INSERT of many rows.
    ///
    /// ```swift
    /// var query: DqliteQuery = "INSERT INTO book (title, year) "
    /// query.append(rows: books, "(trim(?), ?)", ifEmpty: "SELECT NULL, NULL WHERE 0") { bindings, book in
    ///     bindings.append(book.title)
    ///     bindings.append(book.year)
    /// }
    /// ```
    /// - Parameters:
    ///   - rows: The rows. SQLite limits the number of parameters of a statement, by default to 32,766.
    ///   - group: The SQL of each row, with a `?` for each value.
    ///   - replacement: The SQL to append if there are no rows, because `VALUES` needs at least one.
    ///   - bind: Appends the values of a row to the bindings. With another number than that of the `?`, the statement
    ///     fails.
    public mutating func append<Rows: Sequence>(
        rows: Rows, _ group: String, ifEmpty replacement: String, bind: (inout DqliteBindings, Rows.Element) -> Void
    ) {
        var isEmpty = true
        let placeholders = SQLText.parameters(in: group)
        // A name or a number can stand for a value that the statement has already.
        let count: ClosedRange<Int> = placeholders.count { $0 == "?" }...placeholders.count
        for row in rows {
            self.sql += isEmpty ? "VALUES " : ", "
            self.sql += group
            let before = self.bindings.count
            bind(&self.bindings, row)
            self.bindings.checkRow(from: before, count: count)
            isEmpty = false
        }
        if isEmpty { self.sql += replacement }
    }
}

extension DqliteBindings {
    /// Makes the statement fail if the row that begins at an index has a wrong number of values.
    mutating func checkRow(from start: Int, count: ClosedRange<Int>) {
        guard !count.contains(self.count - start) else { return }
        self.note("a row has \(self.count - start) values for \(count.upperBound) columns or placeholders")
    }
}

extension DqliteQuery.StringInterpolation {
    /// Appends `VALUES` with the values of each row as parameters, for an INSERT of many rows.
    ///
    /// ```swift
    /// try await client.execute("INSERT INTO book (title, year) \(rows: books.map { ($0.title, $0.year) })")
    /// ```
    /// SQLite limits the number of parameters of a statement, by default to 32,766.
    public mutating func appendInterpolation<each Value: DqliteEncodable>(rows: some Sequence<(repeat each Value)>) {
        var count = 0
        for _ in repeat (each Value).self { count += 1 }
        func list(_ value: String) -> String { Array(repeating: value, count: count).joined(separator: ", ") }
        if count == 0 { self.bindings.note("a row has no values") }
        var query = DqliteQuery(unsafeSQL: "", bindings: self.bindings)
        query.append(rows: rows, "(\(list("?")))", ifEmpty: "SELECT \(list("NULL")) WHERE 0") { bindings, row in
            for value in repeat each row { bindings.appendUnlessDecimal(value) }
        }
        self.bindings = query.bindings
        self.appendLiteral(query.sql)
    }

    /// Appends `VALUES` with one parameter for each row, for an INSERT of a single column.
    public mutating func appendInterpolation(rows: some Sequence<some DqliteEncodable>) {
        var query = DqliteQuery(unsafeSQL: "", bindings: self.bindings)
        query.append(rows: rows, "(?)", ifEmpty: "SELECT NULL WHERE 0") { $0.appendUnlessDecimal($1) }
        self.bindings = query.bindings
        self.appendLiteral(query.sql)
    }
}
