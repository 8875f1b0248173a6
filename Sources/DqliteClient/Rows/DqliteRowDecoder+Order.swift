import Synchronization

/// Keeps a generated row from taking one of its columns for another, whichever SQL has produced the result.
extension DqliteRowDecoder {
    /// Puts the cells into the order of ``DqliteRecord/dqliteColumns``. Only the first row of a result compares names.
    @usableFromInline
    mutating func arrangeColumns(for record: any DqliteRecord.Type) throws(DqliteDecodingError) {
        let (columns, type): (DqliteColumns, ObjectIdentifier) = (self.cells.row.columns, ObjectIdentifier(record))
        if columns.recordInOrder.load(ordering: .relaxed) == type { return }
        var indexes: [Int]? = columns.reorderedRecord.withLock { $0?.type == type ? $0?.indexes : nil }
        if indexes == nil { indexes = try self.indexes(for: record, in: columns.names) }
        guard let indexes else { return columns.recordInOrder.store(type, ordering: .relaxed) }
        columns.reorderedRecord.withLock { $0 = (type, indexes) }
        let cells: [DqliteCell] = self.remainingCells()
        self.reordered = indexes.reversed().map { cells[$0] }
    }

    /// Returns the column for each property, or `nil` if no column is out of place. A column with an unknown name, such
    /// as an expression, can stand for any property.
    private func indexes(for record: any DqliteRecord.Type, in names: [String]) throws(DqliteDecodingError) -> [Int]? {
        let own: [String] = record.dqliteColumns
        func isInPlace(_ index: Int) -> Bool {
            index < min(own.count, names.count)
                && (own[index] == names[index] || Self.key(own[index]) == Self.key(names[index]))
        }
        if own.indices.allSatisfy(isInPlace) { return nil }
        let (wanted, found): ([String], [String]) = (own.map(Self.key), names.map(Self.key))
        let missing: Set<String> = Set(own.indices.filter { !isInPlace($0) }.map { wanted[$0] }).subtracting([""])
        guard let stray = names.indices.first(where: { !isInPlace($0) && missing.contains(found[$0]) }) else {
            return nil
        }
        let indexes: [Int] = wanted.compactMap { key in found.count { $0 == key } == 1 ? found.firstIndex(of: key) : nil
        }
        guard Set(indexes).count == own.count else {
            var error: DqliteDecodingError = self.rejection(of: record)
            error.reason =
                "column \(stray) \"\(names[stray])\" is out of place; "
                + "select \(own.joined(separator: ", ")) in this order"
            throw error
        }
        return indexes
    }

    /// Returns the letters and digits of a name in lowercase, without a suffix as in `id:1` or `id!: i64`.
    private static func key(_ name: String) -> String {
        var key: String = ""
        for scalar in name.lowercased().unicodeScalars {
            if scalar == ":", !key.isEmpty { break }
            if scalar != "_", scalar.properties.isXIDContinue { key.unicodeScalars.append(scalar) }
        }
        return key
    }
}
