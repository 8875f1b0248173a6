internal import CDqliteSQLite
internal import DqliteProtocol
internal import Synchronization

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Darwin
#endif

/// A connection to a SQLite file that does not belong to a node, such as a backup. The methods block on disk I/O.
package final class PlainDatabase {
    /// Lets another thread end the statements of connections.
    package final class Interruption: Sendable {
        private let flag = Atomic(false)

        package init() {}

        package var isRequested: Bool { self.flag.load(ordering: .relaxed) }

        package func request() { self.flag.store(true, ordering: .relaxed) }
    }

    private(set) var handle: OpaquePointer?
    let interruption: Interruption
    var definitions: Definitions
    /// The tables whose indexes ``check(mayBeReplaced:)`` could not compare with their rows, as SQL literals.
    var uncheckedTables: Set<String> = []
    /// The built-in functions and collations of SQLite that ``check(mayBeReplaced:)`` has hidden, because the
    /// application may have built the file's indexes with its own replacements of the same names.
    var doubtedNames: Set<DefinitionKey> = []
    /// The indexes that do not match their tables, because of damage or of another version of SQLite.
    var staleIndexes: Set<String> = []
    /// Whether the operator has asked to rebuild all such indexes, including those on plain columns.
    var reindexes = false

    /// - Parameter options: The query of the file's URI, such as `mode=ro`.
    init(
        _ path: String, options: String, interruption: Interruption, definitions: Definitions = .none
    ) throws(EngineError) {
        self.interruption = interruption
        self.definitions = definitions
        let flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_URI
        guard sqlite3_open_v2(Self.uri(path) + "?" + options, &self.handle, flags, nil) == SQLITE_OK else {
            let reason = String(cString: strerror(sqlite3_system_errno(self.handle)))
            throw EngineError(code: FailureCode.cannotOpen, message: reason)
        }
        guard dqlite_sqlite3_standardize(self.handle) == SQLITE_OK else { throw self.error }
        sqlite3_progress_handler(
            self.handle, 1000, { Unmanaged<Interruption>.fromOpaque($0!).takeUnretainedValue().isRequested ? 1 : 0 },
            Unmanaged.passUnretained(interruption).toOpaque())
        try definitions.register(on: self.handle)
    }

    deinit { sqlite3_close(self.handle) }

    /// Returns the URI of a file. In a plain path, SQLite gives names such as `:memory:` another meaning.
    static func uri(_ path: String) -> String {
        (path.utf8.first == UInt8(ascii: "/") ? "file:" : "file:./") + path.percentEncoded
    }

    /// Runs a statement, and calls `body` with the first value of each row.
    func forEachRow(of sql: String, _ body: (String) throws(EngineError) -> Void) throws(EngineError) {
        let statement = try PlainStatement(self, sql)
        defer { withExtendedLifetime(statement) {} }
        while true {
            let result = sqlite3_step(statement.handle)
            if result == SQLITE_DONE { return }
            guard result == SQLITE_ROW else { throw self.error }
            try body(statement.text(0))
        }
    }

    /// Runs a statement, and returns the first value of each row.
    @discardableResult func run(_ sql: String) throws(EngineError) -> [String] {
        var rows: [String] = []
        try self.forEachRow(of: sql) { rows.append($0) }
        return rows
    }

    func number(_ sql: String) throws(EngineError) -> Int { try self.run(sql).first.flatMap { Int($0) } ?? 0 }

    /// The last error, with its primary result code.
    var error: EngineError {
        let (unfinished, noDirectory): (Int32, Int32) = (SQLITE_READONLY | 3 << 8, SQLITE_IOERR | 25 << 8)
        let message: String =
            switch sqlite3_extended_errcode(self.handle) {
            case unfinished:
                "its journal has an unfinished transaction; open it once with sqlite3, which rolls that back"
            case noDirectory: "SQLite finds no writable directory for its temporary files; mount /tmp, or set TMPDIR"
            default: String(cString: sqlite3_errmsg(self.handle)).replacingControls(with: " ")
            }
        return EngineError(code: UInt64(sqlite3_errcode(self.handle) & 0xff), quoting: message)
    }
}

extension String {
    /// The text for a URI, with an escape for each byte.
    var percentEncoded: String { self.utf8.map { ($0 < 16 ? "%0" : "%") + String($0, radix: 16) }.joined() }
}
