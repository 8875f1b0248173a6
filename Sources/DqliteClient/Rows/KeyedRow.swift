import Synchronization

/// The remaining columns of a row, which a `Decodable` type finds by their keys.
///
/// A type usually asks for the same keys in each row, and in the same order. The rows of a result therefore share
/// their matches, and each key is first compared with the match after the last one. This guess decides only the time.
final class KeyedRow {
    private let memory: RowMemory
    private let bytes: UnsafeRawBufferPointer
    private let firstColumn: Int
    /// The values from `firstColumn` on.
    private let contents: [DqliteCell.Content]
    private let file: String
    private let line: Int
    // No access to these properties overlaps another one, and Swift's checks for that take longer than a lookup.
    @exclusivity(unchecked) private var matches: [KeyMatch]
    /// The index of the match for the last key.
    @exclusivity(unchecked) private var position = -1
    @exclusivity(unchecked) private var hasNewMatches = false
    /// The names without underscores and in lowercase, once a key has needed them.
    private lazy var normalizedNames = self.names.map(Self.normalized)

    init(taking row: inout DqliteRowDecoder) {
        self.memory = row.cells.row.memory
        self.bytes = row.cells.bytes
        self.firstColumn = row.cells.column
        self.contents = row.cells.remainingContents()
        self.file = row.file
        self.line = row.line
        self.matches = self.memory.columns.keyMatches.withLock { $0 }
    }

    /// Passes the matches on to later rows. Other tasks may do the same, and any of their versions is right.
    func shareMatches() {
        // A type can invent any number of spellings for its keys.
        guard self.hasNewMatches, self.matches.count <= 4 * self.memory.columnCount else { return }
        self.memory.columns.keyMatches.withLock { [matches] in $0 = matches }
    }

    var names: ArraySlice<String> { self.memory.columns.names[self.firstColumn...] }

    private static func isSameName(_ left: String, _ right: String) -> Bool {
        left.utf8.count == right.utf8.count
            && zip(left.utf8, right.utf8).allSatisfy { $0 == $1 || $0 ^ $1 == 0x20 && ($0 | 0x20) &- 0x61 < 26 }
    }

    private static func normalized(_ name: String) -> String {
        guard name.utf8.allSatisfy({ $0 < 0x80 }) else { return name.lowercased().filter { $0 != "_" } }
        return String(decoding: name.lowercased().utf8.filter { $0 != UInt8(ascii: "_") }, as: UTF8.self)
    }

    /// Returns the column whose name is the key in SQL, which ignores ASCII case, or else the one that differs only in
    /// case and underscores. Throws if there are two, because the row does not say which of them the type means.
    func column(for key: String) throws(DqliteDecodingError) -> Int {
        if self.hasMatch(for: key, at: self.position &+ 1) {
            self.position &+= 1
        } else if !self.hasMatch(for: key, at: self.position) {
            self.position = try self.findMatch(for: key)
        }
        return self.matches[self.position].column
    }

    @inline(__always)
    private func hasMatch(for key: String, at index: Int) -> Bool {
        index >= 0 && index < self.matches.count && self.matches[index].firstColumn == self.firstColumn
            && self.matches[index].key == key
    }

    @inline(never)
    private func findMatch(for key: String) throws(DqliteDecodingError) -> Int {
        if let known = self.matches.indices.first(where: { self.hasMatch(for: key, at: $0) }) { return known }
        var columns: [Int] = self.names.indices.filter { Self.isSameName(self.names[$0], key) }
        if columns.isEmpty {
            let normalized: String = Self.normalized(key)
            columns = self.names.indices.filter { self.normalizedNames[$0 - self.firstColumn] == normalized }
        }
        guard let column = columns.first else {
            throw DqliteDecodingError(
                .noSuchColumn, columnName: key, columnIndex: -1, targetType: "", valueType: nil, file: self.file,
                line: self.line)
        }
        guard columns.count == 1 else {
            var error = DqliteDecodingError(
                .invalidRecord, columnName: "", columnIndex: -1, targetType: "", valueType: nil, file: self.file,
                line: self.line)
            error.reason = DqliteRowDecoder.ambiguity(of: key)
            throw error
        }
        self.matches.append(KeyMatch(key: key, firstColumn: self.firstColumn, column: column))
        self.hasNewMatches = true
        return self.matches.count - 1
    }

    /// Returns the type as `DqliteDecodable`, or `nil` if it does not conform. Call this after ``column(for:)``.
    func conformanceForLastKey(of type: Any.Type) -> (any DqliteDecodable.Type)? {
        if self.matches[self.position].type != ObjectIdentifier(type) {
            self.matches[self.position].type = ObjectIdentifier(type)
            self.matches[self.position].conformance = type as? any DqliteDecodable.Type
            self.hasNewMatches = true
        }
        return self.matches[self.position].conformance
    }

    func isNull(_ column: Int) -> Bool {
        if case .null = self.contents[column - self.firstColumn] { true } else { false }
    }

    func cell(in column: Int) -> DqliteCell {
        DqliteCell(
            memory: self.memory, columnIndex: column, content: self.contents[column - self.firstColumn],
            file: self.file, line: self.line)
    }

    @inline(__always)
    func value<Value: DqliteDecodable>(in column: Int) throws(DqliteDecodingError) -> Value {
        try self.contents[column - self.firstColumn].decode(in: self.bytes) { self.cell(in: column) }
    }
}
