internal import CDqliteSQLite
internal import DqliteProtocol

/// The functions, collations, and modules that a node has from its application and its extensions.
///
/// Every connection gets them from ``register(on:progress:)``.
package struct Definitions: Sendable {
    /// One of the definitions with a name.
    struct Item: Hashable {
        var key: DefinitionKey
        /// The number of arguments of a function, or -1 for any number.
        var argumentCount: Int32 = 0
        /// Whether the function is one of those that SQLite registers for the whole process.
        var isBuiltIn = false
        /// Whether the author has marked it as unsafe for SQL from others, such as a function that reads files.
        var isDirectOnly = false
    }

    package static let none = Definitions()
    /// The limits for the names, which a record can list, and for the definitions with all their overloads.
    static let maximumCounts = (names: 2000, overloads: 20_000)

    /// The definitions of the SQLite library that is running.
    static let ofSQLite: [DefinitionKey: [Item]] = {
        guard let items = try? PlainDatabase.inMemory().definedItems() else { fatalError("SQLite has no memory") }
        return Dictionary(grouping: items, by: \.key)
    }()

    /// No schema names its uses of BINARY, and the engine answers the functions for each session.
    static let reserved =
        [DefinitionKey(.collation, "binary")] + Authorizer.ownFunctions.map { DefinitionKey(.function, $0) }

    private var code: [Definition] = []
    private var extensions: [LoadedExtension] = []
    private var items: [Item] = []
    let marks = ModuleMarks()
    /// The definitions that connections get, with their versions.
    package private(set) var record = DefinitionRecord()
    /// The names that connections cannot use, neither with the node's definition nor with SQLite's.
    private(set) var withheld: Set<DefinitionKey> = []
    /// The names that both the node and SQLite define.
    private(set) var replacements: Set<DefinitionKey> = []
    /// Whether ``withheld`` has all names that a database means in another way, because its record was at hand.
    private(set) var followsRecord = false
    /// Patterns for LIKE that match the operands of the instructions which use one of the collations.
    private(set) var collationPatterns: [String] = []

    private init() {}

    /// Checks the definitions, and loads the extensions. Blocks on disk I/O.
    ///
    /// - Parameter extensions: The path of each library, and its version or `nil` for the checksum of the file.
    package init(_ code: [Definition], extensions: [(path: String, version: UInt64?)]) throws(EngineError) {
        guard !code.isEmpty || !extensions.isEmpty else { return }
        for definition in code { try self.add(definition) }
        for (path, version) in extensions { try self.add(try LoadedExtension(path: path, version: version)) }
        if let key = Self.reserved.first(where: { self.record.versions[$0] != nil }) {
            throw Self.mistake("no definition can replace \(key), because the node itself relies on it")
        }
        let (names, overloads) = Self.maximumCounts
        guard self.record.versions.count <= names, self.items.count <= overloads else {
            throw Self.mistake(
                "a node can have at most \(names) functions, collations, and modules, with \(overloads) overloads")
        }
        self.replacements = Set(self.record.versions.keys.filter { Self.ofSQLite[$0] != nil })
        self.withhold(self.items.filter(\.isDirectOnly).map(\.key))
        // EXPLAIN shortens the name of a collation to 18 bytes.
        self.collationPatterns = self.items.filter { $0.key.kind == .collation }.map { item in
            "%" + String(decoding: item.key.name.utf8.prefix(18).prefix { $0 < 0x80 }, as: UTF8.self) + "%"
        }
    }

    private mutating func add(_ definition: Definition) throws(EngineError) {
        let (key, version) = (definition.key, UInt64(clamping: definition.version))
        let item = Item(key: key, argumentCount: Int32(clamping: definition.argumentCount))
        guard (1...255).contains(key.name.utf8.count), !key.name.utf8.contains(0) else {
            throw Self.mistake("the name of \(key) must have 1 to 255 bytes, and no NUL")
        }
        guard version > 0 else { throw Self.mistake("the version of \(key) must be at least 1") }
        guard !self.items.contains(item), self.record.versions[key] ?? version == version else {
            throw Self.mistake("\(key) is defined twice; overloads need the same version and other arguments")
        }
        self.code.append(definition)
        self.items.append(item)
        self.record.versions[key] = version
    }

    private mutating func add(_ library: LoadedExtension) throws(EngineError) {
        guard !self.extensions.contains(where: { $0.path == library.path }) else {
            throw Self.mistake("the extension \(library.path) is named twice")
        }
        let written = Set(self.code.map(\.key))
        for key in Set(library.contents.map(\.key)).sorted() {
            guard !written.contains(key) else {
                throw Self.mistake("the extension \(library.path) defines \(key), which the node already has")
            }
            // As in plain SQLite, the later library wins. Overloads of the earlier one can remain, so both count.
            let both = self.record.versions[key].map { max(1, ($0 &* 1_000_003 &+ library.version) & UInt64(Int.max)) }
            self.record.versions[key] = both ?? library.version
        }
        self.items += library.contents
        self.extensions.append(library)
    }

    /// Whether connections get nothing.
    package var isEmpty: Bool { self.code.isEmpty && self.extensions.isEmpty }

    var hasModules: Bool { self.items.contains { $0.key.kind == .module } }

    /// Returns `true` if the node or SQLite has a function that accepts this number of arguments.
    package func hasFunction(_ name: String, argumentCount: Int) -> Bool {
        let key = DefinitionKey(.function, name)
        return !self.withheld.contains(key)
            && (self.items.filter { $0.key == key } + Self.ofSQLite[key, default: []]).contains {
                $0.argumentCount < 0 || $0.argumentCount == argumentCount
            }
    }

    /// Returns `true` if the node or SQLite has a definition with this name that clients may use.
    package func has(_ key: DefinitionKey) -> Bool {
        (self.record.versions[key] != nil || Self.ofSQLite[key] != nil) && !self.withheld.contains(key)
            && self.marks[key] != true
    }

    /// Returns the names of a database's record that would resolve to another definition on this node.
    package func conflicts(with record: DefinitionRecord) -> Set<DefinitionKey> {
        let others = record.versions.filter { key, version in
            self.record.versions[key].map { $0 != version } ?? (Self.ofSQLite[key] != nil)
        }
        return Set(others.keys)
    }

    /// Returns only those definitions with which the indexes of a database are known to be built.
    func matching(_ record: DefinitionRecord) -> Definitions {
        self.without(self.conflicts(with: record).union(self.record.keys(missingIn: record)))
    }

    /// Returns the definitions for a database that means these names in another way.
    package func without(_ keys: some Collection<DefinitionKey>) -> Definitions {
        var rest = self
        rest.withhold(keys)
        rest.followsRecord = true
        return rest
    }

    private mutating func withhold(_ keys: some Collection<DefinitionKey>) {
        self.withheld.formUnion(keys)
        for key in keys { self.record.versions[key] = nil }
    }

    // MARK: Connections

    /// Adds the definitions to a connection, or restores those that were removed. No statement may be running.
    /// Afterward, a connection with an extension has no authorizer.
    ///
    /// - Parameter progress: That of the connection, if it runs the statements of clients.
    func register(on handle: OpaquePointer?, progress: Progress? = nil) throws(EngineError) {
        for library in self.extensions { try library.load(into: handle) }
        for definition in self.code {
            try Self.check(definition.register(on: handle, progress: progress), "register", definition.key)
        }
        try self.remove(self.withheld, from: handle)
        try Self.hide(self.withheld, on: handle)
    }

    /// Removes definitions of the node from a connection, so that the statements fail that need them.
    func remove(_ keys: Set<DefinitionKey>, from handle: OpaquePointer?) throws(EngineError) {
        guard !keys.isEmpty else { return }
        for item in self.items where keys.contains(item.key) { try Self.remove(item, from: handle) }
    }

    /// Removes SQLite's own definitions with these names from a connection, which can never get them back.
    static func hide(_ keys: Set<DefinitionKey>, on handle: OpaquePointer?) throws(EngineError) {
        for key in keys {
            guard let items = Self.ofSQLite[key] else { continue }
            for item in items + [Item(key: key, argumentCount: -1)] { try Self.remove(item, from: handle) }
        }
    }

    private static func remove(_ item: Item, from handle: OpaquePointer?) throws(EngineError) {
        let (key, count) = (item.key, max(-1, item.argumentCount))
        // SQLite rejects a whole schema that calls one of its functions in a wrong way, so the name has to remain.
        if key.kind == .function, Self.ofSQLite[key] != nil {
            let failure = Definition.Body.scalar(argumentCount: Int(count), isDeterministic: true) { call in
                call.fail("no such function: \(key.name)")
            }
            return try Self.check(Definition(key.name, version: 1, failure).register(on: handle), "remove", key)
        }
        for encoding in [SQLITE_UTF8, SQLITE_UTF16LE, SQLITE_UTF16BE] {
            let result =
                switch key.kind {
                case .function: sqlite3_create_function(handle, key.name, count, encoding, nil, nil, nil, nil)
                case .collation: sqlite3_create_collation(handle, key.name, encoding, nil, nil)
                case .module: sqlite3_create_module(handle, key.name, nil, nil)
                }
            try Self.check(result, "remove", key)
        }
    }

    /// Returns the tables in which a virtual table would keep its data, or none if no extension has a module.
    func tables(ofVirtualTable definition: String) -> [String] {
        self.hasModules ? (try? PlainDatabase.tables(ofVirtualTable: definition, self)) ?? [] : []
    }

    static func check(_ result: Int32, _ action: String, _ key: DefinitionKey) throws(EngineError) {
        guard result != SQLITE_OK else { return }
        throw EngineError(code: UInt64(result), message: "cannot \(action) \(key): \(ResultCode(result).text)")
    }

    static func mistake(_ message: String) -> EngineError { EngineError(code: FailureCode.misuse, message: message) }
}
