/// An enum for a column with `CHECK (column IN (…))`, or for the argument that chooses an order.
struct ColumnEnum {
    let name: String
    /// Whether the CHECK continues with an alternative other than NULL.
    let allowsOtherValues: Bool
    /// The values as a list in SQL.
    let list: String
    private let rawType: String
    /// The cases, with their values as Swift literals.
    private let cases: [(name: String, value: String)]

    /// Reads the values from the definition of the table.
    init(_ setting: Configuration.ColumnType, _ database: Database) throws(Mistake) {
        let sql = database.definitions(of: setting.table).first ?? SQLText("")
        let column = setting.column.lowercased()
        let start = sql.tokens.indices.first { index in
            sql.isWord(index, "CHECK") && sql.isSymbol(index + 1, "(") && sql.name(index + 2)?.lowercased() == column
                && sql.isWord(index + 3, "IN") && sql.isSymbol(index + 4, "(")
        }
        guard let start else {
            throw Mistake(setting.offset, "\(setting.table).\(setting.column) needs CHECK (\(setting.column) IN (…))")
        }
        let list = start + 5..<sql.end(from: start + 5, depth: sql.depths[start] + 2)
        let depth = sql.depths[start] + 1
        self.allowsOtherValues = (list.upperBound..<sql.end(from: start + 2, depth: depth)).contains { index in
            let testsNull =
                sql.isWord(index + 2, "ISNULL") || (sql.isWord(index + 2, "IS") && sql.isWord(index + 3, "NULL"))
            return sql.depths[index] == depth && sql.isWord(index, "OR")
                && !(sql.name(index + 1)?.lowercased() == column && testsNull)
        }
        let items = list.split { sql.isSymbol($0, ",") }.map(Array.init).filter { !sql.isWord($0[0], "NULL") }
        let texts = items.compactMap { $0.count == 1 && sql.tokens[$0[0]].kind != .word ? sql.name($0[0]) : nil }
        let isText = texts.count == items.count
        let values = isText ? texts : items.compactMap { Self.integer($0.map { sql.text($0) }.joined()) }
        guard values.count == items.count, !values.isEmpty else {
            throw Mistake(setting.offset, "the values of an enum must be all text or all integers")
        }
        guard Set(values).count == values.count else {
            throw Mistake(setting.offset, "the values of an enum must differ")
        }
        if !isText, setting.cases.isEmpty {
            throw Mistake(setting.offset, "integers have no names; add a name for each value to this line")
        }
        if !setting.cases.isEmpty, setting.cases.count != values.count {
            throw Mistake(
                setting.offset, "the column has \(values.count) values, but this line has \(setting.cases.count) names")
        }
        self.list = (isText ? values.map(Schema.quoted) : values).joined(separator: ", ")
        self.name = setting.type.name
        self.rawType = isText ? "String" : "Int"
        var cases: [(name: String, value: String)] = []
        for (index, value) in values.enumerated() {
            let name = setting.cases.isEmpty ? SwiftName.variable(value) : setting.cases[index]
            guard let name, !cases.contains(where: { $0.name == name }) else {
                throw Mistake(
                    setting.offset, "\(SwiftFile.quoted(value)) needs a name of its own; name all values on this line")
            }
            cases.append((name, isText ? SwiftFile.quoted(value) : value))
        }
        self.cases = cases
    }

    /// Returns `nil` if Swift has no distinct names for the texts.
    init?(name: String, texts: [String]) {
        let plain: [String?] = texts.map(SwiftName.variable)
        let names: [String] = zip(texts, plain).compactMap { text, name in
            // In an optional, Swift would take `.none` for `nil`.
            if let name, plain.count(where: { $0 == name }) == 1 || name == text { return name == "none" ? nil : name }
            // Backticks tell `-name` from `name`.
            let isName: Bool = text.utf8.allSatisfy { (0x20..<0x7f).contains($0) && !"`\\".utf8.contains($0) }
            return isName && text.contains { $0.isLetter || $0.isNumber } ? "`\(text)`" : nil
        }
        guard Set(names).count == texts.count else { return nil }
        self.name = name
        self.allowsOtherValues = false
        self.list = texts.map(Schema.quoted).joined(separator: ", ")
        self.rawType = "String"
        self.cases = zip(names, texts).map { ($0, SwiftFile.quoted($1)) }
    }

    /// Returns an integer of SQL, such as `-1` or `0x10`, as a Swift literal, or `nil` if the text is no integer.
    private static func integer(_ text: String) -> String? {
        (text.lowercased().hasPrefix("0x") ? Int(text.dropFirst(2), radix: 16) : Int(text)).map { "\($0)" }
    }

    /// Returns `true` if another enum has the same cases and values.
    func hasSameCases(as other: ColumnEnum) -> Bool {
        self.rawType == other.rawType && self.cases.elementsEqual(other.cases, by: ==)
    }

    func write(_ file: inout SwiftFile, _ access: String) {
        file.line()
        let head = "\(access)nonisolated enum \(self.name)"
        file.block("\(head): \(self.rawType), CaseIterable, Codable, DqliteCodable") { file in
            for (name, value) in self.cases {
                let isSame = value == "\"\(name.filter { $0 != "`" })\""
                file.line("case \(SwiftName.escaped(name))\(isSame ? "" : " = \(value)")")
            }
        }
    }
}
