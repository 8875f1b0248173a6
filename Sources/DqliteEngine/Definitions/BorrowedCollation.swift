internal import CDqliteSQLite
internal import DqliteProtocol

/// Makes the new version of a collation available while its own name means something else.
///
/// After `PRAGMA defer_reindex`, the name of a changed collation compares bytes, so that the user can correct rows that
/// the new version finds equal. ``Reindex`` still has to find those rows, so it needs the new version under a second
/// name. The node cannot just register the same function twice, because SQLite does not hand out the code that an
/// extension has registered. So a second connection, the *lender*, loads the node's definitions, and runs a query for
/// each comparison.
final class BorrowedCollation {
    /// The lender's query, whose result is -1, 0, or 1.
    private let statement: PlainStatement

    private init(_ key: DefinitionKey, from lender: PlainDatabase) throws(EngineError) {
        let name = key.name.quoted()
        self.statement = try PlainStatement(lender, "SELECT (?1 > ?2 COLLATE \(name)) - (?1 < ?2 COLLATE \(name))")
    }

    /// Returns the second name of a collation.
    static func name(of key: DefinitionKey) -> String { "new " + key.name }

    /// Gives a connection each collation of the node under its second name, or removes these names again.
    static func offer(_ isOffered: Bool, from definitions: Definitions, on handle: OpaquePointer) throws(EngineError) {
        let lender = isOffered ? try PlainDatabase.inMemory(definitions) : nil
        for key in definitions.record.versions.keys where key.kind == .collation {
            let name = Self.name(of: key)
            guard let lender else {
                try Definitions.check(sqlite3_create_collation(handle, name, SQLITE_UTF8, nil, nil), "remove", key)
                continue
            }
            let borrowed = Unmanaged.passRetained(try BorrowedCollation(key, from: lender))
            let result = sqlite3_create_collation_v2(
                handle, name, SQLITE_UTF8, borrowed.toOpaque(),
                { Unmanaged<BorrowedCollation>.fromOpaque($0!).takeUnretainedValue().compare(($2, $1), ($4, $3)) },
                { Unmanaged<BorrowedCollation>.fromOpaque($0!).release() })
            if result != SQLITE_OK { borrowed.release() }
            try Definitions.check(result, "register", key)
        }
    }

    private func compare(_ left: (UnsafeRawPointer?, Int32), _ right: (UnsafeRawPointer?, Int32)) -> Int32 {
        let handle = self.statement.handle
        defer { sqlite3_reset(handle) }
        for (position, (start, count)) in zip(Int32(1)..., [left, right]) {
            let address = Statement.address(UnsafeRawBufferPointer(start: start, count: Int(count)))
            sqlite3_bind_text(handle, position, address.assumingMemoryBound(to: CChar.self), count, nil)
        }
        return sqlite3_step(handle) == SQLITE_ROW ? sqlite3_column_int(handle, 0) : 0
    }
}
