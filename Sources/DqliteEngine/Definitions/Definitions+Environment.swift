extension Definitions {
    /// A digest of everything but the data that decides the result of a query: the time zone, the version and the build
    /// of SQLite, and these definitions with their versions. It is never zero.
    package var environment: UInt64 {
        let text = "\(TimeZoneDigest.own) \(SQLiteVersion.running) \(SQLiteVersion.build) "
        return max(1, AccountLabel.hash(text.utf8 + self.record.bytes))
    }
}
