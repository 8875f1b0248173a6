/// Whether a function with `-- values: many` may send its rows in several statements.
///
/// SQLite inserts rows one by one anyway. Several statements differ from one only in what SQLite does once for each
/// statement: it runs a subquery, checks foreign keys, counts changes, and undoes a failure. It also reads the clock,
/// but no import depends on having a single time.
enum RowSplitting: Equatable {
    case allowed
    /// A row can refer to a later part, so the client may have to check the foreign keys at the end.
    case deferringKeys
    /// The same holds for a key of this table, but deferred keys would turn off an action RESTRICT.
    case checkingEachPart(table: String)
    case refused(reason: String)

    /// The statement can resolve a conflict with FAIL, so even a small call needs a transaction.
    static let keepsRows: RowSplitting = .refused(reason: "FAIL keeps the rows before a conflict; use ABORT")

    var isRefused: Bool { if case .refused = self { true } else { false } }

    /// Returns `nil` if the statement repeats no rows. Warns if a large call can fail although one statement would not.
    init?(_ query: Query, in database: Database, _ diagnostics: inout Diagnostics) {
        guard let offset = query.manyValuesOffset else { return nil }
        // The actions of foreign keys, and their triggers, belong to the statement.
        self = database.withForeignKeys { Self.analyze(query.sql, database) }
        guard let problem = self.problem, !query.accepted.contains(.rows) else { return }
        diagnostics.warning(
            query.sql.file, offset,
            "a call with more than 32,766 values or 64 MiB \(problem); if this is intended, add \"-- accept: rows\"")
    }

    private var problem: String? {
        switch self {
        case .allowed, .deferringKeys: nil
        case .checkingEachPart(let table):
            "fails if a row of \(table) refers to a later row, because the statement can run an action RESTRICT; "
                + "use NO ACTION"
        case .refused(let reason): "fails instead of splitting its rows, because \(reason)"
        }
    }

    private static func analyze(_ sql: SQLText, _ database: Database) -> RowSplitting {
        let text: String = sql.text(0..<sql.count)
        let program = database.program(of: text)
        // P2 of a Halt says what to undo, and 3 is FAIL. A virtual table needs no Halt for that.
        if sql.isWord(2, "FAIL") && sql.isWord(1, "OR")
            || program?.contains(where: { $0[0].hasPrefix("Halt") && $0[2] == "3" }) == true
        {
            return .keepsRows
        }
        guard sql.isWord(0, in: ["INSERT", "REPLACE"]) else {
            return .refused(reason: "it does not begin with INSERT or REPLACE")
        }
        // A subquery in a trigger runs again for each row, and so sees the same data in either case.
        let hasSubquery: Bool =
            sql.tokens.indices.count { sql.isWord($0, "VALUES") } > 1
            || sql.tokens.indices.contains {
                sql.isWord($0, "SELECT") || sql.isWord($0, "IN") && !sql.isSymbol($0 + 1, "(")
            }
        if hasSubquery {
            return .refused(reason: "a subquery would see the rows of earlier parts; pass its result as a parameter")
        }
        guard let program, let accesses = try? database.accesses(of: text) else {
            return .refused(reason: "the build could not analyze it")
        }
        // The program includes the defaults that it uses. All triggers follow it, and each begins with Init.
        let firstTrigger: Int = program.dropFirst().firstIndex { $0[0] == "Init" } ?? program.count
        for (index, instruction) in program.enumerated() where instruction[0] == "Function" {
            let name = String(instruction[4].prefix { $0 != "(" }).lowercased()
            // In a trigger, last_insert_rowid() follows each row in either case.
            if name == "changes" || name == "total_changes" || name == "last_insert_rowid" && index < firstTrigger {
                return .refused(reason: "\(name)() would describe an earlier part")
            }
        }
        if accesses.contains(where: { $0.table == "sqlite_sequence" }) {
            return .refused(reason: "a trigger uses sqlite_sequence, which SQLite updates after each statement")
        }
        guard let table = self.foreignKey(in: sql, accesses, database) else { return .allowed }
        // SQLite compiles RESTRICT as a trigger that raises this message.
        let restricts: Bool = program[firstTrigger...].contains { $0[4] == "FOREIGN KEY constraint failed" }
        return restricts ? .checkingEachPart(table: table) : .deferringKeys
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
