import DqliteSQL
import Synchronization

/// Keeps a generated row from taking one of its columns for another, whichever SQL has produced the result.
extension DqliteRowDecoder {
    /// Puts the cells into the `order` of a query. Without one, only the first row of a result compares names.
    @usableFromInline
    mutating func arrangeColumns(for record: any DqliteRecord.Type, in order: [Int]?) throws(DqliteDecodingError) {
        let (columns, type): (DqliteColumns, ObjectIdentifier) = (self.cells.row.columns, ObjectIdentifier(record))
        if order?.isEmpty ?? (columns.recordInOrder.load(ordering: .relaxed) == type) { return }
        var indexes: [Int]? = order ?? columns.reorderedRecord.withLock { $0?.type == type ? $0?.indexes : nil }
        if indexes == nil { indexes = try self.indexes(for: record) }
        guard let indexes else { return columns.recordInOrder.store(type, ordering: .relaxed) }
        if order == nil { columns.reorderedRecord.withLock { $0 = (type, indexes) } }
        let cells: [DqliteCell] = self.remainingCells()
        self.reordered = indexes.prefix(while: cells.indices.contains).reversed().map { cells[$0] }
    }

    /// Returns the column for each property, or `nil` if no column is out of place. Equal names are taken in order.
    private func indexes(for record: any DqliteRecord.Type) throws(DqliteDecodingError) -> [Int]? {
        let (own, names): ([String], [String]) = (record.dqliteColumnNames, self.cells.row.columns.names)
        guard !own.isEmpty, own != names else { return own.isEmpty ? try self.fallback(for: record) : nil }
        func folded(_ name: String) -> [UInt8] { name.utf8.map { (0x41...0x5a).contains($0) ? $0 + 0x20 : $0 } }
        var rest: [[UInt8]: [Int]] = Dictionary(grouping: names.indices.reversed()) { folded(names[$0]) }
        let indexes: [Int] = own.compactMap { rest[folded($0)]?.popLast() }
        let isExact: Bool = indexes.count == own.count && own.allSatisfy { rest[folded($0)] == [] }
        return !isExact ? try self.fallback(for: record) : indexes.elementsEqual(own.indices) ? nil : indexes
    }

    /// Does the same by the rules that released programs rely on, so add none. A column with an unknown name, such as
    /// an expression, stands for a property only if the statement itself lists it.
    private func fallback(for record: any DqliteRecord.Type) throws(DqliteDecodingError) -> [Int]? {
        let (own, names): ([String], [String]) = (record.dqliteColumns, self.cells.row.columns.names)
        if names.starts(with: own, by: { $0 == $1 || Self.key($0) == Self.key($1) }) { return nil }
        let wanted: [String] = own.map(Self.key)
        let found: [String] = Self.keys(of: names, among: wanted)
        let exact: [String] = record.dqliteColumnNames
        let labels = exact.count == own.count ? exact : own.enumerated().map { $1.isEmpty ? "column\($0 + 1)" : $1 }
        func refusal(_ reason: String) -> DqliteDecodingError { self.rejection(of: record, reason) }
        guard own.count <= names.count else {
            let lost: Int = wanted.firstIndex { !found.contains($0) } ?? names.count
            throw self.rejection(of: record, "it lacks \"\(labels[lost])\"", code: .columnCountMismatch)
        }
        // A row does not know whether its `addrStreet` stands for `addr:street` or for `addr_street`.
        for (name, key) in zip(names, found) where !wanted.contains(key) && wanted.contains(Self.joinedKey(name)) {
            guard let rival = found.firstIndex(of: Self.joinedKey(name)) else { continue }
            throw refusal("the columns \"\(name)\" and \"\(names[rival])\" fit the same property; select only one")
        }
        func isInPlace(_ index: Int) -> Bool { index < own.count && wanted[index] == found[index] }
        let missing: Set<String> = Set(own.indices.filter { !isInPlace($0) }.map { wanted[$0] }).subtracting([""])
        let list: String = labels.joined(separator: ", ")
        guard let stray = names.indices.first(where: { !isInPlace($0) && missing.contains(found[$0]) }) else {
            // A row has an empty name for a column that begins with no letter, such as `2fa`.
            let others: [Int] = own.indices.filter {
                !isInPlace($0) && (!wanted[$0].isEmpty || found[$0].unicodeScalars.first?.properties.isXIDStart == true)
            }
            guard let lost = Self.firstUnlisted(of: others, in: self.cells.row.columns) else { return nil }
            throw refusal("it has the column \"\(names[lost])\" instead of \"\(labels[lost])\"; select \(list) by name")
        }
        let indexes: [Int] = wanted.filter { key in found.count { $0 == key } == 1 }.compactMap(found.firstIndex(of:))
        if Set(indexes).count == own.count { return indexes }
        throw refusal("column \(stray) \"\(names[stray])\" is out of place; select \(list) in this order")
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
    private static func joinedKey(_ name: String) -> String { Self.key(name.filter { $0 != ":" }) }

    /// Returns the letters and digits of a name in lowercase, without a suffix as in `id:1` or `id!: i64`.
    private static func key(_ name: String) -> String {
        func counts(_ scalar: Unicode.Scalar) -> Bool { scalar != "_" && scalar.properties.isXIDContinue }
        return String(name.lowercased().unicodeScalars.drop { !counts($0) }.prefix { $0 != ":" }.filter(counts))
    }
}
