internal import CSQLite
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
        /// Whether the author has marked the function as unsafe for SQL from others, such as one that reads files.
        var isDirectOnly = false
    }

    package static let none = Definitions()
    static let maximumCount = 1000

    private var code: [Definition] = []
    private var extensions: [LoadedExtension] = []
    private var items: [Item] = []
    /// The definitions that connections get, with their versions.
    package private(set) var record = DefinitionRecord()
    /// The definitions that are removed from each connection again.
    private(set) var withheld: Set<DefinitionKey> = []
    /// Patterns for LIKE that match the operands of the instructions which use one of the collations.
    private(set) var collationPatterns: [String] = []

    private init() {}

    /// Checks the definitions, and loads the extensions. Blocks on disk I/O.
    ///
    /// - Parameter extensions: The path of each library, and its version or `nil` for the checksum of the file.
    package init(_ code: [Definition], extensions: [(path: String, version: UInt64?)]) throws(EngineError) {
        guard !code.isEmpty || !extensions.isEmpty else { return }
        self.code = code
        let reserved = Set(try PlainDatabase.inMemory().definedItems().map(\.key))
        for definition in code {
            let (key, version) = (definition.key, UInt64(clamping: definition.version))
            let item = Item(key: key, argumentCount: Int32(clamping: definition.argumentCount))
            guard (1...255).contains(key.name.utf8.count), !key.name.utf8.contains(0) else {
                throw Self.mistake("the name of \(key) must have 1 to 255 bytes, and no NUL")
            }
            guard version > 0 else { throw Self.mistake("the version of \(key) must be at least 1") }
            guard !self.items.contains(item), self.record.versions[key] ?? version == version else {
                throw Self.mistake("\(key) is defined twice; overloads need the same version and other arguments")
            }
            guard !reserved.contains(key) else {
                throw Self.mistake("\(key) belongs to SQLite, and existing indexes can depend on it; use another name")
            }
            self.items.append(item)
            self.record.versions[key] = version
        }
        for (path, version) in extensions {
            let library = try LoadedExtension(path: path, version: version)
            for key in library.contents.map(\.key) {
                guard !reserved.contains(key) else {
                    throw Self.mistake("the extension \(path) replaces \(key), which existing indexes can depend on")
                }
                guard self.record.versions[key] == nil else {
                    throw Self.mistake("the extension \(path) defines \(key), which the node already has")
                }
            }
            for item in library.contents { self.record.versions[item.key] = library.version }
            self.items += library.contents
            self.extensions.append(library)
        }
        guard self.items.count <= Self.maximumCount else {
            throw Self.mistake("a node can have at most \(Self.maximumCount) functions, collations, and modules")
        }
        self.withhold(self.items.filter(\.isDirectOnly).map(\.key))
        // EXPLAIN shortens the name of a collation to 18 bytes.
        self.collationPatterns = self.items.filter { $0.key.kind == .collation }.map { item in
            "%" + String(decoding: item.key.name.utf8.prefix(18).prefix { $0 < 0x80 }, as: UTF8.self) + "%"
        }
    }

    /// Whether connections get nothing.
    package var isEmpty: Bool { self.code.isEmpty && self.extensions.isEmpty }

    var hasModules: Bool { self.items.contains { $0.key.kind == .module } }

    /// Returns only those definitions with which the indexes of a database are known to be built.
    func matching(_ record: DefinitionRecord) -> Definitions {
        self.without(self.record.versions.filter { record.versions[$0.key] != $0.value }.keys)
    }

    package func without(_ keys: some Collection<DefinitionKey>) -> Definitions {
        var rest = self
        rest.withhold(keys)
        return rest
    }

    private mutating func withhold(_ keys: some Collection<DefinitionKey>) {
        self.withheld.formUnion(keys)
        for key in keys { self.record.versions[key] = nil }
    }

    /// Adds the definitions to a connection, or restores those that were removed. No statement may be running.
    ///
    /// - Parameter progress: That of the connection, if it runs the statements of clients.
    func register(on handle: OpaquePointer?, progress: Progress? = nil) throws(EngineError) {
        for library in self.extensions { try library.load(into: handle) }
        for definition in self.code {
            try Self.check(definition.register(on: handle, progress: progress), "register", definition.key)
        }
        try self.remove(self.withheld, from: handle)
    }

    /// Removes definitions from a connection. SQLite then rejects the statements that need them before they run.
    func remove(_ keys: Set<DefinitionKey>, from handle: OpaquePointer?) throws(EngineError) {
        guard !keys.isEmpty else { return }
        for item in self.items where keys.contains(item.key) {
            let name = item.key.name
            for encoding in [SQLITE_UTF8, SQLITE_UTF16LE, SQLITE_UTF16BE] {
                let result =
                    switch item.key.kind {
                    case .function:
                        sqlite3_create_function(handle, name, item.argumentCount, encoding, nil, nil, nil, nil)
                    case .collation: sqlite3_create_collation(handle, name, encoding, nil, nil)
                    case .module: sqlite3_create_module(handle, name, nil, nil)
                    }
                try Self.check(result, "remove", item.key)
            }
        }
    }

    /// Returns the tables in which a virtual table would keep its data, or none if no extension has a module.
    func tables(ofVirtualTable definition: String) -> [String] {
        self.hasModules ? (try? PlainDatabase.tables(ofVirtualTable: definition, self)) ?? [] : []
    }

    private static func check(_ result: Int32, _ action: String, _ key: DefinitionKey) throws(EngineError) {
        guard result != SQLITE_OK else { return }
        throw EngineError(code: UInt64(result), message: "cannot \(action) \(key): \(ResultCode(result).text)")
    }

    static func mistake(_ message: String) -> EngineError { EngineError(code: FailureCode.misuse, message: message) }
}
