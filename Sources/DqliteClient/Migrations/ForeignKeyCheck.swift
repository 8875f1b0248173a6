import DqliteProtocol

/// Checks the foreign keys that a migration can have broken: those that are new or different, and those with a table
/// that the node reports as changed. The node itself checks the keys that a REINDEX can break.
struct ForeignKeyCheck {
    /// One column of a foreign key.
    private struct Reference: DqliteRecord, Hashable {
        var table: String
        var parent: String
        /// The columns, and the parent's unique indexes on them, without which SQLite cannot check the key.
        var definition: String

        init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError) {
            self.table = try row.decode()
            self.parent = try row.decode()
            self.definition = try row.decode()
        }
    }

    private let transaction: DqliteTransaction
    private let options: () -> DqliteCallOptions
    private var earlier: Set<Reference> = []

    /// Reads the keys before the migration runs.
    init(in transaction: DqliteTransaction, options: @escaping () -> DqliteCallOptions) async throws(DqliteError) {
        self.transaction = transaction
        self.options = options
        self.earlier = Set(try await self.references())
    }

    private func references() async throws(DqliteError) -> [Reference] {
        let query: DqliteQuery = """
            SELECT t.name, k."table", hex(k.seq || quote(k."from") || quote(k."to") || quote((
                SELECT group_concat((SELECT sql FROM main.sqlite_schema WHERE type = 'index' AND name = i.name))
                FROM pragma_index_list(k."table", 'main') AS i, pragma_index_info(i.name, 'main') AS c
                WHERE i."unique" AND i.origin = 'c' AND c.name = k."to" COLLATE NOCASE)))
            FROM main.sqlite_schema AS t, pragma_foreign_key_list(t.name, 'main') AS k WHERE t.type = 'table'
            """
        return try await self.transaction.records(query, as: Reference.self, options: self.options()).collect()
    }

    /// Returns no names with the dqlite encoding, or if the node has lost count.
    private func changedTables() async throws(DqliteError) -> [String] {
        // C dqlite rejects a query without columns, which an unknown PRAGMA is.
        guard self.transaction.connection.link.encoding == .protobuf else { return [] }
        return try await self.transaction.values("PRAGMA changed_tables", as: String.self, options: self.options())
            .collect()
    }

    /// Throws if a row refers to a missing row.
    ///
    /// - Returns: The errors of the tables that SQLite cannot check, because the columns of a parent are not unique.
    func run() async throws(DqliteError) -> [DqliteError] {
        let changed: Set<String> = Set(try await self.changedTables().map { $0.lowercased() })
        var (checked, mismatches): (Set<[UInt8]>, [DqliteError]) = ([], [])
        for key in try await self.references() {
            let isIntact: Bool =
                !changed.isEmpty && self.earlier.contains(key)
                && changed.isDisjoint(with: [key.table.lowercased(), key.parent.lowercased()])
            guard !isIntact, checked.insert(Array(key.table.utf8)).inserted else { continue }
            do throws(DqliteError) { try await self.check(key.table) } catch {
                guard error.server?.reason == .foreignKeyMismatch else { throw error }
                mismatches.append(error)
            }
        }
        return mismatches
    }

    private func check(_ table: String) async throws(DqliteError) {
        let query: DqliteQuery = "SELECT rowid, parent FROM pragma_foreign_key_check(\(table), 'main') LIMIT 1"
        let rows: DqliteRowSequence = try await self.transaction.query(query, options: self.options())
        guard let (rowID, parent) = try await rows.decode((Int64?, String).self).collect().first else { return }
        let row: String = rowID.map { "row \($0)" } ?? "a row"
        let problem = "of \(table) would refer to a missing row of \(parent)"
        throw DqliteError(.invalidMigration, reason: "a row \(problem)", message: "\(row) \(problem)")
    }
}
