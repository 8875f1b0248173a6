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
        let isUnchanged: Bool =
            own.count <= names.count && zip(own, names).allSatisfy { $0 == $1 || Self.key($0) == Self.key($1) }
        if isUnchanged { return nil }
        let wanted: [String] = own.map(Self.key)
        let found: [String] = Self.keys(of: names, among: wanted)
        // A row does not know whether its `addrStreet` stands for `addr:street` or for `addr_street`.
        for (name, key) in zip(names, found) where !wanted.contains(key) {
            let joined: String = Self.joinedKey(name)
            guard wanted.contains(joined), let rival = found.firstIndex(of: joined) else { continue }
            var error: DqliteDecodingError = self.rejection(of: record)
            error.reason = "the columns \"\(name)\" and \"\(names[rival])\" fit the same property; select only one"
            throw error
        }
        func isInPlace(_ index: Int) -> Bool { index < min(own.count, names.count) && wanted[index] == found[index] }
        let missing: Set<String> = Set(own.indices.filter { !isInPlace($0) }.map { wanted[$0] }).subtracting([""])
        guard let stray = names.indices.first(where: { !isInPlace($0) && missing.contains(found[$0]) }) else {
            // A row has an empty name for a column that begins with no letter, such as `2fa`.
            let others: [Int] = own.indices.prefix(names.count).filter {
                !isInPlace($0) && (!wanted[$0].isEmpty || found[$0].unicodeScalars.first?.properties.isXIDStart == true)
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
        var written: Set<String> = []
        SQLText.withBytes(of: sql) { bytes in
            for (index, token) in SQLTokens(bytes).enumerated().dropFirst() {
                let before: String = words[index - 1]
                // The name of a table lists no column.
                if before == "from" || before == "join" || words.dropFirst(index + 1).first == "." { continue }
                let isQuoted: Bool = token.kind == .quotedName || token.kind == .string && before == "as"
                written.insert(
                    isQuoted ? String(decoding: token.unquoted(in: bytes), as: UTF8.self).lowercased() : words[index])
            }
        }
        if written.contains("values") { written.formUnion(columns.names.indices.map { "column\($0 + 1)" }) }
        return indexes.first { index in
            let name: String = columns.names[index]
            // An expression has its text as its name, which can include a comparison that the client has adapted.
            if name.contains("?") && sql.contains("?") { return false }
            if !name.utf8.allSatisfy(SQLToken.isInWord) && sql.contains(name) { return false }
            return !written.contains(name.prefix { $0 != ":" }.lowercased())
        }
    }

    /// Returns the key of each column. If a property lacks a column with its key, that key goes to a spare column from
    /// which the generator would derive the property.
    private static func keys(of columns: [String], among wanted: [String]) -> [String] {
        let own: [String] = columns.map(Self.key)
        let unmatched: Set<String> = Set(wanted).filter { key in own.count { $0 == key } < wanted.count { $0 == key } }
        let found: [String] = zip(columns, own).map { column, key in
            if wanted.contains(key), own.count(where: { $0 == key }) == 1 { return key }
            // The generator capitalizes words, and lowercase does not lead back to `µ`, `ı`, or `ß`.
            let spellings: [String] = [key, Self.joinedKey(column)].map { $0.uppercased() }
            let similar: [String] = unmatched.filter { spellings.contains($0.uppercased()) }
            return similar.count == 1 ? similar[0] : key
        }
        // If `name:en` has a property of its own, `name:de` is no other spelling of `name` either.
        let prefixes: Set<String> = Set(own.indices.filter { found[$0] != own[$0] }.map { own[$0] })
        return zip(columns, found).map { column, key in prefixes.contains(key) && column.contains(":") ? column : key }
    }

    /// Returns the key of a name with `defaults: 1`, where the words after a colon belong to the name.
    private static func joinedKey(_ name: String) -> String {
        Self.key(name.filter { $0 != ":" })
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
