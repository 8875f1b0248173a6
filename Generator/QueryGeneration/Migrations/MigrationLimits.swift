internal import CDqliteSQLite

/// Ends a statement of a migration that would never end by itself. Tables are empty during the build, so real
/// statements stay far below these limits.
struct MigrationLimits {
    /// The time for one statement.
    var seconds = 60
    /// The size of the database, and that of its TEMP tables.
    var mebibytes = 1024

    func run(in database: Database, _ body: () throws(SQLError) -> Void) throws(SQLError) {
        var pageSize = 4096
        try database.rows("PRAGMA page_size") { pageSize = $0.integer(0) }
        for name in ["main", "temp"] {
            try database.run("PRAGMA \(name).max_page_count = \((self.mebibytes << 20) / pageSize)")
        }
        let deadline = UnsafeMutablePointer<SuspendingClock.Instant>.allocate(capacity: 1)
        deadline.initialize(to: .now + .seconds(self.seconds))
        sqlite3_progress_handler(
            database.connection, 1000, { $0!.load(as: SuspendingClock.Instant.self) < .now ? 1 : 0 }, deadline)
        defer {
            sqlite3_progress_handler(database.connection, 0, nil, nil)
            deadline.deallocate()
        }
        do throws(SQLError) { try body() } catch {
            let advice = "check that each recursion ends, or add the rows in your program"
            switch error.code {
            case SQLITE_INTERRUPT:
                throw SQLError(message: "this statement has not ended after \(self.seconds) seconds; \(advice)")
            case SQLITE_FULL:
                throw SQLError(
                    message: "\(error.message); migrations can store \(self.mebibytes) MiB in the build, so \(advice)")
            default: throw error
            }
        }
    }
}
