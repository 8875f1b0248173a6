/// The values of all settings that PRAGMAs change, so that a failed script of go-dqlite can be undone (rule 88).
///
/// Such a script never reaches the PRAGMA that would restore a setting, and its connection returns to the pool.
struct SessionSettings {
    /// These need no entry in `values`. The second one ends with the transaction.
    private static let others: Set<String> = ["foreign_keys", "defer_foreign_keys"]

    private let values: [String: String]
    private let hasKeys: Bool
    private let restoresDump: Bool
    private let writeTimeout: Duration
    /// The counts that tell whether the session has settings.
    private let changes: (session: UInt64, connection: UInt64, foreignKeys: UInt64)

    init(of runner: StatementRunner, with writer: Writer) {
        let authorizer: Authorizer = writer.connection.authorizer
        self.values = Self.values(on: writer.connection)
        self.hasKeys = writer.sessionHasKeys
        self.restoresDump = writer.connection.restoresDump
        self.writeTimeout = runner.writeTimeout
        self.changes = (runner.stateChanges, authorizer.stateChanges, authorizer.foreignKeyChanges)
    }

    func restore(in runner: StatementRunner) throws(EngineError) {
        runner.writeTimeout = self.writeTimeout
        guard let writer = runner.overlay else { return }
        let connection: Connection = writer.connection
        writer.forgetEndedTransaction()
        writer.sessionHasKeys = self.hasKeys
        if connection.restoresDump != self.restoresDump { connection.restoresDump = self.restoresDump }
        let current: [String: String] = Self.values(on: connection)
        for (name, value) in self.values.sorted(by: <) where current[name] != value {
            // SQLite reports FAST as 2, but takes 2 for ON.
            try connection.execute("PRAGMA \(name) = \(name == "secure_delete" && value == "2" ? "FAST" : value)")
        }
        runner.stateChanges = self.changes.session
        connection.authorizer.stateChanges = self.changes.connection
        connection.authorizer.foreignKeyChanges = self.changes.foreignKeys
    }

    private static func values(on connection: Connection) -> [String: String] {
        var values: [String: String] = [:]
        for name in PragmaPolicy.settings.subtracting(Self.others).union(["cache_size"]).sorted() {
            // This PRAGMA cannot be read.
            let query: String = name == "case_sensitive_like" ? "SELECT 'a' NOT LIKE 'A'" : "PRAGMA \(name)"
            // If the connection cannot read a setting, the script cannot change it either.
            values[name] = (try? connection.texts(of: query))?.first?.first
        }
        return values
    }
}
