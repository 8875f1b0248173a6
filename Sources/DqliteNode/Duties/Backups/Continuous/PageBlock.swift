import DqliteProtocol

/// The pages of one database in one part of an object. Each block is compressed by itself, so that a restore can skip
/// those of other databases.
struct PageBlock: Sendable {
    /// The limit for the pages of a compressed block. It bounds the memory that a damaged one can claim.
    static let maximumPages = 2048

    /// The position of the database in the object's list.
    var database: Int
    /// The position of the part. The pages in the object itself count as the last one.
    var part: Int
    /// The size of the pages with their numbers.
    var size: Int
    /// The stored bytes, counted from the first block of the part.
    var range: Range<Int>

    var isCompressed: Bool { self.range.count < self.size }

    /// Returns the pages with their numbers, or `nil` if the block is damaged. Takes CPU time.
    ///
    /// - Parameter bytes: The bytes of the part from the position `start` on.
    func records(in bytes: [UInt8], from start: Int = 0) throws -> [UInt8]? {
        let stored: ArraySlice<UInt8> = bytes[(self.range.lowerBound - start)..<(self.range.upperBound - start)]
        return try self.isCompressed ? Zlib.decompressed(stored, size: self.size) : Array(stored)
    }

    /// Returns the bytes of a part, and the stored size of each block. Takes CPU time.
    ///
    /// - Parameters:
    ///   - sizes: The sizes of the blocks in `records`.
    ///   - level: The level of compression, or `nil` for none.
    static func pack(_ records: [UInt8], sizes: [Int], level: Zlib.Level?) -> (bytes: [UInt8], sizes: [UInt32]) {
        guard let level else { return (records, sizes.map { UInt32($0) }) }
        var (bytes, stored, rest): ([UInt8], [UInt32], ArraySlice<UInt8>) = ([], [], records[...])
        for size in sizes {
            let block: ArraySlice<UInt8> = Zlib.compressed(rest.prefix(size), level: level)?[...] ?? rest.prefix(size)
            bytes += block
            stored.append(UInt32(block.count))
            rest = rest.dropFirst(size)
        }
        return (bytes, stored)
    }
}

extension BackupObject {
    /// The blocks in their order, or `nil` if the list contradicts itself.
    var blocks: [PageBlock]? {
        let (length, parts) = (Int(self.pagesPerPart), self.partChecksums.count)
        guard (1...1 << 16).contains(length) else { return nil }
        var (blocks, position): ([PageBlock], Int) = ([], 0)
        for (database, entry) in self.databases.enumerated() {
            let end: Int = position + Int(entry.storedPages)
            while position < end {
                let part: Int = min(position / length, parts)
                let pages: Int = (part == parts ? end : min(end, (part + 1) * length)) - position
                let size: Int = pages * StoredObject.recordSize
                var stored: Int = size
                if !self.blockSizes.isEmpty {
                    guard blocks.count < self.blockSizes.count, pages <= PageBlock.maximumPages else { return nil }
                    stored = Int(self.blockSizes[blocks.count])
                    guard (1...size).contains(stored) else { return nil }
                }
                let start: Int = blocks.last.map { $0.part == part ? $0.range.upperBound : 0 } ?? 0
                blocks.append(PageBlock(database: database, part: part, size: size, range: start..<start + stored))
                position += pages
            }
        }
        return position >= parts * length && self.blockSizes.count <= blocks.count ? blocks : nil
    }
}
