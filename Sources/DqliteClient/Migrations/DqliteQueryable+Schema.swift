extension DqliteQueryable {
    /// Checks that the database has all tables, columns, and indexes of a schema, with the same types.
    ///
    /// Additional tables, columns, and indexes are allowed, so that a program works while a newer version of it is
    /// being deployed.
    ///
    /// - Parameters:
    ///   - schema: The expected schema, for example `Migrations.all.schema`.
    ///   - options: Overrides for this call.
    ///   - file: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    /// - Throws: ``DqliteError``, with the code ``DqliteError/Code-swift.struct/schemaMismatch`` if anything is missing
    ///   or differs. The message lists all differences.
    public func verifySchema(
        _ schema: DqliteSchema, options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) {
        let differences = schema.differences(in: try await self.schema(of: "main", options, file: file, line: line))
        guard !differences.isEmpty else { return }
        throw DqliteError(
            .schemaMismatch,
            reason: "the database differs from the schema of this program: \(differences.joined(separator: "; "))",
            file: file, line: line)
    }

    /// Reads the tables of `main` or `temp`.
    func schema(
        of name: String, _ options: DqliteCallOptions, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> DqliteSchema {
        let query = DqliteQuery(unsafeSQL: SchemaRow.sql(for: name), isReadOnly: true)
        let rows = try await self.records(query, as: SchemaRow.self, options: options, file: file, line: line).collect()
        return DqliteSchema(rows: rows)
    }
}

/// A column of a table, or a column of an index.
private struct SchemaRow: DqliteRecord {
    /// The query that returns the rows. It excludes virtual tables, which have no root page, because SQLite cannot
    /// connect a full-text table while the query reads its columns.
    static func sql(for schema: String) -> String {
        """
        SELECT t.name, NULL, NULL, c.cid, c.name, c.type, c."notnull", c.pk
        FROM \(schema).sqlite_schema t JOIN pragma_table_xinfo(t.name, '\(schema)') c
        WHERE t.type = 'table' AND t.rootpage > 0
        UNION ALL
        SELECT t.name, i.name, i.origin, c.seqno, c.name, '', i."unique", 0
        FROM \(schema).sqlite_schema t JOIN pragma_index_list(t.name, '\(schema)') i
            JOIN pragma_index_info(i.name, '\(schema)') c
        WHERE t.type = 'table' AND t.rootpage > 0
        ORDER BY 1, 2, 4
        """
    }

    var table: String
    var index: String?
    /// For a column of an index, `c` if CREATE INDEX created the index, or another value if a constraint did.
    var indexOrigin: String?
    var position: Int
    var name: String?
    var type: String
    /// Whether the column is NOT NULL, or whether the index is unique.
    var isRestricted: Bool
    var primaryKeyPosition: Int

    init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError) {
        self.table = try row.decode()
        self.index = try row.decode()
        self.indexOrigin = try row.decode()
        self.position = try row.decode()
        self.name = try row.decode()
        self.type = try row.decode()
        self.isRestricted = try row.decode()
        self.primaryKeyPosition = try row.decode()
    }
}

extension DqliteSchema {
    /// Creates the schema from rows that are sorted by table, index, and position, with the columns of a table before
    /// its indexes.
    fileprivate init(rows: [SchemaRow]) {
        self.init([])
        var lastIndex: String?
        for row in rows {
            if self.tables.last?.name != row.table { self.tables.append(Table(row.table, columns: [])) }
            let last = self.tables.count - 1
            if let index = row.index {
                if index != lastIndex {
                    var new = Index(index, on: [], isUnique: row.isRestricted)
                    if row.indexOrigin != "c" { new.name = nil }
                    self.tables[last].indexes.append(new)
                }
                self.tables[last].indexes[self.tables[last].indexes.count - 1].columns.append(row.name)
            } else {
                self.tables[last].columns.append(
                    Column(
                        row.name ?? "", row.type, isNotNull: row.isRestricted,
                        primaryKeyPosition: row.primaryKeyPosition == 0 ? nil : row.primaryKeyPosition))
            }
            lastIndex = row.index
        }
    }
}
