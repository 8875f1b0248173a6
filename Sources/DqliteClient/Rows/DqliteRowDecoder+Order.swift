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
        guard !own.isEmpty, own != names else { return nil }
        func folded(_ name: String) -> [UInt8] { name.utf8.map { (0x41...0x5a).contains($0) ? $0 + 0x20 : $0 } }
        var rest: [[UInt8]: [Int]] = Dictionary(grouping: names.indices.reversed()) { folded(names[$0]) }
        var indexes: [Int] = []
        for name in own {
            guard let index = rest[folded(name)]?.popLast() else {
                throw self.rejection(
                    of: record, "it lacks \"\(name)\"; select that column, or give an expression its name with AS",
                    code: names.count < own.count ? .columnCountMismatch : .invalidRecord)
            }
            indexes.append(index)
        }
        if let name = own.first(where: { rest[folded($0)] != [] }) {
            throw self.rejection(of: record, Self.ambiguity(of: name))
        }
        return indexes.elementsEqual(own.indices) ? nil : indexes
    }

    static func ambiguity(of name: String) -> String {
        "it has another column \"\(name)\"; remove or rename one of them"
    }
}
