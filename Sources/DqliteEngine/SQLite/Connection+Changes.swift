internal import CDqliteSQLite

/// Lets a session continue its `changes()` and `total_changes()` on any connection (rule 19).
///
/// SQLite has no function that sets these counters, so the engine replaces both SQL functions with its own, which
/// answer from ``counts``. That is enough, except in a write that calls `changes()`. SQLite changes its counter after
/// each step of a trigger, and restores it at the trigger's end, but tells no function about that. Before such a write,
/// the engine therefore makes SQLite count the right number of rows, by inserting them into the ``EmptyTable``.
extension Connection {
    /// The results of `changes()` and `total_changes()`.
    struct ChangeCounts: Equatable {
        var latest: Int64 = 0
        var total: Int64 = 0
    }

    /// How the counts of the session differ from those that SQLite has.
    struct CountCorrection {
        fileprivate var offsetOfTotal: Int64 = 0
        /// The result of `changes()` for as long as SQLite has these counts.
        fileprivate var latest: (count: Int64, while: ChangeCounts)?
        /// An EXPLAIN of a write, which sets SQLite's `changes()` to 0, and needs no lock.
        var clearing: Statement?
    }

    private var countsOfSQLite: ChangeCounts {
        ChangeCounts(latest: sqlite3_changes64(self.handle), total: sqlite3_total_changes64(self.handle))
    }

    /// The counts of the session that uses this connection.
    var counts: ChangeCounts {
        get {
            let own = self.countsOfSQLite
            return ChangeCounts(
                latest: self.correction.latest.flatMap { $0.while == own ? $0.count : nil } ?? own.latest,
                total: own.total + self.correction.offsetOfTotal)
        }
        set {
            let own = self.countsOfSQLite
            self.correction.offsetOfTotal = newValue.total - own.total
            self.correction.latest = newValue.latest == own.latest ? nil : (newValue.latest, own)
        }
    }

    /// Sets the result of `changes()` to 0 if a statement that would have changed rows could not begin, as SQLite does.
    func resetChanges(of statement: Statement) {
        if statement.traits.contains(.changesRows) { self.counts.latest = 0 }
    }

    /// Call this directly before the first step of a statement that writes.
    ///
    /// - Parameter mayWriteMain: Whether the session holds the write lock. Otherwise, the statement changes TEMP
    ///   objects.
    func prepareCounts(for statement: Statement, mayWriteMain: Bool) throws(ResultCode) {
        guard self.correction.latest != nil else { return }
        let (counts, changedTables) = (self.counts, self.authorizer.changedTables)
        defer { self.authorizer.changedTables = changedTables }
        // This is the usual case, because each new session begins with 0.
        if counts.latest == 0 { self.clearChanges() }
        self.counts = counts
        guard self.correction.latest != nil else { return }
        if statement.traits.contains(.dropsTable), mayWriteMain {
            // SQLite counts the rows of a parent that it drops. Its counter must not be 0, or an empty one would not
            // show.
            defer { self.counts.latest = counts.latest }
            return try self.count(1, inMain: true)
        }
        guard statement.traits.contains(.changesRows) else { return }
        // A trigger that calls the function can be newer than the statement.
        self.refreshSchema()
        let isCalled = Bytecode.calls(["changes(0)"], statement, on: self) != false
        self.correction.latest = nil
        if isCalled { try self.count(counts.latest, inMain: mayWriteMain) }
    }

    private func clearChanges() {
        let clearing =
            self.correction.clearing ?? .ofEngine("EXPLAIN INSERT INTO \(EmptyTable.name) VALUES (0)", on: self)
        guard let clearing else { return }
        self.correction.clearing = clearing
        self.authorizer.isOff = true
        defer { self.authorizer.isOff = false }
        _ = self.charged { clearing.step() }
        clearing.reset()
    }

    /// Makes SQLite's own `changes()` return a number. This takes about a quarter of a second for a million.
    private func count(_ rows: Int64, inMain: Bool) throws(ResultCode) {
        // Without a CREATE, the table belongs to the main database, so writing it takes the write lock.
        let table = inMain ? EmptyTable.name : #"temp."dqlite counter""#
        let rowID = sqlite3_last_insert_rowid(self.handle)
        if !inMain { try self.forEachRow(of: "CREATE VIRTUAL TABLE \(table) USING \(EmptyTable.name)") { _ in } }
        defer {
            if !inMain { try? self.execute("DROP TABLE \(table)") }
            sqlite3_set_last_insert_rowid(self.handle, rowID)
        }
        let insert = """
            WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i FROM n)
            INSERT INTO \(table) SELECT i FROM n LIMIT \(rows)
            """
        try self.forEachRow(of: insert) { _ in }
        self.correction.offsetOfTotal -= rows
    }

    /// Replaces the two functions, and adds the ``EmptyTable``. Returns SQLite's result code.
    func registerCounts() -> Int32 {
        let (flags, context) = (SQLITE_UTF8 | SQLITE_INNOCUOUS, Unmanaged.passUnretained(self).toOpaque())
        let results = [
            sqlite3_create_function_v2(
                self.handle, "changes", 0, flags, context,
                { call, _, _ in
                    sqlite3_result_int64(call, Connection.of(context: sqlite3_user_data(call)).counts.latest)
                },
                nil, nil, nil),
            sqlite3_create_function_v2(
                self.handle, "total_changes", 0, flags, context,
                { call, _, _ in sqlite3_result_int64(call, Connection.of(context: sqlite3_user_data(call)).counts.total)
                },
                nil, nil, nil),
            EmptyTable.register(on: self.handle),
        ]
        return results.first { $0 != SQLITE_OK } ?? SQLITE_OK
    }
}
