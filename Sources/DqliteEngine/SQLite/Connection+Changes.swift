internal import CDqliteSQLite

extension Connection {
    /// The results of `changes()` and `total_changes()`.
    struct ChangeCounts: Equatable {
        var latest: Int64 = 0
        var total: Int64 = 0
    }

    /// The counts of this connection. A session sets them to continue those of its earlier connection.
    var counts: ChangeCounts {
        get { ChangeCounts(latest: sqlite3_changes64(self.handle), total: sqlite3_total_changes64(self.handle)) }
        set { ChangeCounters.ofLibrary?.store(newValue, in: self.handle) }
    }

    /// Sets the result of `changes()` to 0 if a statement that would have changed rows could not begin, as SQLite does.
    func resetChanges(of statement: Statement) {
        if statement.traits.contains(.changesRows) { self.counts.latest = 0 }
    }
}

/// The places in a connection at which SQLite keeps the results of `changes()` and `total_changes()` (rule 19).
///
/// SQLite has no function that sets these counters. A replacement of `changes()` cannot be right either: SQLite changes
/// the counter after each step of a trigger, and restores it at the trigger's end, but tells no function about that.
/// So the engine finds both counters in a connection of its own, by their values, and assumes no layout.
struct ChangeCounters {
    /// The offsets in bytes.
    private let latest: Int
    private let total: Int

    /// The places in the library that the process has loaded, or `nil` if the engine must not use that library.
    static let ofLibrary = ChangeCounters()

    private init?() {
        var connection: OpaquePointer?
        defer { sqlite3_close(connection) }
        guard sqlite3_open(":memory:", &connection) == SQLITE_OK, let connection else { return nil }
        let memory = UnsafeMutableRawPointer(connection)
        var latest = Array(stride(from: 0, through: Int(sqlite3_msize(memory)) - 8, by: 8))
        var total = latest
        // Each counter gets several values that differ from the other one, and from the last rowid.
        for sql in [
            "CREATE TABLE t (a); INSERT INTO t VALUES (1), (2), (3), (4), (5); UPDATE t SET a = a WHERE a < 3",
            "UPDATE t SET a = a WHERE a < 5", "DELETE FROM t WHERE a < 4",
        ] {
            guard sqlite3_exec(connection, sql, nil, nil, nil) == SQLITE_OK else { return nil }
            latest.removeAll { memory.load(fromByteOffset: $0, as: Int64.self) != sqlite3_changes64(connection) }
            total.removeAll { memory.load(fromByteOffset: $0, as: Int64.self) != sqlite3_total_changes64(connection) }
        }
        guard latest.count == 1, total.count == 1 else { return nil }
        self.latest = latest[0]
        self.total = total[0]
        // SQLite must report what the engine stores, and count on from there.
        self.store(Connection.ChangeCounts(latest: 1 << 40, total: 1 << 50), in: connection)
        guard sqlite3_changes64(connection) == 1 << 40,
            sqlite3_exec(connection, "DELETE FROM t", nil, nil, nil) == SQLITE_OK,
            sqlite3_changes64(connection) == 2, sqlite3_total_changes64(connection) == 1 << 50 + 2
        else { return nil }
    }

    fileprivate func store(_ counts: Connection.ChangeCounts, in connection: OpaquePointer) {
        let memory = UnsafeMutableRawPointer(connection)
        memory.storeBytes(of: counts.latest, toByteOffset: self.latest, as: Int64.self)
        memory.storeBytes(of: counts.total, toByteOffset: self.total, as: Int64.self)
    }
}
