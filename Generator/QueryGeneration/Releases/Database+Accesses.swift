internal import CDqliteSQLite

/// A step of a statement that SQLite's authorizer reports. The names are in lowercase.
struct Access {
    enum Kind { case read, insert, update, delete, select, call }

    var kind: Kind
    var table: String
    /// The column that is read or updated, the function that is called, or an empty string.
    var name: String
    /// The innermost trigger, view, or common table, or an empty string.
    var context = ""
}

extension Database {
    /// Creates a copy of a database, or an empty one, with the definitions of some settings.
    static func session(on source: Database?, _ settings: Configuration) throws(SQLError) -> Database {
        var (database, ignored): (Database, Diagnostics) = (Database(), Diagnostics())
        database.define(settings, &ignored)
        if let source { try database.copy(source) }
        return database
    }

    /// Returns what a statement uses, after SQLite has resolved its names.
    func accesses(of sql: String) throws(SQLError) -> [Access] {
        final class Recorder { var accesses: [Access] = [] }
        // A virtual table prepares statements of its own at its first use.
        _ = try self.prepare(sql)
        let recorder = Recorder()
        sqlite3_set_authorizer(
            self.connection,
            { recorder, action, table, name, _, context in
                let kinds: [Int32: Access.Kind] = [
                    SQLITE_READ: .read, SQLITE_INSERT: .insert, SQLITE_UPDATE: .update, SQLITE_DELETE: .delete,
                    SQLITE_SELECT: .select, SQLITE_FUNCTION: .call,
                ]
                guard let kind = kinds[action], let recorder else { return SQLITE_OK }
                let names: [String] = [table, name, context].map { $0.map { String(cString: $0).lowercased() } ?? "" }
                Unmanaged<Recorder>.fromOpaque(recorder).takeUnretainedValue().accesses.append(
                    Access(kind: kind, table: names[0], name: names[1], context: names[2]))
                return SQLITE_OK
            }, Unmanaged.passUnretained(recorder).toOpaque())
        defer { sqlite3_set_authorizer(self.connection, nil, nil) }
        _ = try self.prepare(sql)
        return recorder.accesses
    }

    /// Returns the opcode and the five operands of each instruction, or `nil` if the statement does not compile.
    func program(of sql: String) -> [[String]]? {
        var program: [[String]] = []
        return (try? self.rows("EXPLAIN " + sql) { program.append((1...6).map($0.text)) }).map { program }
    }

    /// Runs the SQL of a migration that the build has accepted, except for statements that begin with some keywords.
    func replay(_ migration: String, skipping keywords: [StaticString] = []) throws(SQLError) {
        var rest: ArraySlice<UInt8> = (Array(migration.utf8) + [0])[...]
        while case (let statement?, let length) = try self.prepareFirst(rest) {
            let text = SQLText(String(decoding: rest.prefix(length), as: UTF8.self))
            rest = rest.dropFirst(length)
            if statement.isReadOnly && statement.columnCount > 0 || text.isWord(0, in: keywords) { continue }
            try MigrationLimits().run(in: self) { () throws(SQLError) in while try statement.step() {} }
        }
    }
}
