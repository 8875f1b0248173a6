/// Reports columns whose values do not fit their Swift types, at the first statement that uses them.
final class ColumnChecks {
    /// A parameter or a result that comes from a column.
    struct Use {
        /// The index in ``Schema/columns``.
        var column: Int
        var type: SwiftType
        var isAnnotated: Bool
        var offset: Int
    }

    private let schema: Schema
    private let database: Database
    /// A database for evaluating expressions. In the other one, the date functions are only declared.
    let scratch = Database()
    private var checked: [Int: Set<SwiftType>] = [:]
    /// The declared types that have had their warning.
    private var unknownTypes: Set<String> = []

    /// Types of other databases, with the Swift types that suit them.
    private static let proposals: [String: String] = [
        "TIMESTAMPTZ": "Date", "TIMESTAMP WITH TIME ZONE": "Date", "TIMESTAMP WITHOUT TIME ZONE": "Date",
        "SERIAL": "Int", "SMALLSERIAL": "Int", "BIGSERIAL": "Int", "BYTEA": "[UInt8]",
    ]

    init(_ schema: Schema, _ database: Database) {
        self.schema = schema
        self.database = database
    }

    func check(_ use: Use, in file: SourceFile, _ diagnostics: inout Diagnostics) {
        let column = self.schema.columns[use.column]
        let isGuess = !use.isAnnotated && !column.isConfigured
        guard isGuess || use.type != .string, self.checked[use.column, default: []].insert(use.type).inserted else {
            return
        }
        if isGuess, use.type == .value, !self.schema.types.isKnown(column.declaredType),
            self.unknownTypes.insert(TypeMap.keys(column.declaredType)[1]).inserted
        {
            diagnostics.warning(file, use.offset, self.unknownType(column))
        }
        let problems: [(kind: String, text: String?)] = [
            ("type", (isGuess ? self.unindexed(column) : nil) ?? self.conversion(column, use.type)),
            ("default", self.otherDefault(column, use.type)),
        ]
        for case (let kind, let text?) in problems {
            diagnostics.finding(file, use.offset, "\(column.fullName) \(text)", key: "\(column.fullName) \(kind)")
        }
    }

    private func setting(_ column: Schema.Column, _ type: String) -> String {
        "add \"column: \(column.table).\(column.name) \(type)\" to queries.conf"
    }

    private func unknownType(_ column: Schema.Column) -> String {
        let declared: String = TypeMap.keys(column.declaredType)[1]
        let line = "type: \(declared)"
        return
            "\(column.fullName) has the unknown type \(column.declaredType), so each value is an unchecked "
            + "DqliteValue; add \"\(line) \(Self.proposals[declared] ?? "TYPE")\" to queries.conf, or "
            + "\"\(line) DqliteValue\" to keep that"
    }

    private func unindexed(_ column: Schema.Column) -> String? {
        guard column.declaredType.isEmpty, self.schema.table(column.table)?.isVirtual == true,
            let sql = self.database.definitions(of: column.table).first,
            sql.tokens.indices.contains(where: {
                sql.name($0)?.lowercased() == column.name.lowercased()
                    && (sql.isWord($0 + 1, "UNINDEXED") || sql.isWord($0 - 2, "NOTINDEXED")
                        || sql.isSymbol($0 - 1, "+"))
            })
        else { return nil }
        return "is not indexed and can contain any type, but is treated as text; " + self.setting(column, "TYPE")
    }

    /// Describes how the affinity of a column changes the values of a type.
    private func conversion(_ column: Schema.Column, _ type: SwiftType) -> String? {
        // A REAL keeps 15 digits, which is enough for a column such as DECIMAL(10, 2).
        let digits: Int? = Int(
            TypeMap.key(column.declaredType).drop { $0 != "(" }.dropFirst().prefix(while: \.isNumber))
        if type.name == "Decimal", type.form ?? .standard == .standard, digits ?? .max > 15,
            self.stored("'1.5'", in: column)?.classes != .text
        {
            return "has the type \(column.declaredType), so SQLite rounds a Decimal to about 15 digits; declare it as "
                + "TEXT, or with a type that contains TEXT, such as DECIMAL_TEXT"
        }
        if type.name == SwiftType.money.name, self.stored("1", in: column)?.classes != .integer {
            return
                "has the type \(column.declaredType), so SQLite does not store cents as an INTEGER; "
                + "declare it as INTEGER"
        }
        if type.isCents, TypeMap().type(declared: column.declaredType).classes == .number,
            case let key = TypeMap.key(column.declaredType),
            !key.contains("(") || key.contains(",") && !key.hasSuffix(",0)")
        {
            return "has the type \(column.declaredType), which suggests whole units, but a stored 20.00 is read as 20 "
                + "cents; convert the amounts to cents in a column that is declared as INTEGER"
        }
        // Only the affinities INTEGER and REAL are for numbers. DATETIME has NUMERIC.
        if ["Date", "DqliteDay"].contains(type.name), type.form == nil, column.type.name == type.name,
            self.otherDefault(column, type) == nil,
            ["INT", "REAL", "FLOA", "DOUB"].contains(where: { column.declaredType.uppercased().contains($0) }),
            self.stored("1", in: column)?.classes != .text
        {
            return "has the type \(column.declaredType), but a \(type.name) is text, which nodes refuse there; "
                + self.setting(column, "Date unix-seconds") + " after converting any text in the column, or the type "
                + (type.name == "Date" ? "\"Date standard\"" : "\"Date day\"") + " to keep text"
        }
        guard let form = type.form, form.classes.isSubset(of: .number), self.stored("1", in: column)?.classes == .text
        else { return nil }
        return "has the type \(column.declaredType), so SQLite stores the form \(form.rawValue) as text; declare it as "
            + (form.classes == .integer ? "INTEGER" : "REAL")
    }

    /// Describes how the default of a column differs from the values of a type.
    private func otherDefault(_ column: Schema.Column, _ type: SwiftType) -> String? {
        guard let expression = column.defaultValue, type.form != .standard,
            let (classes, text) = self.stored(expression, in: column), classes != .null
        else { return nil }
        let start = "has the default \(expression), which stores "
        if type.form != .json, type.name == "Date" || type.name == "UUID" {
            let form = type.name == "Date" ? StoredForm.ofDate(classes, text) : Self.uuidForm(classes, text)
            let expected = type.form ?? .standard
            // Numeric affinity stores a REAL without a fraction as an INTEGER.
            if form == expected || (form == .unixSeconds && expected == .unixReal) { return nil }
            if text == "0", expected.classes.isSubset(of: .number) { return nil }
            var advice: String =
                form.map { self.setting(column, "\(type.name) \($0.rawValue)") } ?? "change the default or the type"
            // The author has chosen the form, probably for the values that statements store.
            if column.isConfigured, type.form != nil, let now = TimeChecks.now[expected] {
                advice =
                    "if any row gets that default, change it to (\(now)) in a new migration, and convert those rows"
            }
            return start + "another form than the \(expected.rawValue) form of \(type.name), so comparisons are wrong; "
                + advice
        }
        let expected: [String: StorageClasses] = [
            "Bool": .integer, "Int": .integer, "Double": .number, "String": .text, "[UInt8]": .blob, "Data": .blob,
            "DqliteDay": .text, "DqliteMoney": .integer,
        ]
        guard type.form == nil, let expected = expected[type.name],
            !classes.isSubset(of: expected) || (type.name == "DqliteDay" && StoredForm.ofDate(classes, text) != .day)
        else { return nil }
        return start + "a value that is not a valid \(type.name); change the default, or "
            + self.setting(column, "TYPE")
    }

    /// Returns the value that a column stores for an expression, after SQLite has applied its affinity.
    private func stored(_ expression: String, in column: Schema.Column) -> (classes: StorageClasses, text: String)? {
        var result: (StorageClasses, String)?
        let classes: [String: StorageClasses] = ["integer": .integer, "real": .real, "text": .text, "blob": .blob]
        // In a STRICT table, ANY has no affinity.
        let type = column.declaredType.uppercased() == "ANY" ? "" : column.declaredType
        let declared = type.isEmpty ? "" : type.enclosed(in: "\"")
        // A default such as `none` or `"none"` is a string, but only without parentheses.
        let value = SQLText(expression).count == 1 ? expression : "(\(expression)\n)"
        try? self.scratch.run("CREATE TABLE probe (value \(declared) DEFAULT \(value))")
        try? self.scratch.run("INSERT INTO probe DEFAULT VALUES")
        try? self.scratch.rows("SELECT typeof(value), iif(typeof(value) = 'blob', hex(value), value) FROM probe") {
            result = (classes[$0.text(0)] ?? .null, $0.text(1))
        }
        try? self.scratch.run("DROP TABLE probe")
        return result
    }

    private static func uuidForm(_ classes: StorageClasses, _ text: String) -> StoredForm? {
        if classes == .blob { return text.utf8.count == 32 ? .blob : nil }
        guard text.split(separator: "-").map(\.utf8.count) == [8, 4, 4, 4, 12] else { return nil }
        return text == text.lowercased() ? .standard : .uppercase
    }
}
