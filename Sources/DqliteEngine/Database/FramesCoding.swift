internal import CReplicaPager
internal import DqliteProtocol
package import DqliteRaft
internal import DqliteWire

extension FramesCommand {
    /// Encodes a batch as a command, inside a `WritesCommand` if it has receipts. The page images are copied only once,
    /// directly from the pager.
    static func bytes(of batch: Batch, in database: String) throws(WireEncodingError) -> [UInt8] {
        let count = batch.pageCount
        var numbers: [UInt64] = []
        numbers.reserveCapacity(count)
        for position in 0..<count { numbers.append(UInt64(batch.page(position).number)) }
        let head = FramesCommand(
            name: database, isCommit: true, pageCount: UInt32(count), pageSize: UInt32(RP_PAGE_SIZE),
            pageNumbers: numbers)
        let outer = batch.receipts.count > 0 ? WritesCommand(receipts: batch.receipts.bytes) : nil
        let headSize = try head.dqliteEncodedSize(revision: 0) + (outer?.dqliteEncodedSize(revision: 0) ?? 0)
        let size = headSize + count * Int(RP_PAGE_SIZE)
        return [UInt8](unsafeUninitializedCapacity: size) { memory, written in
            var writer = WordWriter(UnsafeMutableRawBufferPointer(memory))
            outer?.encodeDqlite(into: &writer, revision: 0)
            head.encodeDqlite(into: &writer, revision: 0)
            for position in 0..<count {
                writer.bytes(UnsafeRawBufferPointer(start: batch.page(position).bytes, count: Int(RP_PAGE_SIZE)))
            }
            written = writer.count
        }
    }
}

/// A decoded `FramesCommand` or `WritesCommand`. Its pages and receipts point into the encoded bytes and are valid only
/// as long as those bytes. The generated decoder would copy the pages.
struct FramesView {
    let database: String
    let pages: [rp_page_image]
    /// The encoded receipts, or `nil` for a `FramesCommand`.
    let receipts: UnsafeRawBufferPointer?

    init(_ bytes: UnsafeRawBufferPointer) throws(WireError) {
        var reader = WordReader(bytes, message: "FramesCommand")
        // The first word contains format 1 and the type of the command.
        var type = try reader.word() & 0xffff
        self.receipts = type == 0x0501 ? try reader.blobBytes() : nil
        if type == 0x0501 { type = try reader.word() & 0xffff }
        guard type == 0x0201 else { throw reader.error(.invalidValue) }
        self.database = try reader.text()
        // Skip the transaction number and the truncation, which are always zero.
        try reader.skip(12)
        // The pages of an incomplete transaction must not be applied.
        guard try reader.half() & 0xff != 0 else { throw reader.error(.invalidValue) }
        let count = Int(try reader.half())
        let pageSize = Int(try reader.short())
        try reader.skip(2)
        guard pageSize == Int(RP_PAGE_SIZE) else { throw reader.error(.invalidValue) }
        let checked = try reader.checked(count: UInt64(count), elementSize: 8 + pageSize)
        var numbers = try reader.part(checked * 8)
        let images = try reader.bytes(checked * pageSize)
        guard reader.rest().isEmpty else { throw reader.error(.invalidValue) }
        var pages: [rp_page_image] = []
        pages.reserveCapacity(checked)
        for position in 0..<checked {
            guard let number = UInt32(exactly: try numbers.word()), number > 0 else {
                throw numbers.error(.invalidValue)
            }
            pages.append(rp_page_image(number: number, bytes: images.baseAddress! + position * pageSize))
        }
        self.pages = pages
    }
}

extension Entry {
    /// Whether this version knows how to apply the entry.
    package var isApplicable: Bool {
        guard self.kind == .command else { return true }
        return self.change.map { (try? DatabaseName.checkFile($0.database.name)) != nil } ?? false
    }

    /// The database that this entry changes, and whether it is empty afterwards, as after its deletion. `nil` if the
    /// entry changes no database, or if this version cannot read it.
    package var change: (database: DatabaseKey, leavesBlank: Bool)? {
        guard self.kind == .command else { return nil }
        return self.data.withUnsafeBytes { bytes in
            guard let frames = try? FramesView(bytes) else { return nil }
            let header = frames.pages.first { $0.number == 1 }?.bytes.assumingMemoryBound(to: UInt8.self)
            return (DatabaseKey(frames.database), header.map(rp_header_is_blank) ?? false)
        }
    }
}
