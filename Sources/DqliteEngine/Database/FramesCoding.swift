internal import CReplicaPager
internal import DqliteProtocol
package import DqliteRaft
internal import DqliteWire

/// The position of an entry among those of its commit group.
package struct Part: Equatable, Sendable {
    var position = 0
    var count = 1

    package var isFirst: Bool { self.position == 0 }
    package var isLast: Bool { self.position == self.count - 1 }
    var next: Part { Part(position: self.position + 1, count: self.count) }
}

extension FramesCommand {
    /// Encodes a part of a group as a command. The page images are copied only once, directly from the pager.
    ///
    /// - Parameter group: The group, or `nil` for a part without pages.
    /// - Returns: `nil` if a page cannot be read from the disk.
    static func bytes(of part: Part, of group: CommitGroup?, in database: String) -> [UInt8]? {
        let total = group?.pageCount ?? 0
        let range = total * part.position / part.count..<total * (part.position + 1) / part.count
        // Page 1 is the first of the group, and belongs in the last part.
        let positions = range.lazy.map { part.count == 1 ? $0 : ($0 + 1) % total }
        let head = FramesCommand(
            name: database, isCommit: true, pageCount: UInt32(range.count), pageSize: UInt32(RP_PAGE_SIZE),
            pageNumbers: positions.map { UInt64(group?.number(at: $0) ?? 0) })
        let outer = part.count > 1 ? PartCommand(position: UInt64(part.position), partCount: UInt64(part.count)) : nil
        let writes = group.flatMap { part.isLast && $0.receipts.count > 0 ? $0.receipts.bytes : nil }
            .map { WritesCommand(receipts: $0) }
        let record = part.isLast ? group?.schemaChange?.record : nil
        let definitions = record.map { DefinitionsCommand(definitions: $0.bytes) }
        guard
            let headSize = try? head.dqliteEncodedSize(revision: 0) + (outer?.dqliteEncodedSize(revision: 0) ?? 0)
                + (writes?.dqliteEncodedSize(revision: 0) ?? 0),
            let definitionsSize = try? definitions?.dqliteEncodedSize(revision: 0) ?? 0
        else { preconditionFailure("a database name contains no NUL, and the page size is constant") }
        let size = headSize + definitionsSize + range.count * Int(RP_PAGE_SIZE)
        let bytes = [UInt8](unsafeUninitializedCapacity: size) { memory, written in
            var writer = WordWriter(UnsafeMutableRawBufferPointer(memory))
            outer?.encodeDqlite(into: &writer, revision: 0)
            definitions?.encodeDqlite(into: &writer, revision: 0)
            writes?.encodeDqlite(into: &writer, revision: 0)
            head.encodeDqlite(into: &writer, revision: 0)
            written = writer.count
            for position in positions {
                guard group?.read(at: position, into: memory.baseAddress! + written) == true else { return }
                written += Int(RP_PAGE_SIZE)
            }
        }
        return bytes.count == size ? bytes : nil
    }
}

/// A decoded `FramesCommand`, or a command that contains one. Its pages and receipts point into the encoded bytes and
/// are valid only as long as those bytes. The generated decoder would copy the pages.
struct FramesView {
    /// The first two bytes of a `PartCommand`.
    fileprivate static let partType: UInt64 = 0x0601

    private(set) var part = Part()
    let database: String
    let pages: [rp_page_image]
    /// The encoded receipts, or `nil` for a `FramesCommand`.
    let receipts: UnsafeRawBufferPointer?
    private var listedDefinitions: [UInt8]?

    init(_ bytes: UnsafeRawBufferPointer) throws(WireError) {
        var reader = WordReader(bytes, message: "FramesCommand")
        // The first word contains format 1 and the type of the command.
        var type = try reader.word() & 0xffff
        if type == Self.partType {
            let (position, count) = (try reader.word(), try reader.word())
            guard position < count, count <= UInt32.max else { throw reader.error(.invalidValue) }
            self.part = Part(position: Int(position), count: Int(count))
            type = try reader.word() & 0xffff
        }
        if type == 0x0701 {
            self.listedDefinitions = Array(try reader.blobBytes())
            type = try reader.word() & 0xffff
        }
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

    /// The image of page 1, or `nil` if the command does not change it.
    var header: UnsafePointer<UInt8>? {
        self.pages.first { $0.number == 1 }?.bytes.assumingMemoryBound(to: UInt8.self)
    }

    /// Whether the database is empty afterwards, whatever it contained before.
    var leavesBlank: Bool { self.header.map(rp_header_is_blank) ?? false }

    /// The encoded ``DefinitionRecord`` that the database has afterwards, or `nil` if the command does not replace it.
    var definitions: [UInt8]? { self.listedDefinitions ?? (self.leavesBlank ? [] : nil) }
}

extension Entry {
    /// Whether the entry is one of several with the pages of a group.
    package var isPart: Bool {
        self.kind == .command && self.data.count > 1
            && UInt64(self.data[1]) << 8 | UInt64(self.data[0]) == FramesView.partType
    }

    /// The encoded ``DefinitionRecord`` that the entry gives its database, or `nil` if it keeps the record.
    package var definitions: [UInt8]? {
        self.kind == .command ? self.data.withUnsafeBytes { (try? FramesView($0))?.definitions } : nil
    }

    /// Whether this version knows how to apply the entry.
    package var isApplicable: Bool {
        guard self.kind == .command else { return true }
        return self.change.map { (try? DatabaseName.checkFile($0.database.name)) != nil } ?? false
    }

    /// The database that this entry changes, and whether it is empty afterwards, as after its deletion. `nil` if the
    /// entry changes no database, or if this version cannot read it. Only the last part of a group makes the change.
    package var change: (database: DatabaseKey, leavesBlank: Bool, part: Part)? {
        guard self.kind == .command else { return nil }
        return self.data.withUnsafeBytes { bytes in
            guard let frames = try? FramesView(bytes) else { return nil }
            return (DatabaseKey(frames.database), frames.leavesBlank, frames.part)
        }
    }
}
