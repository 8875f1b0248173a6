/// A column that an AFTER trigger sets in the row for which it runs.
///
/// An UPDATE that may be meant for other rows, such as those of a parent or of siblings, does not count.
struct TriggerChange {
    var trigger: String
    /// The index in ``Schema/columns``.
    var column: Int
    var expression: String
    /// Whether the statement causes the change by inserting a row, and not by updating one.
    var followsInsert: Bool
    /// Whether a condition of the trigger names the column, as in `WHEN new.updated IS old.updated`.
    var testsColumn: Bool

    /// Returns the changes that follow a statement.
    ///
    /// - Parameter accesses: Those of the statement. They show which triggers SQLite has compiled for it.
    static func all(
        after statement: Assignments, _ accesses: [Access], _ schema: Schema, _ database: Database
    ) -> [TriggerChange] {
        let table: Schema.Table = statement.table
        let names = Set(accesses.filter { $0.kind == .update }.map(\.context))
        var triggers: [Trigger] = []
        let condition = "type = 'trigger' AND tbl_name = \(Schema.quoted(table.name)) COLLATE NOCASE"
        try? database.rows("SELECT name, sql FROM sqlite_schema WHERE \(condition) ORDER BY name") { row in
            guard names.contains(row.text(0).lowercased()) else { return }
            triggers.append(Trigger(name: row.text(0), sql: SQLText(row.text(1)), table: table, schema: schema))
        }
        func changes(after event: StaticString, of columns: [Int], followsInsert: Bool) -> [TriggerChange] {
            triggers.flatMap { $0.changes(after: event, of: columns, followsInsert: followsInsert) }
        }
        var found: [TriggerChange] = statement.isInsert ? changes(after: "INSERT", of: [], followsInsert: true) : []
        // Such a change is an UPDATE of the row, which has its own triggers.
        if !found.isEmpty { found += changes(after: "UPDATE", of: found.map(\.column), followsInsert: true) }
        guard statement.isUpdate else { return found }
        return found + changes(after: "UPDATE", of: Array(statement.updated.keys), followsInsert: false)
    }
}

private struct Trigger {
    let name: String
    let sql: SQLText
    let table: Schema.Table
    let schema: Schema

    /// - Parameter columns: The columns that an UPDATE assigns.
    func changes(after event: StaticString, of columns: [Int], followsInsert: Bool) -> [TriggerChange] {
        let sql: SQLText = self.sql
        guard let on = sql.first(from: 0, depth: 0, where: { sql.isWord($0, "ON") }),
            (0..<on).contains(where: { sql.isWord($0, "AFTER") && sql.isWord($0 + 1, event) }),
            let begin = sql.first(from: on, depth: 0, where: { sql.isWord($0, "BEGIN") && !sql.isSymbol($0 - 1, ".") })
        else { return [] }
        let when: Range<Int> = ((on..<begin).first { sql.isWord($0, "WHEN") }.map { $0 + 1 } ?? begin)..<begin
        return (begin..<sql.count).filter { sql.isWord($0, "SET") }.flatMap { set -> [TriggerChange] in
            let end: Int = sql.first(from: set, depth: 0) { sql.isSymbol($0, ";") } ?? sql.count
            let filter: Range<Int> =
                ((set..<end).first { sql.depths[$0] == 0 && sql.isWord($0, "WHERE") }.map { $0 + 1 } ?? end)..<end
            guard sql.name(set - 1)?.lowercased() == self.table.name.lowercased(), self.findsOwnRow(filter),
                ![when, filter].contains(where: { self.needsChange(in: $0, beyond: columns) })
            else { return [] }
            let tested: [Int] = (Array(when) + filter).compactMap(self.column)
            return sql.assignments(at: set).compactMap { name, expression in
                self.schema.index(of: name, in: self.table).map {
                    TriggerChange(
                        trigger: self.name, column: $0, expression: expression, followsInsert: followsInsert,
                        testsColumn: tested.contains($0))
                }
            }
        }
    }

    /// Returns `true` if a condition compares a unique key with that of the trigger's row, or only holds for that row
    /// and its like.
    private func findsOwnRow(_ condition: Range<Int>) -> Bool {
        let terms: [Range<Int>] = self.operands(condition, of: "AND")
        let equal: [Int] = terms.compactMap { self.column(comparedWithItselfIn: $0, by: ["=", "==", "IS"]) }
        let names: [String?] = equal.filter { $0 != Self.rowID }.map { self.schema.columns[$0].name }
        return equal.count == terms.count || equal.contains(self.table.rowIDColumn ?? Self.rowID)
            || self.table.indexes.contains { $0.isUnique && $0.columns.allSatisfy(names.contains) }
    }

    /// Returns `true` if a condition such as `new.state <> old.state` fails unless other columns change.
    private func needsChange(in condition: Range<Int>, beyond columns: [Int]) -> Bool {
        self.operands(condition, of: "AND").contains { term in
            self.operands(term, of: "OR").allSatisfy { test in
                let signs: [String] = ["<>", "!=", "<", ">", "ISNOT", "ISDISTINCTFROM"]
                guard let column = self.column(comparedWithItselfIn: test, by: signs) else { return false }
                return column == Self.rowID || !columns.contains(column) && !self.schema.columns[column].isGenerated
            }
        }
    }

    private func operands(_ tokens: Range<Int>, of word: StaticString) -> [Range<Int>] {
        tokens.isEmpty ? [] : self.sql.split(self.sql.withoutParentheses(tokens), at: word)
    }

    /// Stands for the rowid of a table in which no column is its alias.
    private static let rowID: Int = -1

    private func column(_ token: Int) -> Int? {
        guard let name = self.sql.name(token), self.sql.tokens[token].kind != .string else { return nil }
        return self.schema.index(of: name, in: self.table)
            ?? (["rowid", "_rowid_", "oid"].contains(name.lowercased()) ? self.table.rowIDColumn ?? Self.rowID : nil)
    }

    /// Returns the column of a term such as `id = new.id`, or `nil` for other terms.
    private func column(comparedWithItselfIn term: Range<Int>, by signs: [String]) -> Int? {
        let (sql, term): (SQLText, Range<Int>) = (self.sql, self.sql.withoutParentheses(term))
        let (left, right): (Int, Int) = (
            term.lowerBound + (sql.isSymbol(term.lowerBound + 1, ".") ? 2 : 0), term.upperBound - 1
        )
        let sign: [Int] = term.filter { $0 > left && $0 < right - (sql.isSymbol(right - 1, ".") ? 2 : 0) }
        guard signs.contains(sign.map { sql.text($0).uppercased() }.joined()), self.column(left) == self.column(right)
        else { return nil }
        return self.column(left)
    }
}
