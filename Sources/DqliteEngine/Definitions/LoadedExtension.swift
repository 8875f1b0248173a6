internal import CChecksum
internal import CDqliteSQLite
internal import DqliteFiles
internal import DqliteProtocol

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Darwin
#endif

/// A library that adds definitions to a connection.
///
/// @unchecked: only the initializer uses the connection.
final class LoadedExtension: @unchecked Sendable {
    /// Whether the extension has replaced one of SQLite's collations, which no list shows.
    private final class Replacement { var hasHappened = false }

    /// The first action that the extension was denied while it loaded.
    private final class Denial { var action: String? }

    let path: String
    /// The version of all its definitions.
    let version: UInt64
    private(set) var contents: [Definitions.Item] = []
    /// Keeps the library in memory, so that all connections get the same code, even if its file is replaced.
    private let connection: PlainDatabase

    /// Loads a library, and finds out what it defines.
    ///
    /// - Parameter version: The version, or `nil` for the checksum of the file.
    init(path: String, version: UInt64?) throws(EngineError) {
        // Without a slash, the system would search its own folders.
        self.path = path.utf8.contains(UInt8(ascii: "/")) ? path : "./" + path
        let checksum = try Self.checksum(of: path)
        self.version = version ?? max(1, checksum)
        self.connection = try PlainDatabase.inMemory()
        if let action = try self.load(into: self.connection.handle) {
            throw Definitions.mistake("cannot use the extension \(path): \(Self.refusal(of: action))")
        }
        self.contents = try self.findContents()
    }

    /// Loads the library once more, into a connection that lacks what it could replace without a trace.
    private func findContents() throws(EngineError) -> [Definitions.Item] {
        let database = try PlainDatabase.inMemory()
        var collations: [DefinitionKey: Replacement] = [:]
        // Tokenizers need the functions and modules of full-text search.
        for item in Definitions.ofSQLite.values.joined() where !item.isBuiltIn && !item.key.name.hasPrefix("fts") {
            let (handle, name) = (database.handle, item.key.name)
            switch item.key.kind {
            case .function: sqlite3_create_function(handle, name, item.argumentCount, SQLITE_UTF8, nil, nil, nil, nil)
            case .module: sqlite3_create_module(handle, name, nil, nil)
            case .collation:
                let replacement = Replacement()
                collations[item.key] = replacement
                sqlite3_create_collation_v2(
                    handle, name, SQLITE_UTF8, Unmanaged.passRetained(replacement).toOpaque(),
                    { _, leftCount, left, rightCount, right in
                        leftCount == rightCount && leftCount > 0
                            ? memcmp(left!, right!, Int(leftCount)) : leftCount - rightCount
                    },
                    { Unmanaged<Replacement>.fromOpaque($0!).takeRetainedValue().hasHappened = true })
            }
        }
        let before = try database.definedItems()
        // If its SQL needs what is missing here, the first connection still has the rest.
        _ = try? self.load(into: database.handle)
        var items = try database.definedItems().subtracting(before)
        items.formUnion(try self.connection.definedItems().subtracting(Definitions.ofSQLite.values.joined()))
        for (key, replacement) in collations where replacement.hasHappened { items.insert(.init(key: key)) }
        return try items.sorted { $0.key < $1.key }.map { item throws(EngineError) in
            var item = item
            if item.key.kind == .module { item.isDirectOnly = try self.connection.isDirectOnly(item.key.name) == true }
            if Authorizer.forbidden.contains(item.key), Definitions.ofSQLite[item.key] == nil {
                item.isDirectOnly = true
            }
            return item
        }
    }

    /// Loads the library, which may only read meanwhile (rule 67). Afterward, the connection has no authorizer.
    ///
    /// - Returns: The first action that it was denied.
    @discardableResult func load(into handle: OpaquePointer?) throws(EngineError) -> String? {
        var message: UnsafeMutablePointer<CChar>?
        defer { sqlite3_free(message) }
        let denial = Denial()
        sqlite3_set_authorizer(
            handle,
            { denial, action, first, second, _, _ in
                let (first, second) = (first.map { String(cString: $0) } ?? "", second.map { String(cString: $0) })
                let (result, action) = LoadedExtension.decide(action, first, second)
                let denial = Unmanaged<Denial>.fromOpaque(denial!).takeUnretainedValue()
                denial.action = denial.action ?? action
                return result
            }, Unmanaged.passUnretained(denial).toOpaque())
        let result = dqlite_sqlite3_load_extension(handle, self.path, &message)
        sqlite3_set_authorizer(handle, nil, nil)
        // No list shows the collations that an extension would add on demand, so they could not have versions.
        sqlite3_collation_needed(handle, nil, nil)
        sqlite3_busy_handler(handle, nil, nil)
        guard result != SQLITE_OK else { return denial.action }
        let reason =
            denial.action.map(Self.refusal) ?? self.linkerError ?? message.map { String(cString: $0) }
            ?? ResultCode(result).text
        throw EngineError(code: UInt64(result), message: "cannot load the extension \(self.path): \(reason)")
    }

    /// Returns the authorizer's result for an action, and a description if it is denied.
    private static func decide(_ action: Int32, _ first: String, _ second: String?) -> (Int32, String?) {
        switch action {
        case SQLITE_SELECT, SQLITE_READ, SQLITE_FUNCTION, SQLITE_RECURSIVE: (SQLITE_OK, nil)
        // SQLite reports this when it connects a virtual table.
        case SQLITE_UPDATE where first == "sqlite_master": (SQLITE_OK, nil)
        case SQLITE_PRAGMA:
            switch PragmaPolicy.decide(first, argument: second, maximumCacheSize: 0) {
            case .allowed(writes: false): (SQLITE_OK, nil)
            case .fixed, .busyTimeout: (SQLITE_IGNORE, nil)
            default: (SQLITE_DENY, "runs PRAGMA \(first)")
            }
        case SQLITE_TRANSACTION, SQLITE_SAVEPOINT: (SQLITE_DENY, "begins a transaction")
        case SQLITE_ATTACH: (SQLITE_DENY, "attaches a file")
        default: (SQLITE_DENY, "changes the database")
        }
    }

    private static func refusal(of action: String) -> String {
        "it \(action) when it loads, but a node loads it for each of its connections, where it may only read"
    }

    /// The reason why the system cannot load the library. SQLite reports only its second attempt, with another suffix.
    private var linkerError: String? {
        #if canImport(Darwin)
            nil
        #else
            guard let library = dlopen(self.path, RTLD_NOW) else { return dlerror().map { String(cString: $0) } }
            dlclose(library)
            return nil
        #endif
    }

    private static func checksum(of path: String) throws(EngineError) -> UInt64 {
        var checksum: UInt32 = ~0
        do throws(FileError) {
            let file = try OpenFile(path, .noWait)
            guard try FileStatus(of: file).kind == .regular else { throw .changed(path, "it is not a regular file") }
            while case let bytes = try file.next(1 << 16), !bytes.isEmpty {
                checksum = dq_crc32c(checksum, bytes, bytes.count)
            }
        } catch {
            throw Definitions.mistake("cannot load the extension \(path): \(error.reason)")
        }
        return UInt64(~checksum)
    }
}
