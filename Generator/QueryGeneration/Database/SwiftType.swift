/// The Swift type of a column or a parameter.
struct SwiftType: Hashable, Sendable {
    /// The type's name, without a question mark.
    var name: String
    /// The storage classes that values of the type have in the database, without NULL.
    var classes: StorageClasses
    /// The form that a setting or an annotation has chosen.
    var form: StoredForm?

    /// A value of any storage class, including NULL.
    static let value = SwiftType(name: "DqliteValue", classes: .any.notNull)
    static let bool = SwiftType(name: "Bool", classes: .integer)
    static let string = SwiftType(name: "String", classes: .text)
    static let money = SwiftType(name: "DqliteMoney", classes: .integer)

    var isCents: Bool { ValueType(self, isOptional: false).isCents }

    /// Whether the type can represent NULL, and therefore needs no optional.
    var includesNull: Bool { self == .value }

    /// The storage classes that a parameter of this type is sent as. An annotation keeps the ``classes`` of its column.
    var boundClasses: StorageClasses {
        switch self.name {
        case _ where self.form != nil: self.classes
        case "String": .text
        case "Bool", "Int", "Int8", "Int16", "Int32", "Int64", "UInt", "UInt8", "UInt16", "UInt32", "UInt64": .integer
        case Self.money.name: .integer
        case "Double", "Float": .real
        case "[UInt8]", "Data", "ByteBuffer": .blob
        default: self.classes
        }
    }

    func spelled(isOptional: Bool) -> String { isOptional && !self.includesNull ? self.name + "?" : self.name }
}

/// Maps declared types and storage classes to Swift types.
struct TypeMap {
    /// Types from the configuration, by ``key(_:)``.
    private let configured: [String: TypeSpelling]

    init(_ configured: [String: TypeSpelling] = [:]) { self.configured = configured }

    /// Returns a declared type in uppercase, with single spaces between its words and none in its size.
    static func key(_ declared: String) -> String {
        let full = declared.uppercased()
        let name = full.prefix { $0 != "(" }
        return name.split(whereSeparator: \.isWhitespace).joined(separator: " ")
            + full[name.endIndex...].filter { !$0.isWhitespace }
    }

    /// Returns the keys that apply to a declared type: with its size, and without.
    static func keys(_ declared: String) -> [String] {
        let key = self.key(declared)
        return [key, String(key.prefix { $0 != "(" })]
    }

    private static let known: [String: SwiftType] = [
        "BOOL": .bool, "BOOLEAN": .bool,
        "DATE": SwiftType(name: "DqliteDay", classes: .text),
        "DATETIME": SwiftType(name: "Date", classes: .text),
        "TIMESTAMP": SwiftType(name: "Date", classes: .text),
        "JSON": .string,
        "UUID": SwiftType(name: "UUID", classes: .text),
        "NUMERIC": SwiftType(name: "Double", classes: .number),
        "DECIMAL": SwiftType(name: "Double", classes: .number),
    ]

    /// Returns the Swift type for a declared type such as `VARCHAR(20)`.
    func type(declared: String) -> SwiftType {
        let keys = Self.keys(declared)
        let standard = Self.known[keys[1]] ?? Self.typeByAffinity(keys[0])
        return (self.configured[keys[0]] ?? self.configured[keys[1]])?.applied(to: standard) ?? standard
    }

    /// Returns `false` for a declared type that neither the generator, SQLite, nor a setting gives a meaning.
    func isKnown(_ declared: String) -> Bool {
        let keys = Self.keys(declared)
        return ["", "ANY"].contains(keys[0]) || keys.contains { self.configured[$0] != nil }
            || self.type(declared: declared) != .value
    }

    /// Returns the Swift type for a declared type, according to SQLite's rules for column affinity.
    private static func typeByAffinity(_ declared: String) -> SwiftType {
        func contains(_ part: String) -> Bool { declared.utf8.count >= part.utf8.count && declared.contains(part) }
        if contains("INT") { return SwiftType(name: "Int", classes: .integer) }
        if contains("CHAR") || contains("CLOB") || contains("TEXT") { return .string }
        if contains("BLOB") { return SwiftType(name: "[UInt8]", classes: .blob) }
        if contains("REAL") || contains("FLOA") || contains("DOUB") { return SwiftType(name: "Double", classes: .real) }
        return .value
    }

    /// Returns the Swift type for a value that is not from a column.
    func type(of classes: StorageClasses) -> SwiftType {
        switch classes.notNull {
        case .integer: self.type(declared: "INTEGER")
        case .real: self.type(declared: "REAL")
        case .number: SwiftType(name: self.type(declared: "REAL").name, classes: .number)
        case .text: self.type(declared: "TEXT")
        case .blob: self.type(declared: "BLOB")
        default: .value
        }
    }
}
