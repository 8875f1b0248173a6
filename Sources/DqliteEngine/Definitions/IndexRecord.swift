internal import CDqliteSQLite
internal import DqliteProtocol

/// The part of a database's record that says which version of SQLite its computed indexes fit (rule 67).
///
/// Release 0.9.0 skips this part, and changes such indexes without updating it. So it holds only as long as each entry
/// of the database repeats it.
struct IndexRecord: Hashable, Sendable {
    private static let versionKind = "sqlite"
    private static let exceptionKind = "unchecked index"

    private let version: UInt64
    /// The indexes that may fit another version.
    private let unchecked: IndexLedger.Roots

    /// Creates a record for the SQLite that is running.
    init(unchecked: IndexLedger.Roots = []) {
        self.version = UInt64(sqlite3_libversion_number())
        self.unchecked = unchecked
    }

    init?(in list: [DefinitionVersion]) {
        guard let item = list.first(where: { $0.kind == Self.versionKind }) else { return nil }
        self.version = item.version
        self.unchecked = Set(list.filter { $0.kind == Self.exceptionKind }.map { .init(clamping: $0.version) })
    }

    var list: [DefinitionVersion] {
        [DefinitionVersion(kind: Self.versionKind, name: "", version: self.version)]
            + self.unchecked.sorted().map { DefinitionVersion(kind: Self.exceptionKind, name: "", version: UInt64($0)) }
    }

    /// The indexes that may not fit the SQLite that is running, or `nil` if that holds for all.
    var uncheckedForRunningSQLite: IndexLedger.Roots? {
        self.version == UInt64(sqlite3_libversion_number()) ? self.unchecked : nil
    }
}
