import DqliteSQL
import Synchronization

/// Keeps a generated row from taking one of its columns for another, whichever SQL has produced the result.
extension DqliteRowDecoder {
    /// Puts the cells into the order of ``DqliteRecord/dqliteColumns``. Only the first row of a result compares names.
    @usableFromInline
    mutating func arrangeColumns(for record: any DqliteRecord.Type) throws(DqliteDecodingError) {
        let (columns, type): (DqliteColumns, ObjectIdentifier) = (self.cells.row.columns, ObjectIdentifier(record))
        if columns.recordInOrder.load(ordering: .relaxed) == type { return }
        var indexes: [Int]? = columns.reorderedRecord.withLock { $0?.type == type ? $0?.indexes : nil }
        if indexes == nil { indexes = try self.indexes(for: record, in: columns) }
        guard let indexes else { return columns.recordInOrder.store(type, ordering: .relaxed) }
        columns.reorderedRecord.withLock { $0 = (type, indexes) }
        let cells: [DqliteCell] = self.remainingCells()
        self.reordered = indexes.reversed().map { cells[$0] }
    }

    /// Returns the column for each property, or `nil` if no column is out of place. A column with an unknown name, such
    /// as an expression, stands for a property only if the statement itself lists it.
    private func indexes(
        for record: any DqliteRecord.Type, in columns: DqliteColumns
    ) throws(DqliteDecodingError) -> [Int]? {
        let (own, names): ([String], [String]) = (record.dqliteColumns, columns.names)
        func isInPlace(_ index: Int) -> Bool {
            index < min(own.count, names.count)
                && (own[index] == names[index] || Self.key(own[index]) == Self.key(names[index]))
        }
        if own.indices.allSatisfy(isInPlace) { return nil }
        let (wanted, found): ([String], [String]) = (own.map(Self.key), names.map(Self.key))
        let missing: Set<String> = Set(own.indices.filter { !isInPlace($0) }.map { wanted[$0] }).subtracting([""])
        guard let stray = names.indices.first(where: { !isInPlace($0) && missing.contains(found[$0]) }) else {
            let others: [Int] = own.indices.prefix(names.count).filter { index in
                // A row has an empty name for a column that begins with no letter, such as `2fa`.
                if wanted[index].isEmpty { return found[index].unicodeScalars.first?.properties.isXIDStart == true }
                // The generator capitalizes words, and lowercase does not lead back to `µ`, `ı`, or `ß`.
                return wanted[index].uppercased() != found[index].uppercased()
            }
            guard let lost = Self.firstUnlisted(of: others, in: columns) else { return nil }
            var error: DqliteDecodingError = self.rejection(of: record)
            let labels: [String] = own.enumerated().map { $1.isEmpty ? "column\($0 + 1)" : $1 }
            error.reason =
                "it has the column \"\(names[lost])\" instead of \"\(labels[lost])\"; "
                + "select \(labels.joined(separator: ", ")) by these names"
            throw error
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

    /// Returns the first of these columns that only a `*` has selected, so that a migration can have put it there.
    private static func firstUnlisted(of indexes: [Int], in columns: DqliteColumns) -> Int? {
        guard let sql = columns.sql, !indexes.isEmpty else { return indexes.first }
        let words: [String] = SQLText.words(of: sql)
        let hasStar: Bool = words.indices.dropFirst().contains { index in
            words[index] == "*" && ["select", "distinct", "all", "returning", ",", "."].contains(words[index - 1])
                && words[..<index].suffix(3) != ["exists", "(", "select"]
        }
        guard hasStar else { return nil }
        // The `*` may stand for a list in a subquery, or for the columns of VALUES.
        var written: Set<String> = Set(words)
        SQLText.withBytes(of: sql) { bytes in
            for (token, before) in zip(SQLTokens(bytes).dropFirst(), words)
            where token.kind == .quotedName || token.kind == .string && before == "as" {
                written.insert(String(decoding: token.unquoted(in: bytes), as: UTF8.self).lowercased())
            }
        }
        if written.contains("values") { written.formUnion(columns.names.indices.map { "column\($0 + 1)" }) }
        return indexes.first { index in
            let name: String = columns.names[index]
            // An expression has its text as its name, which can include a comparison that the client has adapted.
            if name.contains("?") || !name.utf8.allSatisfy(SQLToken.isInWord) && sql.contains(name) { return false }
            return !written.contains(name.prefix { $0 != ":" }.lowercased())
        }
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
