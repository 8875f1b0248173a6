/// Runs the statements of `-- record:` whose columns depend on the call. Only generated code needs this type.
///
/// All names and conditions are SQL, which the generator has checked.
public struct DqliteTable<Record: DqliteRecord>: Sendable {
    private let name: String
    private let columns: String
    private let key: String
    private let conflict: String

    /// Describes a table.
    ///
    /// - Parameters:
    ///   - name: The name of the table.
    ///   - columns: The list of the record's columns.
    ///   - key: The condition that finds a row by its primary key.
    ///   - overridesConflicts: Whether the table has an ON CONFLICT clause, which could delete or skip a row silently.
    public init(_ name: String, columns: String, key: String, overridesConflicts: Bool = false) {
        self.name = name
        self.columns = columns
        self.key = key
        self.conflict = overridesConflicts ? " OR ABORT" : ""
    }

    // MARK: Insert

    /// Inserts a row, and returns it. This is for a table whose INSERT runs no trigger.
    public func insert(_ values: DqliteAssignments) -> DqliteQuery {
        self.insert(values, returnsRow: true)
    }

    /// Inserts a row, and reads it again, because RETURNING lacks the changes of triggers.
    ///
    /// - Parameter row: The condition that finds the new row, with its values.
    public func insert(
        _ values: DqliteAssignments, finding row: DqliteQuery, in batch: inout DqliteBatch, file: String, line: Int
    ) -> DqliteBatchStatement<Record> {
        batch.add(self.insert(values, returnsRow: false), requiringChanges: 1, file: file, line: line)
        return batch.add(self.select(row.sql, row.bindings), file: file, line: line).map { try $0.record() }
    }

    private func insert(_ values: DqliteAssignments, returnsRow: Bool) -> DqliteQuery {
        var sql = self.begin("INSERT", " INTO ")
        if values.columns.isEmpty {
            sql += " DEFAULT VALUES"
        } else {
            sql += " ("
            values.appendColumns(to: &sql, separator: ", ")
            sql += ") VALUES (?"
            sql += String(repeating: ", ?", count: values.columns.count - 1)
            sql += ")"
        }
        if returnsRow { self.appendReturning(to: &sql) }
        return self.write(values.bindings, sql: sql)
    }

    // MARK: Update

    /// Reads the current row of a record, lets `change` change it, and writes the differences, in one transaction.
    ///
    /// - Parameters:
    ///   - runsTriggers: Whether the UPDATE can run a trigger, so that the row has to be read again.
    ///   - key: Returns the values of a record's primary key.
    ///   - differences: Returns the columns in which a new record differs from the old one.
    /// - Returns: The stored row.
    public func update(
        _ record: Record, in database: some DqliteQueryable, runsTriggers: Bool, options: DqliteCallOptions,
        file: String, line: Int, _ change: (inout Record) throws -> Void, key: (Record) -> DqliteBindings,
        differences: (_ old: Record, _ new: Record) -> DqliteAssignments
    ) async throws -> Record {
        // This is a `write`, which shares its commit with others.
        var shared = options
        shared.sharesCommits = true
        return try await database.withTransaction(
            .immediate, repeatable: false, options: shared, file: file, line: line
        ) {
            transaction in
            func row(of query: DqliteQuery) async throws -> Record {
                guard let row = try await transaction.optionalRecord(query, as: Record.self, file: file, line: line)
                else { throw self.missingRow(query, file, line) }
                return row
            }
            let old = try await row(of: self.select(self.key, key(record)))
            var new = old
            try change(&new)
            let values = differences(old, new)
            if values.columns.isEmpty { return old }
            var bindings = values.bindings
            bindings.append(contentsOf: key(record), from: "the key")
            if key(new).values.contains(.null) { bindings.note("the new key of the record is NULL") }
            var sql = self.begin("UPDATE", " ")
            sql += " SET "
            values.appendColumns(to: &sql, separator: " = ?, ")
            sql += " = ? WHERE "
            sql += self.key
            if !runsTriggers { self.appendReturning(to: &sql) }
            let update = self.write(bindings, sql: sql)
            guard runsTriggers else { return try await row(of: update) }
            // A trigger can skip the row with RAISE(IGNORE).
            guard try await transaction.execute(update, options: .defaults, file: file, line: line).changes == 1 else {
                throw self.missingRow(update, file, line)
            }
            return try await row(of: self.select(self.key, key(new)))
        }
    }

    // MARK: Upsert and delete

    /// Returns a statement that writes, and whose SQL the generator has checked.
    public func write(_ values: DqliteBindings, sql: String) -> DqliteQuery {
        self.query(sql, values, isReadOnly: false)
    }

    /// Refuses NULL as the last value, which belongs to the primary key. SQLite can allow NULL there, but no statement
    /// would find that row again.
    public func checkKey(_ column: String, endOf values: inout DqliteBindings) {
        if case .null? = values.values.last { values.note("the key \(column) of the record is NULL") }
    }

    /// Runs the DELETE of a row, and throws if there is none.
    public func delete(
        _ query: DqliteQuery, in database: some DqliteQueryable, options: DqliteCallOptions, file: String, line: Int
    ) async throws {
        if try await database.execute(query, options: options, file: file, line: line).changes == 0 {
            throw self.missingRow(query, file, line)
        }
    }

    // MARK: SQL

    /// Returns the start of a statement up to the table's name, with room for the rest.
    private func begin(_ verb: String, _ link: String) -> String {
        var sql = ""
        sql.reserveCapacity(3 * self.columns.utf8.count + self.key.utf8.count + self.name.utf8.count + 64)
        sql += verb
        sql += self.conflict
        sql += link
        sql += self.name
        return sql
    }

    private func appendReturning(to sql: inout String) {
        sql += " RETURNING "
        sql += self.columns
    }

    private func select(_ condition: String, _ bindings: DqliteBindings) -> DqliteQuery {
        self.query("SELECT \(self.columns) FROM \(self.name) WHERE \(condition)", bindings, isReadOnly: true)
    }

    private func query(_ sql: String, _ bindings: DqliteBindings, isReadOnly: Bool) -> DqliteQuery {
        var query = DqliteQuery(unsafeSQL: sql, bindings: bindings, isReadOnly: isReadOnly)
        query.sendsSQLUnchanged = true
        query.columnOrder = []
        return query
    }

    private func missingRow(_ query: DqliteQuery, _ file: String, _ line: Int) -> DqliteError {
        DqliteError(
            .noRow, reason: "\(self.name) has no row with the key of the record, or a trigger has skipped that row",
            sql: query.sql, file: file, line: line)
    }
}
