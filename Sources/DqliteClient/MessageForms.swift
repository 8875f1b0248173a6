import DqliteProtocol
import DqliteSQL

/// The messages of SQLite that a description may show, because their forms tell which parts can be values.
///
/// Any other message stays hidden. In a form, these characters stand for parts of the message:
///
/// | Character | Part | It is shown |
/// | --- | --- | --- |
/// | `#` | A count | Always |
/// | `*` | Names | Unless the statement has that name as a string, as in `IN 'text'` |
/// | `^` | A name or a token, which can also come from a value | If the statement has it outside of its literals |
/// | `…` | A value | Never |
enum MessageForms {
    /// Returns a message with `…` in place of values, or `nil` if its form is unknown.
    static func safePart(of message: String, code: UInt64, sql: String?) -> String? {
        if self.fixed.contains(message) { return message }
        // A trigger can raise any message, but has another code.
        let forms: [String] =
            code & 0xff == FailureCode.error ? self.ofErrors : code == 3091 ? self.ofStrictTables : []
        for form in forms {
            guard let parts = self.parts(of: message, in: form) else { continue }
            let statement = Statement(sql ?? "")
            return parts.map { marker, text in
                switch marker {
                case "*" where statement.hasAsString(text), "^" where !statement.hasAsCode(text), "…": "…"
                default: text
                }
            }.joined()
        }
        return nil
    }

    /// Splits a message into the words of a form and its variable parts, or returns `nil` if it has another form.
    private static func parts(of message: String, in form: String) -> [(marker: Character?, text: String)]? {
        let markers: [Character] = form.filter { "#*^…".contains($0) }.map { $0 }
        let words: [Substring] = form.split(omittingEmptySubsequences: false) { "#*^…".contains($0) }
        guard message.utf8.starts(with: words[0].utf8) else { return nil }
        var rest: ArraySlice<UInt8> = Array(message.utf8).dropFirst(words[0].utf8.count)
        var parts: [(marker: Character?, text: String)] = [(nil, String(words[0]))]
        for (index, marker) in markers.enumerated() {
            let next: [UInt8] = Array(words[index + 1].utf8)
            let found: Int? =
                index < markers.count - 1
                ? rest.firstRange(of: next)?.lowerBound
                : rest.suffix(next.count).elementsEqual(next) ? rest.endIndex - next.count : nil
            guard let end = found else { return nil }
            let text = String(decoding: rest[..<end], as: UTF8.self)
            // A count can be an ordinal, such as "2nd".
            guard marker != "#" || text.first?.isNumber == true && text.utf8.count <= 6 else { return nil }
            parts += [(marker, text), (nil, String(words[index + 1]))]
            rest = rest[(end + next.count)...]
        }
        return parts
    }

    /// The tokens of the failed statement.
    private struct Statement {
        private var code: Set<String> = []
        private var strings: Set<String> = []
        /// Whether a quote seems to have ended a string too early, as in `'it's'`, so that its rest looks like SQL.
        private var hasStrayQuote = false

        init(_ sql: String) {
            SQLText.withBytes(of: sql) { sql in
                for token in SQLTokens(sql) {
                    switch token.kind {
                    case .word, .symbol, .semicolon, .parameter: self.code.insert(token.text(in: sql))
                    case .quotedName: self.code.insert(String(decoding: token.unquoted(in: sql), as: UTF8.self))
                    case .string:
                        self.strings.insert(String(decoding: token.unquoted(in: sql), as: UTF8.self))
                        let next: UInt8? = sql.dropFirst(token.range.upperBound).first
                        if !token.isClosed || next.map(SQLToken.isInWord) == true { self.hasStrayQuote = true }
                    default: break
                    }
                }
            }
        }

        func hasAsString(_ name: String) -> Bool {
            !self.code.contains(name)
                && (self.strings.contains(name) || self.strings.contains(String(name.trimmingPrefix("main."))))
        }

        func hasAsCode(_ text: String) -> Bool {
            if self.hasStrayQuote { return false }
            if self.code.contains(text) { return true }
            let names: [String] = text.split(separator: ".", omittingEmptySubsequences: false).map(String.init)
            // The statement does not have the names in its triggers.
            let isOfTrigger: Bool = names.count == 2 && ["new", "old"].contains(names[0].lowercased())
            return isOfTrigger ? names[1].utf8.allSatisfy(SQLToken.isInWord) : names.allSatisfy(self.code.contains)
        }
    }

    private static let ofStrictTables: [String] = ["cannot store * value in * column *"]

    private static let ofErrors: [String] = [
        // Syntax
        "near \"^\": syntax error", "unrecognized token: \"^\"", "hex literal too big: …", "oversized integer: …",
        "a JOIN clause is required before *", "unknown join type: ^", "unknown table option: ^",
        "ORDER BY clause should come after * not before", "LIMIT clause should come after * not before",
        "variable number must be between ?1 and ?#",
        // Names. A full-text query can name a column too.
        "no such column: \"…\" - should this be a string literal in single-quotes?", "no such column: \"^\"",
        "no such column: ^",
        "no such table: *", "no such function: *", "unknown function: *", "no such collation sequence: *",
        "no such module: *", "no such index: *", "no such view: *", "no such trigger: *", "no such window: *",
        "no such savepoint: ^", "unknown database ^", "ambiguous column name: *", "ambiguous reference to * in USING()",
        "cannot join using column * - column not present in both tables", "duplicate WITH table name: *",
        "circular reference: *", "multiple references to recursive table: *", "view * is circularly defined",
        "table * has no column named *", "'*' is not a function",
        // Counts
        "# values for # columns", "# columns assigned # values", "table * has # columns but # values were supplied",
        "table * has # values for # columns", "expected # columns for '*' but got #",
        "sub-select returns # columns - expected #", "IN(...) element has # term - expected #",
        "IN(...) element has # terms - expected #",
        "SELECTs to the left and right of * do not have the same number of result columns",
        "# ORDER BY term out of range - should be between 1 and #",
        "# GROUP BY term out of range - should be between 1 and #",
        "# ORDER BY term does not match any column in the result set",
        "# ON CONFLICT clause does not match any PRIMARY KEY or UNIQUE constraint",
        "too many SQL variables*", "too many terms in *", "too many columns *", "at most # tables in a join",
        "Expression tree is too large (maximum depth #)", "LIKE or GLOB pattern too complex*",
        // Functions
        "wrong number of arguments to function *", "misuse of aggregate*", "misuse of aliased *",
        "misuse of window function *", "FILTER may not be used with non-aggregate *",
        "^() may not be used as a window function", "unsafe use of *", "non-deterministic use of *",
        "JSON path error near …", "bad JSON path: …", "fts5: syntax error near …", "unknown special query: …",
        "malformed MATCH expression: …", "unable to use function * in the requested context",
        // Writes
        "cannot modify * because it is a view", "cannot INSERT into generated column *",
        "cannot UPDATE generated column *", "table * may not be modified", "foreign key mismatch - *",
        "UPSERT not implemented for virtual table *",
        // Changes of the schema
        "table * already exists", "view * already exists", "index * already exists", "trigger * already exists",
        "there is already a table named *", "there is already an index named *",
        "there is already another table or index with this name: *", "duplicate column name: *",
        "table * has more than one primary key", "PRIMARY KEY missing on table *", "missing datatype for *",
        "unknown datatype for *", "default value of column * is not constant",
        "unknown column * in foreign key definition", "foreign key on * should reference only one column of table *",
        "cannot drop column *", "cannot drop PRIMARY KEY column: *", "cannot drop UNIQUE column: *",
        "use DROP TABLE to delete table *", "use DROP VIEW to delete view *", "view * may not be altered",
        "table * may not be altered", "table * may not be dropped", "table * may not be indexed",
        "object name reserved for internal use: *", "cannot create BEFORE trigger on view: *",
        "cannot create AFTER trigger on view: *", "cannot create INSTEAD OF trigger on table: *",
        "subqueries prohibited in *", "parameters prohibited in *", "non-deterministic functions prohibited in *",
        "generated column loop on *", "error in table *", "error in view *", "error in index *", "error in trigger *",
    ]

    /// The messages that have no variable part.
    private static let fixed: Set<String> = [
        // Statements
        "incomplete input", "parser stack overflow", "no tables specified", "row value misused", "no query solution",
        "all VALUES must have the same number of terms", "HAVING clause on a non-aggregate query",
        "aggregate functions are not allowed in the GROUP BY clause",
        "DISTINCT aggregates must have exactly one argument", "DISTINCT is not supported for window functions",
        "a NATURAL join may not have an ON or USING clause", "ON clause references tables to its right",
        "recursive aggregate queries not supported", "cannot use window functions in recursive queries",
        "unsupported frame specification", "ORDER BY without LIMIT on DELETE", "ORDER BY without LIMIT on UPDATE",
        "ON CONFLICT clause does not match any PRIMARY KEY or UNIQUE constraint", "cannot UPSERT a view",
        "RETURNING may not use \"TABLE.*\" wildcards", "RAISE() may only be used within a trigger-program",
        // Values
        "FOREIGN KEY constraint failed", "datatype mismatch", "integer overflow", "malformed JSON",
        "JSON cannot hold BLOB values", "json_object() labels must be TEXT",
        "json_object() requires an even number of arguments", "ESCAPE expression must be a single character",
        "unterminated string", "too many levels of trigger recursion",
        // Transactions
        "cannot start a transaction within a transaction", "cannot commit - no transaction is active",
        "cannot rollback - no transaction is active", "cannot VACUUM from within a transaction",
        // Changes of the schema
        "Cannot add a PRIMARY KEY column", "Cannot add a UNIQUE column", "Cannot add a column to a view",
        "Cannot add a NOT NULL column with default value NULL", "Cannot add a column with non-constant default",
        "Cannot add a REFERENCES column with non-NULL default value", "cannot add a STORED column",
        "CHECK constraint failed", "NOT NULL constraint failed",
        "AUTOINCREMENT is only allowed on an INTEGER PRIMARY KEY", "AUTOINCREMENT not allowed on WITHOUT ROWID tables",
        "expressions prohibited in PRIMARY KEY and UNIQUE constraints",
        "generated columns cannot be part of the PRIMARY KEY", "cannot use DEFAULT on a generated column",
        "index associated with UNIQUE or PRIMARY KEY constraint cannot be dropped",
        "number of columns in foreign key does not match the number of columns in the referenced table",
        "parameters are not allowed in views", "trigger cannot use variables", "cannot use RETURNING in a trigger",
        "views may not be indexed", "virtual tables may not be altered", "virtual tables may not be indexed",
        "cannot create triggers on virtual tables", "unable to identify the object to be reindexed",
    ]
}
