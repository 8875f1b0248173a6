/// Checks that the SQL of a function means the same as the statement in the file.
///
/// SQLite compiles both texts. They agree if the programs have the same instructions, and bind the same values.
struct RewriteCheck {
    let query: Query
    let numbers: ParameterNumbers
    let expansion: ColumnExpansion
    private var database: Database { self.expansion.database }

    /// Returns `true` if the programs are equal, with one value in each list and one row of repeated values.
    ///
    /// - Parameter suffix: The SQL that the function appends on purpose.
    func agrees(with pieces: [QueryFunction.Piece], suffix: String) -> Bool {
        guard let sent = Self.sent(pieces) else { return false }
        if self.agrees(self.query.sql.file.text(self.query.sql.range) + suffix, sent) { return true }
        return self.withInsertedColumns().map { self.agrees($0 + suffix, sent) } ?? false
    }

    /// Returns an INSERT with the names of its columns, if they are the ones that SQLite would use without them.
    ///
    /// If a generated column precedes others, names change the registers for several rows, but not those for one.
    private func withInsertedColumns() -> String? {
        guard let edit = self.expansion.insertedColumns(), let table = self.expansion.target()?.table else {
            return nil
        }
        let (sql, names) = (self.query.sql, SQLText(edit.text))
        let values = Array(0...names.tokens.indices.count { names.isSymbol($0, ",") })
        let programs = ["", edit.text].map { names in
            let row = values.map { _ in "?" }.joined(separator: ", ")
            return self.program(
                BoundSQL("INSERT INTO \(ColumnExpansion.quoted(table.name))\(names) VALUES (\(row))", values: values))
        }
        guard programs[0] != nil, programs[0] == programs[1] else { return nil }
        return sql.file.text(sql.range.lowerBound..<edit.range.lowerBound) + edit.text
            + sql.file.text(edit.range.upperBound..<sql.range.upperBound)
    }

    private func agrees(_ text: String, _ sent: BoundSQL) -> Bool {
        let original = BoundSQL(text, values: self.numbers.values)
        if sent.sql.file.bytes == original.sql.file.bytes, sent.values == original.values { return true }
        if let program = self.program(original), program == self.program(sent) { return true }
        // SQLite loads a value once if it has one number, and twice if it has two. Give both texts the same numbers.
        guard self.numbers.isRenumbered || self.numbers.tokens.contains(where: { $0.count > 1 }) else { return false }
        let numbered = [original, sent].map { bound in
            self.program(BoundSQL(bound.numbered(), values: bound.sql.parameters.compactMap { bound.values[$0] }))
        }
        return numbered[0] != nil && numbered[0] == numbered[1]
    }

    /// Returns what the generated code sends, or `nil` if it would bind too few or too many values.
    ///
    /// - Parameter marks: The texts before and after the repeated values.
    static func sent(_ pieces: [QueryFunction.Piece], marks: (String, String) = ("", "")) -> BoundSQL? {
        var (text, bindings) = ("", [Int]())
        for piece in pieces {
            switch piece {
            case .text(let part, let parameters): (text, bindings) = (text + part, bindings + parameters)
            case .list(let parameter): (text, bindings) = (text + "?", bindings + [parameter])
            case .rows(let row, let parameters, _):
                (text, bindings) = (text + marks.0 + "VALUES " + row + marks.1, bindings + parameters)
            }
        }
        let numbers = ParameterNumbers.ofSQLite(SQLText(text))
        guard numbers.max() ?? 0 == bindings.count else { return nil }
        return BoundSQL(text, values: numbers.map { bindings[$0 - 1] })
    }

    private func program(_ bound: BoundSQL) -> [String]? { Self.program(bound, in: self.database) }

    /// Returns all instructions, including those of triggers, with the value of each parameter in place of its number.
    static func program(_ bound: BoundSQL, in database: Database) -> [String]? {
        var values: [Int: Int] = [:]
        for (token, number) in zip(bound.sql.parameters, ParameterNumbers.ofSQLite(bound.sql)) {
            guard let value = bound.values[token], values.updateValue(value, forKey: number) ?? value == value else {
                return nil
            }
        }
        // Without a WITH clause, SQLite runs `INSERT INTO a SELECT * FROM b` as a copy of whole records.
        let prefix = bound.sql.isWord(0, in: ["INSERT", "REPLACE"]) ? "WITH dqlite_unused AS (SELECT 1) " : ""
        var program: [String] = []
        let result: Void? = try? database.rows("EXPLAIN " + prefix + bound.sql.file.text(bound.sql.range)) { row in
            switch row.text(1) {
            case "Variable": program.append("Variable \(values[row.integer(2)] ?? -1) \(row.text(3))")
            // These instructions only describe the statement, and contain parts of its text.
            case "Explain", "Trace": program.append("")
            default: program.append((1...6).map(row.text).joined(separator: " "))
            }
        }
        return result == nil ? nil : program
    }
}
