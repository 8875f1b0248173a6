/// Keeps a session with `mode=existing` from using or creating a missing database.
extension StatementRunner {
    /// Whether the session needs a database that the committed state lacks. Any thread may ask.
    var lacksDatabase: Bool { self.mode == .existing && self.database.isEmpty }

    /// Throws if a transaction would create the database. Only the overlay shows a deletion that is not committed yet.
    func checkExistence(on connection: Connection) throws(EngineError) {
        guard self.mode == .existing, self.holdsWriteLock, !connection.isWriting else { return }
        var isBlank = true
        try self.perform(on: connection) { () throws(EngineError) in
            for (name, blank) in [("page_count", "1"), ("user_version", "0"), ("application_id", "0")] where isBlank {
                isBlank = try connection.texts(of: "PRAGMA main.\(name)") == [[blank]]
            }
            // A view needs no page of its own.
            if isBlank { isBlank = try connection.texts(of: "SELECT 1 FROM main.sqlite_schema").isEmpty }
        }
        if isBlank { throw Engine.notFound(self.database.name) }
    }
}
