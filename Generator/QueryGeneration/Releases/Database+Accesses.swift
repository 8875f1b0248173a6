internal import CDqliteSQLite

/// A use of a table that SQLite's authorizer reports. The names are in lowercase.
struct Access: Hashable {
    enum Kind { case read, insert, update, delete }

    var kind: Kind
    var table: String
    /// The column that is read or updated, or an empty string.
    var column: String
    /// The innermost trigger, view, or common table, or an empty string.
    var context: String
}

extension Database {
    /// Creates a copy of a database, or an empty one, with the definitions of some settings.
    static func session(on source: Database?, _ settings: Configuration) throws(SQLError) -> Database {
        var (database, ignored): (Database, Diagnostics) = (Database(), Diagnostics())
        database.define(settings, &ignored)
        if let source { try database.copy(source) }
        return database
    }

    func disableTriggers() { _ = dqlite_sqlite3_set(self.connection, SQLITE_DBCONFIG_ENABLE_TRIGGER, 0) }

    /// Returns what a statement uses, after SQLite has resolved its names.
    func accesses(of sql: String) throws(SQLError) -> [Access] {
        final class Recorder { var accesses: [Access] = [] }
        // A virtual table prepares statements of its own at its first use.
        _ = try self.prepare(sql)
        let recorder: Recorder = Recorder()
        sqlite3_set_authorizer(
            self.connection,
            { recorder, action, table, column, _, context in
                let kinds: [Int32: Access.Kind] = [
                    SQLITE_READ: .read, SQLITE_INSERT: .insert, SQLITE_UPDATE: .update, SQLITE_DELETE: .delete,
                ]
                guard let kind = kinds[action], let recorder else { return SQLITE_OK }
                let names: [String] = [table, column, context].map { $0.map { String(cString: $0).lowercased() } ?? "" }
                Unmanaged<Recorder>.fromOpaque(recorder).takeUnretainedValue().accesses.append(
                    Access(kind: kind, table: names[0], column: names[1], context: names[2]))
                return SQLITE_OK
            }, Unmanaged.passUnretained(recorder).toOpaque())
        defer { sqlite3_set_authorizer(self.connection, nil, nil) }
        _ = try self.prepare(sql)
        return recorder.accesses
    }

    /// Runs the SQL of a migration that the build has accepted.
    ///
    /// - Returns: The accesses of the statements that change rows, if those run.
    @discardableResult
    func replay(_ migration: String, changingRows: Bool) throws(SQLError) -> [Access] {
        var (rest, accesses): (ArraySlice<UInt8>, [Access]) = ((Array(migration.utf8) + [0])[...], [])
        while case (let statement?, let length) = try self.prepareFirst(rest) {
            let text: String = String(decoding: rest.prefix(length), as: UTF8.self)
            rest = rest.dropFirst(length)
            if statement.isReadOnly, statement.columnCount > 0 { continue }
            if SQLText(text).isWord(0, in: MigrationRunner.rowKeywords) {
                guard changingRows else { continue }
                accesses += try self.accesses(of: text)
            }
            try MigrationLimits().run(in: self) { () throws(SQLError) in while try statement.step() {} }
        }
        return accesses
    }
}
