import ArgumentParser
import CSQLite
import DqliteNode
import Logging

/// `dqlite import`, which creates a node from SQLite databases.
struct ImportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Create a node from a backup or another SQLite database.",
        discussion: """
            Creates the data directory of a node that is the only member of a new cluster. Then start the node, or a \
            service that contains it. Nodes that join it receive the data. To import several databases, run this \
            command for each of them before you start the node.
            """)

    @Option(help: "The directory for the node's data. It must not exist, or contain only imported databases.")
    var dataDir: String

    @Argument(help: "The name of the database.")
    var name: String

    @Argument(help: "The SQLite database to import, which does not change.", completion: .file())
    var file: String

    func run() async throws {
        // The node gets its address when it starts. Until then, no node can be reached at port 0.
        let node = DqliteNode(
            configuration: DqliteNodeConfiguration(
                address: .hostname("127.0.0.1", port: 0), dataDirectory: self.dataDir),
            logger: Logger(label: "dqlite"))
        try await node.importDatabase(self.name) { [file = self.file] in try Self.copy(file, to: $0) }
    }

    /// Copies a database, and changes its format to that of a node.
    private static func copy(_ file: String, to path: String) throws {
        let source = try PlainDatabase(file, SQLITE_OPEN_READONLY)
        guard try source.run("PRAGMA encoding") == "UTF-8", source.reservedSize == 0 else {
            throw ImportError(
                description:
                    "\(file) contains UTF-16 or reserves space in its pages; send it as SQL with \"dqlite sql\"")
        }
        try source.run("PRAGMA page_size = 4096")
        try source.run("PRAGMA auto_vacuum = NONE")
        try source.run("VACUUM INTO '\(path.replacing("'", with: "''"))'")
        try PlainDatabase(path, SQLITE_OPEN_READWRITE).run("PRAGMA journal_mode = WAL")
    }
}

/// A connection to a SQLite database that does not belong to a node.
private final class PlainDatabase {
    private let path: String
    private var handle: OpaquePointer?

    init(_ path: String, _ flags: CInt) throws {
        self.path = path
        guard sqlite3_open_v2(path, &self.handle, flags, nil) == SQLITE_OK else { throw self.error }
    }

    deinit { sqlite3_close(self.handle) }

    /// Runs a statement, and returns the first value of its first row, or `nil` if there is none.
    @discardableResult func run(_ sql: String) throws -> String? {
        var statement: OpaquePointer?
        defer { sqlite3_finalize(statement) }
        guard sqlite3_prepare_v2(self.handle, sql, -1, &statement, nil) == SQLITE_OK else { throw self.error }
        let result = sqlite3_step(statement)
        guard result == SQLITE_ROW || result == SQLITE_DONE else { throw self.error }
        return sqlite3_column_text(statement, 0).map { String(cString: $0) }
    }

    /// The number of bytes at the end of each page that SQLite does not use.
    var reservedSize: CInt {
        var size: CInt = -1
        sqlite3_file_control(self.handle, "main", SQLITE_FCNTL_RESERVE_BYTES, &size)
        return size
    }

    private var error: ImportError {
        ImportError(description: "cannot import \(self.path): \(String(cString: sqlite3_errmsg(self.handle)))")
    }
}

/// The reason why a database cannot be imported.
private struct ImportError: Error, CustomStringConvertible { let description: String }
