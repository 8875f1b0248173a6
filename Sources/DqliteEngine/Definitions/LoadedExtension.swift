internal import CSQLite
internal import DqliteProtocol
internal import DqliteWire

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
        let replacement = Replacement()
        for name in ["NOCASE", "RTRIM"] {
            sqlite3_create_collation_v2(
                self.connection.handle, name, SQLITE_UTF8, Unmanaged.passRetained(replacement).toOpaque(),
                { _, left, _, right, _ in left - right },
                { Unmanaged<Replacement>.fromOpaque($0!).takeRetainedValue().hasHappened = true })
        }
        let before = try self.connection.definedItems()
        try self.load(into: self.connection.handle)
        guard !replacement.hasHappened else {
            throw Definitions.mistake(
                "the extension \(path) replaces the collation NOCASE or RTRIM, which existing indexes can depend on")
        }
        self.contents = try self.connection.definedItems().subtracting(before).sorted { $0.key < $1.key }
    }

    func load(into handle: OpaquePointer?) throws(EngineError) {
        var message: UnsafeMutablePointer<CChar>?
        defer { sqlite3_free(message) }
        let result = dqlite_sqlite3_load_extension(handle, self.path, &message)
        // No list shows the collations that an extension would add on demand, so they could not have versions.
        sqlite3_collation_needed(handle, nil, nil)
        guard result != SQLITE_OK else { return }
        let reason = message.map { String(cString: $0) } ?? ResultCode(result).text
        throw EngineError(code: UInt64(result), message: "cannot load the extension \(self.path): \(reason)")
    }

    private static func checksum(of path: String) throws(EngineError) -> UInt64 {
        let descriptor = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC)
        defer { if descriptor >= 0 { close(descriptor) } }
        var status = stat()
        var checksum = CRC32C()
        var bytes = [UInt8](repeating: 0, count: 1 << 16)
        while descriptor >= 0, fstat(descriptor, &status) == 0 {
            guard status.st_mode & S_IFMT == S_IFREG else {
                throw Definitions.mistake("cannot load the extension \(path): it is not a regular file")
            }
            let count = read(descriptor, &bytes, 1 << 16)
            if count == 0 { return UInt64(checksum.value) }
            if count < 0 { break }
            bytes.withUnsafeBytes { checksum.update(UnsafeRawBufferPointer(rebasing: $0[..<count])) }
        }
        let reason = String(cString: strerror(errno))
        throw Definitions.mistake("cannot load the extension \(path): \(reason)")
    }
}
