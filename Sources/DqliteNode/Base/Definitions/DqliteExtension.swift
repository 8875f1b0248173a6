/// A loadable extension of SQLite, whose code runs in the node's process. See `docs/functions.md`.
///
/// Every client can call that code, so the node omits the functions and virtual table modules that their author has
/// marked with `SQLITE_DIRECTONLY` or `SQLITE_VTAB_DIRECTONLY`. It also omits the unmarked parts of SpatiaLite that
/// open a path, such as `VirtualText` and `XB_Create`. To see a module's mark, the node creates a test table with it in
/// an empty database. If that fails, for example because the module needs arguments, the module stays available. Its
/// errors can then tell a client with the `write` permission whether a file exists.
///
/// Extensions have these limits:
///
/// - An extension can write directly to standard error, which bypasses the node's logging.
/// - An extension may only read while it loads. If it writes or changes a PRAGMA then, the node does not start.
/// - SQL that a function runs has the rights of its caller. If it writes, as SpatiaLite's `InitSpatialMetadata()` does,
///   call it after BEGIN IMMEDIATE or in a migration.
/// - Sessions share SQLite connections, so a setting that an extension keeps for each connection reaches other
///   sessions, and can vanish between two statements.
/// - If two extensions define a name, the later one wins.
/// - Collations that an extension would add only on demand, with `sqlite3_collation_needed`, are not available.
public struct DqliteExtension: Hashable, Sendable, ExpressibleByStringLiteral, CustomStringConvertible {
    /// The path of the library, including its suffix.
    public var path: String
    /// The version of its functions, collations, and modules. The default, `nil`, is a checksum of the file. Give files
    /// the same version if their results and their stored data are the same.
    public var version: Int?

    public init(path: String, version: Int? = nil) {
        self.path = path
        self.version = version
    }

    /// Creates an extension from `PATH` or `PATH@VERSION`.
    public init(stringLiteral text: String) {
        guard let mark = text.lastIndex(of: "@"), let version = Int(text[mark...].dropFirst()) else {
            self.init(path: text)
            return
        }
        self.init(path: String(text[..<mark]), version: version)
    }

    /// `PATH` or `PATH@VERSION`.
    public var description: String { self.path + (self.version.map { "@\($0)" } ?? "") }
}
