internal import CDqliteSQLite
internal import DqliteProtocol
internal import Synchronization

/// Finds out which modules their authors have marked with `SQLITE_VTAB_DIRECTONLY` (rule 67).
///
/// A module sets that mark while it connects a table, and SQLite shows it only by rejecting the table in a view. A
/// module that needs arguments can therefore be judged only when some SQL names them.
final class ModuleMarks: Sendable {
    private let known = Mutex<[DefinitionKey: Bool]>([:])

    static let reason = "it is marked as unsafe for the SQL of clients"

    subscript(module: DefinitionKey) -> Bool? { self.known.withLock { $0[module] } }

    /// Returns the module of a virtual table if it has the mark. The first call for it creates the table in memory.
    func markedModule(of text: SchemaText, in definitions: Definitions) throws(EngineError) -> DefinitionKey? {
        guard let (module, clause) = text.virtualTable, definitions.record.versions[module] != nil else { return nil }
        if self[module] == nil {
            let database = try PlainDatabase.inMemory(definitions)
            guard (try? database.run("CREATE VIRTUAL TABLE probed \(clause)")) != nil,
                let isMarked = try database.isDirectOnly("probed")
            else { return nil }
            self.known.withLock { $0[module] = isMarked }
        }
        return self[module] == true ? module : nil
    }
}

extension PlainDatabase {
    /// Returns whether SQLite rejects a virtual table in a view, or `nil` if it cannot connect the table.
    func isDirectOnly(_ table: String) throws(EngineError) -> Bool? {
        _ = dqlite_sqlite3_set(self.handle, SQLITE_DBCONFIG_TRUSTED_SCHEMA, 1)
        guard (try? self.run("PRAGMA table_xinfo(\(table.quoted()))"))?.isEmpty == false else { return nil }
        let view = ("view of " + table).quoted()
        try self.run("CREATE VIEW \(view) AS SELECT 1 FROM \(table.quoted())")
        return (try? self.run("PRAGMA table_xinfo(\(view))")) == nil
    }
}
