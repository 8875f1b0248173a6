/// Whether a function with `-- values: many` may send its rows in several statements.
///
/// SQLite inserts rows one by one anyway. Several statements differ from one only in what SQLite does once for each
/// statement: it reads the clock, runs a subquery, checks foreign keys, counts changes, and undoes a failure.
enum RowSplitting {
    case allowed
    case refused(reason: String)

    /// Each of these can read the clock, because its argument can be "now".
    private static let timeFunctions: Set<String> = [
        "current_date", "current_time", "current_timestamp", "date", "datetime", "julianday", "strftime", "time",
        "timediff", "unixepoch",
    ]
    private static let countingFunctions: Set<String> = ["changes", "total_changes", "last_insert_rowid"]

    /// Returns `nil` if the statement repeats no rows.
    init?(_ query: Query, in database: Database) {
        guard query.manyValuesOffset != nil else { return nil }
        // The actions of foreign keys, and their triggers, belong to the statement.
        var wasOn = 0
        try? database.rows("PRAGMA foreign_keys") { wasOn = $0.integer(0) }
        try? database.run("PRAGMA foreign_keys = ON")
        defer { try? database.run("PRAGMA foreign_keys = \(wasOn)") }
        self = Self.obstacle(in: query.sql, database).map(Self.refused) ?? .allowed
    }

    private static func obstacle(in sql: SQLText, _ database: Database) -> String? {
        guard sql.isWord(0, in: ["INSERT", "REPLACE"]) else { return "it does not begin with INSERT or REPLACE" }
        // A subquery in a trigger runs again for each row, and so sees the same data in either case.
        let hasSubquery: Bool =
            sql.tokens.indices.count { sql.isWord($0, "VALUES") } > 1
            || sql.tokens.indices.contains {
                sql.isWord($0, "SELECT") || sql.isWord($0, "IN") && !sql.isSymbol($0 + 1, "(")
            }
        if hasSubquery { return "a subquery would see the rows of earlier parts; pass its result as a parameter" }
        let text: String = sql.text(0..<sql.count)
        guard let program = database.program(of: text), let accesses = try? database.accesses(of: text) else {
            return "the build could not analyze it"
        }
        // The program includes the defaults that it uses, and all triggers.
        for instruction in program where instruction[0] == "Function" {
            let name = String(instruction[4].prefix { $0 != "(" }).lowercased()
            if self.timeFunctions.contains(name) {
                return "\(name) could give each part another time, also in a default or a trigger; "
                    + "pass the time as a parameter"
            }
            if self.countingFunctions.contains(name) { return "\(name)() would describe an earlier part" }
        }
        // P2 of a Halt says what to undo, and 3 is FAIL. A virtual table needs no Halt for that.
        if sql.isWord(2, "FAIL") && sql.isWord(1, "OR")
            || program.contains(where: { $0[0].hasPrefix("Halt") && $0[2] == "3" })
        {
            return "FAIL keeps the rows before a conflict; use ABORT"
        }
        if accesses.contains(where: { $0.table == "sqlite_sequence" }) {
            return "a trigger uses sqlite_sequence, which SQLite updates after each statement"
        }
        return self.foreignKey(in: sql, accesses, database).map {
            "a foreign key of \($0) could refer to a row of a later part; declare it DEFERRABLE INITIALLY DEFERRED"
        }
    }

    /// Returns a table with an immediate foreign key that one row could violate, and a later row could satisfy.
    private static func foreignKey(in sql: SQLText, _ accesses: [Access], _ database: Database) -> String? {
        let writes: [Access] = accesses.filter { [.insert, .update, .delete].contains($0.kind) }
        let written = Set(writes.map(\.table))
        // The authorizer does not report the rows that REPLACE deletes.
        let replaces: Bool = ([sql] + written.flatMap(database.definitions)).contains { text in
            text.tokens.indices.contains { text.isWord($0, "REPLACE") && !text.isSymbol($0 + 1, "(") }
        }
        var keys: [(child: String, parent: String, column: String)] = []
        do throws(SQLError) {
            try database.rows(
                """
                SELECT t.name, k."table", coalesce(k."to", p.name, '') FROM sqlite_schema t
                JOIN pragma_foreign_key_list(t.name) k LEFT JOIN pragma_table_info(k."table") p ON p.pk = k.seq + 1
                WHERE t.type = 'table' ORDER BY t.name
                """
            ) { keys.append(($0.text(0), $0.text(1).lowercased(), $0.text(2).lowercased())) }
        } catch {
            return "some table"
        }
        return keys.first { child, parent, column in
            let own: [Access] = writes.filter { $0.table == parent }
            let changesKey: Bool = own.contains { $0.kind == .update && [column, "rowid"].contains($0.name) }
            let canSatisfy: Bool = changesKey || own.contains { $0.kind == .insert }
            let canViolate: Bool =
                changesKey || replaces || written.contains(child.lowercased()) || own.contains { $0.kind == .delete }
            return canSatisfy && canViolate && !self.defersKeys(of: child, to: parent, database)
        }?.child
    }

    /// Returns `true` if SQLite checks all foreign keys from one table to another only at the commit.
    private static func defersKeys(of child: String, to parent: String, _ database: Database) -> Bool {
        guard let sql = database.definition(named: child) else { return false }
        let starts: [Int] = sql.tokens.indices.filter { sql.isWord($0, "REFERENCES") }
        // A clause applies to the foreign key before it.
        return zip(starts, starts.dropFirst() + [sql.count]).allSatisfy { start, end in
            guard sql.name(start + 1)?.lowercased() == parent else { return true }
            guard let clause = (start..<end).last(where: { sql.isWord($0, "DEFERRABLE") }) else { return false }
            return !sql.isWord(clause - 1, "NOT") && sql.isWord(clause + 2, "DEFERRED")
        }
    }
}
