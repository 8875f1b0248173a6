/// The settings in the file `queries.conf`, which control the generated code.
///
/// Each line is a setting, and `#` starts a comment:
/// ```
/// access: public
/// import: Money
/// type: DATETIME Date unix-seconds
/// column: bookmark.url URL
/// table: bookmark Bookmark
/// dropped: bookmark_audit
/// ignored: bookmark.note
/// accept: 0002_unique_url unique bookmark(url)
/// id: bookmark.id BookmarkID
/// enum: bookmark.state BookmarkState
/// enum: bookmark.priority Priority low normal high
/// function: fold(TEXT) TEXT
/// aggregate: product(REAL) REAL
/// collation: caseless
/// extension: vec0.so
/// ```
struct Configuration {
    /// A setting that gives a column a Swift type.
    struct ColumnType {
        enum Kind: String {
            case column
            /// The type also applies to the columns that refer to this one, and to `:lastid`.
            case id
            /// The type is an enum to generate.
            case `enum`
        }

        var table: String
        var column: String
        var type: TypeSpelling
        var kind: Kind
        /// The names of the enum's cases. If this is empty, the names come from the values.
        var cases: [String]
        var offset: Int
    }

    let file: SourceFile?
    private(set) var access = ""
    private(set) var imports: [String] = []
    /// Swift types, by ``TypeMap/key(_:)`` of the declared type.
    private(set) var types: [String: TypeSpelling] = [:]
    /// The declared types in ``types``, with their places in the file.
    private(set) var declaredTypes: [SourceFile.Word] = []
    private(set) var columns: [ColumnType] = []
    /// The names for the structs of tables.
    private(set) var tables: [(table: String, type: String, offset: Int)] = []
    /// The triggers, indexes, and constraints that a migration may lose, in lowercase.
    private(set) var dropped: Set<String> = []
    /// The columns that a later release can drop.
    private(set) var ignored: [(table: String, column: String, offset: Int)] = []
    /// The findings of ``ReleaseCheck`` that are intended.
    private(set) var accepted: [SourceFile.Word] = []
    private(set) var functions: [(function: DeclaredFunction, offset: Int)] = []
    private(set) var collations: [String] = []
    private(set) var extensions: [SourceFile.Word] = []

    private static let accessLevels = ["internal", "package", "public"]

    init(_ file: SourceFile?, _ diagnostics: inout Diagnostics) {
        self.file = file
        guard let file else { return }
        var offsets: [String: Int] = [:]
        for line in file.lines {
            let words = Self.splittingKey(Array(file.words(in: line).prefix { !$0.text.hasPrefix("#") }))
            guard let first = words.first else { continue }
            do throws(Mistake) {
                guard let subject = try self.apply(first, words.dropFirst()),
                    let earlier = offsets.updateValue(first.offset, forKey: subject)
                else { continue }
                diagnostics.warning(file, earlier, "a later line replaces this setting; remove one of them")
            } catch {
                diagnostics.error(file, error.offset, error.message)
            }
        }
    }

    /// Separates the name of a setting from a value that follows its colon directly.
    private static func splittingKey(_ words: [SourceFile.Word]) -> [SourceFile.Word] {
        guard let first = words.first, case let parts = first.text.split(separator: ":", maxSplits: 1),
            parts.count == 2,
            // An invisible character remains in the name, whose error then explains it.
            parts[1].first?.isASCII == true
        else { return words }
        let key = SourceFile.Word(text: String(parts[0]), offset: first.offset)
        let value = SourceFile.Word(text: String(parts[1]), offset: first.offset + parts[0].utf8.count + 1)
        return [key, value] + words.dropFirst()
    }

    /// - Returns: The subject of the setting, if another line can replace it.
    private mutating func apply(_ key: SourceFile.Word, _ words: ArraySlice<SourceFile.Word>) throws(Mistake) -> String?
    {
        let name = key.text.hasSuffix(":") ? String(key.text.dropLast()) : key.text
        let values = words.map(\.text)
        switch (name, values.count) {
        case ("defaults", 1...):
            // 5 names the only rules. The others would silently give a program other types than it was written for.
            guard values == ["5"] else {
                throw Mistake(
                    words[1].offset,
                    "these rules do not exist; remove this line, and follow \"Typed queries without `defaults: 5`\" "
                        + "in docs/upgrading.md, above all for DATE columns")
            }
            return nil
        case ("access", 1):
            guard Self.accessLevels.contains(values[0]) else {
                throw Mistake(words[1].offset, "expected internal, package, or public")
            }
            self.access = values[0] == "internal" ? "" : values[0] + " "
            return name
        case ("import", 1) where values[0].split(separator: ".").allSatisfy { SwiftName.isIdentifier(String($0)) }:
            self.imports.append(values[0])
            return nil
        case ("type", 2...) where TypeSpelling.joinedInBrackets(words).count > 1:
            return "type " + (try self.addType(TypeSpelling.joinedInBrackets(words)))
        case ("column", 2...), ("id", 2...), ("enum", 2...):
            try self.addColumn(ColumnType.Kind(rawValue: name) ?? .column, Array(words))
            return "column " + values[0].lowercased()
        case ("table", 2...) where SwiftName.isIdentifier(values[values.count - 1]):
            let table: String = try Self.name(words.dropLast())
            self.tables.append((table, values[values.count - 1], words[1].offset))
            return "table " + table.lowercased()
        case ("dropped", 1...):
            self.dropped.insert(try Self.name(words).lowercased())
            return nil
        case ("ignored", 1...):
            let sql = SQLText(values.joined(separator: " "))
            guard sql.count == 3, sql.isSymbol(1, "."), let table = sql.name(0), let column = sql.name(2) else {
                throw Mistake(words[1].offset, "expected one TABLE.COLUMN")
            }
            self.ignored.append((table, column, words[1].offset))
            return nil
        case ("accept", 2...):
            self.accepted.append(SourceFile.Word(text: values.joined(separator: " "), offset: words[1].offset))
            return nil
        case ("function", 1...), ("aggregate", 1...):
            let function = try DeclaredFunction(words, isAggregate: name == "aggregate")
            self.functions.removeAll { ($0.0.name, $0.0.arguments.count) == (function.name, function.arguments.count) }
            self.functions.append((function, words[1].offset))
            return "function \(function.name) \(function.arguments.count)"
        case ("collation", 1...):
            self.collations.append(try Self.name(words))
            return nil
        case ("extension", 1...):
            self.extensions.append(SourceFile.Word(text: values.joined(separator: " "), offset: words[1].offset))
            return nil
        default:
            if let example = Self.examples[name] { throw Mistake(key.offset, "expected \"\(name): \(example)\"") }
            throw Mistake(
                key.offset, "unknown setting \(name)" + Suggestion.hint(for: name, in: Self.examples.keys.sorted()))
        }
    }

    /// Parses a name in SQL, which can have quotes.
    private static func name(_ words: ArraySlice<SourceFile.Word>) throws(Mistake) -> String {
        let sql = SQLText(words.map(\.text).joined(separator: " "))
        guard let name = sql.count == 1 ? sql.name(0) : words.count == 1 ? words.first?.text : nil else {
            throw Mistake(words[words.startIndex].offset, "expected one name; put a name with spaces in double quotes")
        }
        return name
    }

    private mutating func addType(_ words: [SourceFile.Word]) throws(Mistake) -> String {
        // A declared type can have several words. Unlike a Swift type, a form starts with a lowercase letter.
        let last = words[words.count - 1].text
        let hasForm = words.count > 2 && last.first?.isLowercase == true && !last.contains { $0 == "_" || $0 == "." }
        let count = words.count - (hasForm ? 2 : 1)
        let declared = TypeMap.key(words[..<count].map(\.text).joined(separator: " "))
        self.types[declared] = try Self.type(words[count...])
        self.declaredTypes.append(SourceFile.Word(text: declared, offset: words[0].offset))
        return declared
    }

    private mutating func addColumn(_ kind: ColumnType.Kind, _ words: [SourceFile.Word]) throws(Mistake) {
        let parts = words[0].text.split(separator: ".")
        guard parts.count == 2 else { throw Mistake(words[0].offset, "expected TABLE.COLUMN") }
        let cases = kind == .enum ? words[2...] : []
        for word in kind == .enum ? words[1...] : [] where !SwiftName.isName(word.text) {
            throw Mistake(word.offset, "\(word.text) cannot be the name of an enum or a case")
        }
        self.columns.append(
            ColumnType(
                table: String(parts[0]), column: String(parts[1]),
                type: kind == .enum ? TypeSpelling(name: words[1].text) : try Self.type(words[1...]), kind: kind,
                cases: cases.map(\.text), offset: words[0].offset))
    }

    /// Parses a type. The schema determines whether a column can be NULL, so a question mark is part of the type.
    private static func type(_ words: ArraySlice<SourceFile.Word>) throws(Mistake) -> TypeSpelling {
        var type = try TypeSpelling(words)
        if type.isOptional == true, type.form == nil { type.name += "?" }
        return type
    }

    private static let examples = [
        "access": "public", "import": "MODULE",
        "type": "DECLARED_TYPE SWIFT_TYPE", "table": "TABLE SWIFT_TYPE", "dropped": "TRIGGER_OR_INDEX",
        "column": "TABLE.COLUMN SWIFT_TYPE", "id": "TABLE.COLUMN SWIFT_TYPE", "enum": "TABLE.COLUMN SWIFT_TYPE",
        "function": "NAME(TYPE, …) TYPE", "aggregate": "NAME(TYPE, …) TYPE", "collation": "NAME", "extension": "PATH",
        "ignored": "TABLE.COLUMN", "accept": "MIGRATION FINDING",
    ]
}
