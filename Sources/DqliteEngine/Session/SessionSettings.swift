/// The values of all settings that PRAGMAs change, so that a failed script of go-dqlite can be undone (rule 88).
///
/// Such a script never reaches the PRAGMA that would restore a setting, and its connection returns to the pool.
struct SessionSettings {
    private let values: [(setting: ConnectionSetting, value: Int64?)]
    private let writeTimeout: Duration
    /// The counts that tell whether the session has settings.
    private let changes: (session: UInt64, connection: UInt64, foreignKeys: UInt64)

    init(of runner: StatementRunner, with writer: Writer) {
        let authorizer: Authorizer = writer.connection.authorizer
        // If the connection cannot read a setting, the script cannot change it either.
        self.values = ConnectionSetting.all.map { ($0, try? $0.value(on: writer)) }
        self.writeTimeout = runner.writeTimeout
        self.changes = (runner.stateChanges, authorizer.stateChanges, authorizer.foreignKeyChanges)
    }

    func restore(in runner: StatementRunner) throws(EngineError) {
        runner.writeTimeout = self.writeTimeout
        guard let writer = runner.overlay else { return }
        writer.forgetEndedTransaction()
        for case (let setting, let value?) in self.values { try setting.set(value, on: writer) }
        runner.stateChanges = self.changes.session
        writer.connection.authorizer.stateChanges = self.changes.connection
        writer.connection.authorizer.foreignKeyChanges = self.changes.foreignKeys
    }
}

/// A setting of a session's own connection that outlasts transactions.
struct ConnectionSetting {
    /// All of them. `busy_timeout` belongs to the session, and SQLite resets `defer_foreign_keys` with a transaction.
    static let all = PragmaPolicy.settings.subtracting(["defer_foreign_keys"])
        .union(["cache_size", "writable_schema"]).sorted().map(ConnectionSetting.init)

    /// The name of its PRAGMA.
    let name: String

    /// The value that ``Connection`` gives to a new connection on the overlay.
    var defaultValue: Int64 {
        switch self.name {
        case "automatic_index", "foreign_keys", "trusted_schema": 1
        case "cache_size": -512
        case "secure_delete": 2
        default: 0
        }
    }

    /// Whether it concerns only speed.
    var isHint: Bool { ["analysis_limit", "automatic_index", "cache_size"].contains(self.name) }

    /// The values that SQLite can report.
    var range: ClosedRange<Int64> {
        switch self.name {
        case "analysis_limit": 0...Int64(Int32.max)
        case "cache_size": Int64(Int32.min)...Int64(Int32.max)
        case "secure_delete": 0...2
        default: 0...1
        }
    }

    func value(on writer: Writer) throws(EngineError) -> Int64 {
        if self.name == "foreign_keys" { return writer.sessionHasKeys ? 1 : 0 }
        if self.name == "writable_schema" { return writer.connection.restoresDump ? 1 : 0 }
        // This PRAGMA cannot be read.
        let query = self.name == "case_sensitive_like" ? "SELECT 'a' NOT LIKE 'A'" : "PRAGMA \(self.name)"
        return try writer.connection.texts(of: query).first.flatMap { Int64($0[0]) } ?? self.defaultValue
    }

    /// Does nothing if the setting has this value, because even then, some PRAGMAs have effects.
    func set(_ value: Int64, on writer: Writer) throws(EngineError) {
        guard (try? self.value(on: writer)) != value else { return }
        switch self.name {
        case "foreign_keys": writer.sessionHasKeys = value != 0
        case "writable_schema": writer.connection.restoresDump = value != 0
        // SQLite reports FAST as 2, but takes 2 for ON.
        case "secure_delete" where value == 2: try writer.connection.execute("PRAGMA secure_delete = FAST")
        default: try writer.connection.execute("PRAGMA \(self.name) = \(value)")
        }
    }
}
