/// Recognizes the parents and children that earlier rows of a join have had.
///
/// Values are compared as bytes, because a Swift type may equate two stored values. This type is not generic, because
/// generic code looks up its types again for each row.
struct RowKeys: Sendable {
    /// One kind of children.
    struct Kind {
        var columns: Range<Int>
        var key: [Int]
        /// The parent and the key in the previous row.
        var previous: [UInt8] = []
    }

    var kinds: [Kind] = []

    private let key: [Int]
    private let constants: [Int]
    private var indexes: [[UInt8]: Int] = [:]
    /// The parent of the previous row, which is usually that of the next one too.
    private var previous: (key: [UInt8], index: Int) = ([], 0)
    private var valuesOfConstants: [[UInt8]] = []
    /// The kind, the parent, and the key of each child.
    private var children: Set<[UInt8]> = []
    private var bytes: [UInt8] = []

    init(key: [Int], constants: [Int]) {
        self.key = key
        self.constants = constants
    }

    /// Returns the index of a row's parent, or `nil` if an earlier row of that parent had other constants.
    mutating func parent(of row: DqliteRow) -> (index: Int, isNew: Bool)? {
        let count = self.indexes.count
        self.bytes.removeAll(keepingCapacity: true)
        self.read(self.key, of: row)
        if self.bytes != self.previous.key { self.previous = (self.bytes, self.indexes[self.bytes] ?? count) }
        let (index, isNew) = (self.previous.index, self.previous.index == count)
        if isNew { self.indexes[self.previous.key] = index }
        if self.constants.isEmpty { return (index, isNew) }
        self.bytes.removeAll(keepingCapacity: true)
        self.read(self.constants, of: row)
        if isNew { self.valuesOfConstants.append(self.bytes) }
        return self.bytes == self.valuesOfConstants[index] ? (index, isNew) : nil
    }

    /// Returns `false` if the parent has had the row's child of a kind. Call ``parent(of:)`` for the row first.
    mutating func isNewChild(in row: DqliteRow, kind: Int) -> Bool {
        if self.kinds[kind].key.isEmpty { return true }
        self.bytes.removeAll(keepingCapacity: true)
        self.append(0, UInt64(self.previous.index * self.kinds.count + kind))
        self.read(self.kinds[kind].key, of: row)
        if self.bytes == self.kinds[kind].previous { return false }
        let isNew = !self.children.contains(self.bytes)
        if isNew { self.children.insert(self.bytes) }
        swap(&self.bytes, &self.kinds[kind].previous)
        return isNew
    }

    /// Appends the type and the value of each of some columns to ``bytes``.
    private mutating func read(_ columns: [Int], of row: DqliteRow) {
        var cells = RowWalker(row)
        for column in columns {
            cells.skip(to: column)
            switch cells.nextContent() {
            case .null: self.append(0, 0)
            case .integer(let value): self.append(1, UInt64(bitPattern: value))
            case .real(let value): self.append(2, value.bitPattern)
            case .text(let range):
                self.append(3, UInt64(range.count))
                self.bytes += cells.bytes[range]
            case .blob(let range):
                self.append(4, UInt64(range.count))
                self.bytes += cells.bytes[range]
            }
        }
    }

    private mutating func append(_ type: UInt8, _ word: UInt64) {
        self.bytes.append(type)
        withUnsafeBytes(of: word) { self.bytes += $0 }
    }
}
