internal import CDqliteSQLite
internal import DqliteSQL

/// Lets the caller's thread run short reads with LIKE or GLOB (rule 15).
///
/// SQLite compiles such a statement again for each pattern, to see whether an index can serve it. That is brief as long
/// as the schema is the one with which the statement was examined.
extension Reader {
    /// A comparison can take as many steps as the product of these sizes, and nothing can interrupt it.
    private static let briefSizes: (pattern: Int32, value: Int32) = (50, 4096)

    /// Returns `true` if a read is brief, and if compiling it needs little time and stack too. Views and subqueries can
    /// multiply the size of its expressions, even if its program stays short.
    static func isBrief(withPatterns sql: String, on connection: Connection) -> Bool {
        // Another pattern can choose an index with one of the application's collations.
        guard connection.definitions?.own.collationPatterns.isEmpty != false, Bytecode.hasStackForJSON,
            sql.utf8.count <= 1000, SQLText.words(of: sql).count(where: { $0 == "select" }) == 1
        else { return false }
        let before: UInt64 = connection.authorizer.innerActions
        return Bytecode.isBrief(sql, as: nil, allowsPatterns: true, on: connection) == true
            && connection.authorizer.innerActions == before
    }

    /// Decides whether the next run of a statement with a pattern may begin on the caller's thread.
    func examinePatterns(of statement: Statement) {
        self.connection.authorizer.isOff = true
        defer { self.connection.authorizer.isOff = false }
        self.schemaProbe =
            self.schemaProbe ?? Statement.ofEngine("SELECT 1 FROM sqlite_schema LIMIT 1", on: self.connection)
        self.withSchemaMark { statement.examine(on: self.connection, schemaMark: $0) }
    }

    /// Calls `run` if the schema has not changed since the examination. The connection must be brief.
    func withPatterns<Result>(of statement: Statement, _ run: () -> Result?) -> Result? {
        self.withSchemaMark { mark in
            guard mark != nil, mark == statement.schemaMark else { return nil }
            // The authorizer has allowed the same SQL with the same schema.
            self.connection.authorizer.isOff = true
            let handle: OpaquePointer = self.connection.handle
            let pattern: Int32 = sqlite3_limit(handle, SQLITE_LIMIT_LIKE_PATTERN_LENGTH, Self.briefSizes.pattern)
            let value: Int32 = sqlite3_limit(handle, SQLITE_LIMIT_LENGTH, Self.briefSizes.value)
            defer {
                sqlite3_limit(handle, SQLITE_LIMIT_LIKE_PATTERN_LENGTH, pattern)
                sqlite3_limit(handle, SQLITE_LIMIT_LENGTH, value)
                self.connection.authorizer.isOff = false
            }
            return statement.ignoringRecompilation(run)
        }
    }

    /// Calls `body` with a number that changes with the schema, or with `nil` if it cannot be read. The snapshot stays
    /// the same meanwhile.
    private func withSchemaMark<Result>(_ body: (Int32?) -> Result) -> Result {
        guard let probe = self.schemaProbe else { return body(nil) }
        defer { probe.reset() }
        return body(self.connection.charged { probe.step() } == SQLITE_ROW ? probe.recompilations : nil)
    }
}
