internal import DqliteProtocol
internal import DqliteRaft

/// The name of a database, and the mode in which a session opens it.
struct DatabaseName: Sendable {
    /// Whether the session may write, and whether the database must exist.
    enum Mode: Hashable, Sendable {
        /// Read only; the database must exist.
        case readOnly
        /// Read and write; the database must exist.
        case readWrite
        /// Read and write; each request fails while the database is missing, empty, or deleted.
        case existing
        /// Read and write; the first write creates the database. The default.
        case readWriteCreate
    }

    /// The name of the file in the database directory.
    var file: String
    /// The mode in which a session opens the database.
    var mode: Mode

    /// The maximum length of a name in bytes. File systems allow 255, of which SQLite needs 8 for `-journal`.
    static let maximumLength = 255 - 8

    /// Parses a plain file name, or `file:NAME?key=value&…` according to the rules for SQLite's URI file names.
    init(_ text: String) throws(EngineError) {
        guard text.utf8.starts(with: "file:".utf8) else {
            self.file = try Self.checked(Array(text.utf8))
            self.mode = .readWriteCreate
            return
        }
        // Like SQLite, ignore the fragment, and let the query begin at the first question mark.
        let uri = text.utf8.dropFirst(5).prefix { $0 != UInt8(ascii: "#") }
        let path = uri.prefix { $0 != UInt8(ascii: "?") }
        self.file = try Self.checked(Self.decoded(path, in: text))
        self.mode = .readWriteCreate
        for parameter in uri.dropFirst(path.count + 1).split(separator: UInt8(ascii: "&")) {
            let parts = parameter.split(separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
            let key = String(decoding: try Self.decoded(parts[0], in: text), as: UTF8.self)
            let value = parts.count > 1 ? String(decoding: try Self.decoded(parts[1], in: text), as: UTF8.self) : ""
            try self.set(key, to: value)
        }
    }

    private mutating func set(_ key: String, to value: String) throws(EngineError) {
        switch (key, value) {
        case ("mode", "ro"): self.mode = .readOnly
        case ("mode", "rw"): self.mode = .readWrite
        case ("mode", "rwc"): self.mode = .readWriteCreate
        case ("mode", "existing"): self.mode = .existing
        case ("mode", "memory"):
            throw Self.rejection("mode=memory is not supported because databases are stored in files; use a TEMP table")
        case ("mode", _):
            throw Self.rejection("mode=\(value) is not supported; use ro, rw, or rwc")
        case ("cache", "private"): break
        case ("cache", _):
            throw Self.rejection("cache=\(value) is not supported because connections do not share their caches")
        case ("vfs", _):
            throw Self.rejection("vfs=\(value) is not supported because the node controls how its files are stored")
        case ("immutable", _), ("nolock", _), ("psow", _), ("modeof", _):
            throw Self.rejection(
                "\(key)=\(value) is not supported because the node controls how its files are locked and written")
        default:
            throw Self.rejection("\(key)=\(value) is not supported; only mode and cache=private are")
        }
    }

    /// Creates the name from a log entry. Throws if it is not a valid file name.
    init(entry name: String, at index: LogIndex) throws(EngineError) {
        do {
            self.file = try Self.checked(Array(name.utf8))
        } catch {
            throw EngineError(code: FailureCode.corrupt, message: "entry \(index) cannot be applied: \(error.message)")
        }
        self.mode = .readWriteCreate
    }

    /// Throws if `name` cannot be the name of a database file.
    static func checkFile(_ name: String) throws(EngineError) { _ = try Self.checked(Array(name.utf8)) }

    /// Throws if a new database would have a name of the form `NAME?key=value`, whose author has meant options.
    static func checkNew(_ name: String) throws(EngineError) {
        guard name.utf8.drop(while: { $0 != UInt8(ascii: "?") }).contains(UInt8(ascii: "=")) else { return }
        let advice = (try? DatabaseName("file:" + name)) == nil ? "" : "write \"file:\(name)\" to pass them, or "
        throw self.rejection(
            "cannot create a database with the name \"\(name)\", which seems to contain options; \(advice)use a name "
                + "without \"?\"")
    }

    private static func decoded(
        _ bytes: Substring.UTF8View.SubSequence, in text: String
    ) throws(EngineError) -> [UInt8] {
        var decoded: [UInt8] = []
        var bytes = bytes[...]
        while let byte = bytes.popFirst() {
            guard byte == UInt8(ascii: "%") else {
                decoded.append(byte)
                continue
            }
            guard let high = bytes.popFirst().flatMap(Self.digit), let low = bytes.popFirst().flatMap(Self.digit) else {
                throw Self.rejection("the database name \"\(text)\" has a % without two hexadecimal digits")
            }
            decoded.append(high << 4 | low)
        }
        return decoded
    }

    private static func digit(_ byte: UInt8) -> UInt8? {
        switch byte {
        case UInt8(ascii: "0")...UInt8(ascii: "9"): byte - UInt8(ascii: "0")
        case UInt8(ascii: "a")...UInt8(ascii: "f"): byte - UInt8(ascii: "a") + 10
        case UInt8(ascii: "A")...UInt8(ascii: "F"): byte - UInt8(ascii: "A") + 10
        default: nil
        }
    }

    private static func checked(_ bytes: [UInt8]) throws(EngineError) -> String {
        guard let name = String(validating: bytes, as: UTF8.self) else {
            throw self.rejection("the database name is not UTF-8")
        }
        if name.isEmpty { throw self.rejection("the database name is empty; databases are stored in files") }
        if name == ":memory:" {
            throw self.rejection(
                "\":memory:\" is not supported because databases are stored in files; use a TEMP table")
        }
        if name == "." || name == ".." || bytes.contains(UInt8(ascii: "/")) {
            throw self.rejection(
                "the database name \"\(name)\" is not a plain file name; use a name without a directory")
        }
        if bytes.contains(0) { throw self.rejection("the database name contains NUL") }
        if bytes.count > Self.maximumLength {
            throw self.rejection(
                "the database name has \(bytes.count) bytes; at most \(Self.maximumLength) are allowed")
        }
        for suffix in Self.reservedSuffixes where bytes.suffix(suffix.utf8.count).elementsEqual(suffix.utf8) {
            throw self.rejection(
                "the database name \"\(name)\" ends in \(suffix), which SQLite uses for its own files")
        }
        return name
    }

    /// The suffixes of SQLite's own files.
    static let reservedSuffixes = ["-wal", "-shm", "-journal"]

    private static func rejection(_ message: String) -> EngineError {
        EngineError(code: FailureCode.cannotOpen, message: message)
    }
}

extension Engine {
    /// Returns the name of the file that a name from a client stands for, or `nil` if the name is invalid.
    package static func fileName(of name: String) -> String? {
        name.utf8.starts(with: "file:".utf8) ? try? DatabaseName(name).file : name
    }

    /// Does the same, but throws the reason why a name is invalid.
    package static func checkedFileName(of name: String) throws(EngineError) -> String { try DatabaseName(name).file }

    /// Checks that `name` can be the name of a database file.
    ///
    /// - Throws: SQLITE_CANTOPEN (14) with the reason.
    package static func checkFileName(_ name: String) throws(EngineError) { try DatabaseName.checkFile(name) }
}
