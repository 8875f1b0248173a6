internal import CDqliteSQLite

/// The names of the tables, columns, and functions that SQLite has found for a statement while compiling it.
///
/// The list of expensive statements shows their SQL with `?` for each value, because values can be private; see
/// ``AccountLabel``. In `WHERE "name" = "Ann"`, SQLite takes `"Ann"` for a string because no column has that name. The
/// text alone cannot tell the two apart, so the label keeps such an operand only if it is one of these names.
struct UsedNames {
    /// The maximum number of names. If a statement has more, its label may show `?` for the others too.
    private static let maximumCount = 4096

    private(set) var hashes: [UInt64] = []

    /// Returns a hash that ignores the case of ASCII letters, as SQLite does.
    static func hash(_ name: some Sequence<UInt8>) -> UInt64 {
        AccountLabel.hash(name.lazy.map { $0 &- 0x41 < 26 ? $0 | 0x20 : $0 })
    }

    /// Records the arguments of the authorizer.
    mutating func note(_ action: Int32, _ first: UnsafePointer<CChar>?, _ second: UnsafePointer<CChar>?) {
        switch action {
        case SQLITE_READ, SQLITE_UPDATE, SQLITE_INSERT, SQLITE_DELETE, SQLITE_FUNCTION, SQLITE_ANALYZE, SQLITE_REINDEX:
            self.add(first)
            self.add(second)
        default: break
        }
    }

    mutating func removeAll() { self.hashes.removeAll(keepingCapacity: true) }

    private mutating func add(_ name: UnsafePointer<CChar>?) {
        guard let name, self.hashes.count < Self.maximumCount else { return }
        var count = 0
        while name[count] != 0 { count += 1 }
        self.hashes.append(Self.hash(UnsafeRawBufferPointer(start: name, count: count)))
    }
}
