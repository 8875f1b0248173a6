internal import CDqliteSQLite
internal import DqliteProtocol

/// The part of a database's record that says which version and build of SQLite its computed indexes fit (rule 67).
///
/// Release 0.9.0 skips this part, and changes such indexes without updating it. So it holds only as long as each entry
/// of the database repeats it. Release 0.10.0 skips only the build, and writes its own records without one.
struct IndexRecord: Hashable, Sendable {
    private static let versionKind = "sqlite"
    private static let buildKind = "build"
    private static let exceptionKind = "unchecked index"

    private let version: UInt64
    /// The value of ``SQLiteVersion/build``, or `nil` if it is not known.
    private let build: UInt64?
    /// The indexes that may fit another version.
    private let unchecked: IndexLedger.Roots

    /// Creates a record for the SQLite that is running.
    init(unchecked: IndexLedger.Roots = []) {
        self.version = UInt64(sqlite3_libversion_number())
        self.build = SQLiteVersion.build
        self.unchecked = unchecked
    }

    init?(in list: [DefinitionVersion]) {
        guard let item = list.first(where: { $0.kind == Self.versionKind }) else { return nil }
        self.version = item.version
        self.build = list.first { $0.kind == Self.buildKind }?.version
        self.unchecked = Set(list.filter { $0.kind == Self.exceptionKind }.map { .init(clamping: $0.version) })
    }

    var list: [DefinitionVersion] {
        var items: [(kind: String, version: UInt64)] = [(Self.versionKind, self.version)]
        if let build = self.build { items.append((Self.buildKind, build)) }
        for root in self.unchecked.sorted() { items.append((Self.exceptionKind, UInt64(root))) }
        return items.map { DefinitionVersion(kind: $0.kind, name: "", version: $0.version) }
    }

    /// The indexes that may not fit the SQLite that is running, or `nil` if that holds for all.
    var uncheckedForRunningSQLite: IndexLedger.Roots? {
        self.version == UInt64(sqlite3_libversion_number()) && self.build == SQLiteVersion.build ? self.unchecked : nil
    }
}
