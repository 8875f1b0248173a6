import DqliteSQL
import NIOCore

extension DqliteQuery {
    /// Lets a client run this INSERT as several statements, if it has more than the 32,766 parameters that SQLite
    /// allows. The client then stores all rows or none, and returns the rows and the count of all parts.
    ///
    /// Generated functions call this on their finished query, because their build has checked that a split changes no
    /// result. The rows must come from ``append(rows:_:ifEmpty:bind:)``. Fragments do not pass this on.
    public mutating func allowSplitting() { self.needsSplit = self.bindings.count > RowParts.maximumParameters }

    /// Makes this INSERT fail with ``DqliteError/Code-swift.struct/invalidQuery`` if it has too many parameters for one
    /// statement. Generated functions call this on their finished query.
    ///
    /// - Parameter reason: Why several statements could have another result than one. It must contain no values.
    public mutating func refuseSplitting(because reason: String) {
        guard self.bindings.count > RowParts.maximumParameters else { return }
        self.bindings.note(
            "the statement has \(self.bindings.count) values, but the limit is \(RowParts.maximumParameters); "
                + "splitting its rows could change the result, because \(reason)")
    }
}

/// An INSERT of many rows, which can be cut into statements with fewer rows.
struct RowParts {
    static let maximumParameters = 32_766
    /// The size of its text and blob values, in bytes, after which a part takes no further row.
    private static let fullSize = 1 << 20

    private let query: DqliteQuery
    /// The SQL before `VALUES`, that of each row, and that after the rows.
    private let head: String, group: String, tail: String
    private let rowCount: Int
    private let valuesPerRow: Int

    /// Returns `nil` if the query must be sent as it is.
    init?(_ query: DqliteQuery) {
        guard query.needsSplit, query.bindings.problem == nil,
            let (head, group, tail, count) = SQLText.withBytes(of: query.sql, Self.findRows)
        else { return nil }
        let placeholders: [String] = SQLText.parameters(in: group)
        // A number would refer to another value in each part.
        guard SQLText.parameters(in: head).isEmpty, !placeholders.isEmpty, placeholders.allSatisfy({ $0 == "?" }),
            SQLText.parameters(in: tail).allSatisfy({ $0 == "?" || !$0.hasPrefix("?") }),
            count * placeholders.count <= query.bindings.count
        else { return nil }
        self.query = query
        self.head = head
        self.group = group
        self.tail = tail
        self.rowCount = count
        self.valuesPerRow = placeholders.count
    }

    /// Returns the number of rows for a statement that may have some number of parameters in its rows.
    static func rowsPerStatement(parameters: Int, valuesPerRow: Int) -> Int {
        // SQLite compiles long statements slowly.
        max(1, min(500, parameters / max(1, valuesPerRow)))
    }

    /// Returns the statements in order, and builds each when it is needed. Each has all values that follow the rows.
    func statements(maximumParameters: Int) -> some Sequence<DqliteQuery> {
        let values: [DqliteValue] = self.query.bindings.values
        let shared: Range<Int> = self.rowCount * self.valuesPerRow..<values.count
        let limit: Int = Self.rowsPerStatement(
            parameters: maximumParameters - shared.count, valuesPerRow: self.valuesPerRow)
        let types = Dictionary(self.query.bindings.types.map { ($0.index, $0.type) }) { $1 }
        func copy(_ indexes: Range<Int>, to bindings: inout DqliteBindings) {
            for index in indexes {
                bindings.append(values[index])
                if let type = types[index] { bindings.noteLast(as: type) }
            }
        }
        func indexes(_ row: Int) -> Range<Int> { row * self.valuesPerRow..<(row + 1) * self.valuesPerRow }
        return sequence(state: 0) { (next: inout Int) -> DqliteQuery? in
            guard next < self.rowCount else { return nil }
            var (part, size): (DqliteQuery, Int) = (self.query, 0)
            part.needsSplit = false
            part.bindings = DqliteBindings()
            let first: Int = next
            while next < min(first + limit, self.rowCount), size < Self.fullSize {
                copy(indexes(next), to: &part.bindings)
                for value in values[indexes(next)] { size += Self.size(of: value) }
                next += 1
            }
            copy(shared, to: &part.bindings)
            let rows: String = repeatElement(self.group, count: next - first).joined(separator: ", ")
            part.sql = self.head + "VALUES " + rows + self.tail
            return part
        }
    }

    private static func size(of value: DqliteValue) -> Int {
        switch value {
        case .text(let text): text.utf8.count
        case .blob(let bytes): bytes.readableBytes
        case .null, .integer, .real: 0
        }
    }

    /// Finds the text that ``DqliteQuery/append(rows:_:ifEmpty:bind:)`` has appended.
    private static func findRows(
        in sql: UnsafeRawBufferPointer
    ) -> (head: String, group: String, tail: String, count: Int)? {
        var tokens = SQLTokens(sql)
        var token: SQLToken? = tokens.next()
        while token?.isWord("VALUES", in: sql) == false { token = tokens.next() }
        guard let keyword = token, let open = tokens.next(), open.isSymbol("(", in: sql) else { return nil }
        var (depth, end): (Int, Int) = (1, 0)
        while depth > 0 {
            guard let token = tokens.next() else { return nil }
            if token.isSymbol("(", in: sql) { depth += 1 } else if token.isSymbol(")", in: sql) { depth -= 1 }
            end = token.range.upperBound
        }
        let group = String(decoding: sql[open.range.lowerBound..<end], as: UTF8.self)
        let further = Array((", " + group).utf8)
        var count = 1
        while sql[end...].starts(with: further) {
            end += further.count
            count += 1
        }
        // Each part would repeat a row that has other SQL.
        var rest = SQLTokens(sql, from: end)
        guard rest.next()?.isSymbol(",", in: sql) != true else { return nil }
        let head = String(decoding: sql[..<keyword.range.lowerBound], as: UTF8.self)
        return (head, group, String(decoding: sql[end...], as: UTF8.self), count)
    }
}
