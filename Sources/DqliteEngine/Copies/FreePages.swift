package import DqliteFiles

/// Overwrites the free pages of a database file, which keep the content of deleted rows and dropped tables.
///
/// The file then has another digest than its database, so this is only for files that leave the cluster. The layout is
/// that of "The Freelist" in SQLite's "Database File Format".
package enum FreePages {
    /// Nothing else may use the file, and it must have no WAL. Writes only to pages that have content.
    ///
    /// A malformed list stays as it is from the first wrong number on, so that SQLite's check still finds it.
    package static func erase(in file: OpenFile) throws(FileError) {
        let size = PageFile.pageSize
        let pageCount = try FileStatus(of: file).size / size
        let header = try file.bytes(0..<100)
        guard pageCount > 0, Self.number(at: 16, in: header) >> 16 == size else { return }
        var (trunk, seen): (Int, Set<Int>) = (Self.number(at: 32, in: header), [])
        let zeros = [UInt8](repeating: 0, count: size)
        while trunk > 1, trunk <= pageCount, seen.insert(trunk).inserted {
            // A trunk page has the number of the next one, the count of its leaves, and their numbers.
            let page = try file.bytes((trunk - 1) * size..<trunk * size)
            let end = 8 + 4 * Self.number(at: 4, in: page)
            guard end <= size else { return }
            let leaves = stride(from: 8, to: end, by: 4).map { Self.number(at: $0, in: page) }
            guard leaves.allSatisfy({ $0 > 1 && $0 <= pageCount }) else { return }
            try file.write(Array(zeros[end...]), at: (trunk - 1) * size + end)
            for leaf in leaves where try file.bytes((leaf - 1) * size..<leaf * size) != zeros {
                try file.write(zeros, at: (leaf - 1) * size)
            }
            trunk = Self.number(at: 0, in: page)
        }
    }

    private static func number(at offset: Int, in bytes: [UInt8]) -> Int {
        bytes[offset..<offset + 4].reduce(0) { $0 << 8 | Int($1) }
    }
}
