/// Turns the rows of a join into parents with their children, for `-- children:`. Only generated code needs this type.
///
/// Parents and children keep the order of their first rows. The rows of a parent need not follow each other, so this
/// reads the whole result. All positions are those of the result's columns, and ascend.
public struct DqliteGrouping<Parent: DqliteRecord>: Sendable {
    /// Decodes a child of one kind, and adds it to its parent.
    private struct Appender: Sendable {
        var append: @Sendable (inout Parent, inout DqliteRowDecoder) throws(DqliteDecodingError) -> Void
    }

    private var keys: RowKeys
    private var appenders: [Appender] = []

    /// Describes the parent, whose initializer decodes its first row with the children in it.
    ///
    /// - Parameters:
    ///   - key: The columns that tell one parent from another.
    ///   - constants: The columns that do not follow from the key, and must be the same in all rows of a parent.
    public init(key: [Int], constants: [Int]) {
        self.keys = RowKeys(key: key, constants: constants)
    }

    /// Adds a kind of children.
    ///
    /// - Parameters:
    ///   - type: The struct of a child.
    ///   - columns: Its columns, which are all NULL in a row without a child.
    ///   - key: The columns that identify a child, if the join repeats it for each child of another kind.
    ///   - append: Adds a child to its parent.
    public func children<Child: DqliteRecord>(
        _ type: Child.Type, in columns: Range<Int>, key: [Int] = [],
        append: @escaping @Sendable (inout Parent, Child) -> Void
    ) -> DqliteGrouping {
        var grouping = self
        grouping.keys.kinds.append(RowKeys.Kind(columns: columns, key: key))
        grouping.appenders.append(
            Appender { parent, row throws(DqliteDecodingError) in append(&parent, try Child(from: &row)) })
        return grouping
    }

    /// Runs a query, and returns its parents.
    public func records(
        _ query: DqliteQuery, in database: some DqliteQueryable, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> [Parent] {
        var rows = try await database.query(query, options: options, file: file, line: line).makeAsyncIterator()
        var (parents, keys): ([Parent], RowKeys) = ([], self.keys)
        while true {
            let step: DqliteRowSequence.Step
            if let row = try rows.nextHere() { step = .row(row) } else { step = try await rows.nextToCollect() }
            switch step {
            case .row(let row):
                try rows.decoded(row) { row throws(DqliteDecodingError) in
                    try self.add(row, to: &parents, &keys, file: file, line: line)
                }
            case .restart: (parents, keys) = ([], self.keys)
            case .end: return parents
            }
        }
    }

    /// Runs a query, and returns its only parent, or `nil` if it has none.
    public func optionalRecord(
        _ query: DqliteQuery, in database: some DqliteQueryable, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> Parent? {
        let parents = try await self.records(query, in: database, options: options, file: file, line: line)
        guard parents.count > 1 else { return parents.first }
        throw DqliteError(
            .severalRows, reason: "the statement returned more than one parent", sql: query.sql, file: file, line: line)
    }

    /// Runs a query, and returns its only parent.
    public func record(
        _ query: DqliteQuery, in database: some DqliteQueryable, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> Parent {
        if let parent = try await self.optionalRecord(query, in: database, options: options, file: file, line: line) {
            return parent
        }
        throw DqliteError(.noRow, reason: "the statement returned no row", sql: query.sql, file: file, line: line)
    }

    /// Returns the parents in the result of a batch's statement.
    public func records(in output: DqliteBatchOutput) throws(DqliteError) -> [Parent] {
        var (parents, keys): ([Parent], RowKeys) = ([], self.keys)
        _ = try output.decoded { row throws(DqliteDecodingError) in
            try self.add(row, to: &parents, &keys, file: output.element.file, line: output.element.line)
        }
        return parents
    }

    /// Returns the only parent in such a result, or `nil` if it has none.
    public func optionalRecord(in output: DqliteBatchOutput) throws(DqliteError) -> Parent? {
        try output.atMostOne(self.records(in: output))
    }

    /// Returns the only parent in such a result.
    public func record(in output: DqliteBatchOutput) throws(DqliteError) -> Parent {
        try output.one(self.records(in: output))
    }

    private func add(
        _ row: DqliteRow, to parents: inout [Parent], _ keys: inout RowKeys, file: String, line: Int
    ) throws(DqliteDecodingError) {
        var decoder = DqliteRowDecoder(row, file: file, line: line)
        guard let (index, isNew) = keys.parent(of: row) else {
            throw decoder.rejection(
                of: Parent.self, "a column outside of the children differs between the rows of one parent")
        }
        if isNew { parents.append(try Parent(from: &decoder)) }
        for kind in keys.kinds.indices where keys.isNewChild(in: row, kind: kind) && !isNew {
            let columns = keys.kinds[kind].columns
            decoder.cells.skip(to: columns.lowerBound)
            if !decoder.skipNulls(columns.count) { try self.appenders[kind].append(&parents[index], &decoder) }
        }
    }
}
