/// The header of a B-tree page; see https://sqlite.org/fileformat2.html#b_tree_pages.
///
/// SQLite cannot continue after a damaged page, so a salvage finds the other pages itself. SQLite decodes their rows.
struct BTreePage {
    private let bytes: [UInt8]
    /// Whether the page belongs to an index or to a table without rowids.
    let isIndex: Bool
    let isLeaf: Bool
    /// The offsets of the cells.
    private let cells: [Int]
    /// The numbers of the pages below this one.
    let children: [Int]

    /// Returns `nil` if the bytes are not a B-tree page.
    init?(_ bytes: [UInt8], number: Int) {
        let start = number == 1 ? 100 : 0
        guard [2, 5, 10, 13].contains(bytes[start]) else { return nil }
        let isLeaf = bytes[start] & 8 != 0
        let first = start + (isLeaf ? 8 : 12)
        let end = first + 2 * bytes.number(at: start + 3, size: 2)
        guard end <= bytes.count else { return nil }
        let cells = stride(from: first, to: end, by: 2).map { bytes.number(at: $0, size: 2) }
        guard cells.allSatisfy({ $0 >= end && $0 + (isLeaf ? 4 : 5) <= bytes.count }) else { return nil }
        self.bytes = bytes
        self.isIndex = bytes[start] & 2 != 0
        self.isLeaf = isLeaf
        self.cells = cells
        self.children = isLeaf ? [] : (cells + [start + 8]).map { bytes.number(at: $0, size: 4) }
    }

    /// The number of rows in this page. The interior pages of a table with rowids contain only keys.
    var rowCount: Int { self.isLeaf || self.isIndex ? self.cells.count : 0 }

    /// The offsets of the rows. In an interior page, each one follows the number of a child.
    private var rows: [Int] { self.cells.prefix(self.rowCount).map { $0 + (self.isLeaf ? 0 : 4) } }

    /// Returns a leaf page with the rows from a position on.
    func leaf(from position: Int) -> [UInt8] {
        let rows = self.rows[position...]
        let numbers = [0, rows.count, rows.min() ?? self.bytes.count]
        func encoded(_ number: Int) -> [UInt8] { [UInt8(number >> 8), UInt8(number & 0xff)] }
        var header: [UInt8] = [self.isIndex ? 10 : 13]
        header += numbers.flatMap(encoded) + [0]
        header += rows.flatMap(encoded)
        return header + self.bytes[header.count...]
    }

    /// The highest number of values in a row. It can be too high if the start of a row is in an overflow page.
    var width: Int {
        self.rows.map { row in
            var offset = row
            // Skip the size of the row, and its rowid.
            for _ in 0..<(self.isIndex ? 1 : 2) { _ = self.varint(at: &offset) }
            let start = offset
            let end = start + min(self.varint(at: &offset), self.bytes.count)
            var count = 0
            while offset < end {
                _ = self.varint(at: &offset)
                count += 1
            }
            return count
        }.max() ?? 0
    }

    private func varint(at offset: inout Int) -> Int {
        var value = 0
        for _ in 0..<8 {
            let byte = offset < self.bytes.count ? self.bytes[offset] : 0
            offset += 1
            value = value << 7 | Int(byte & 0x7f)
            if byte < 0x80 { return value }
        }
        offset += 1
        return .max
    }
}

extension [UInt8] {
    /// Returns a big-endian number.
    func number(at offset: Int, size: Int) -> Int { self[offset..<offset + size].reduce(0) { $0 << 8 | Int($1) } }
}
