internal import CDqliteSQLite

/// The tables and columns that SQLite has found for a statement while compiling it. They tell names in double quotes
/// from strings in double quotes.
struct UsedNames {
    /// Further names are hidden like values.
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
