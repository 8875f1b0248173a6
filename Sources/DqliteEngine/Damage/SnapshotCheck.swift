internal import CReplicaPager
package import DqliteRaft

/// Computes the digest that a received file will have after redo (rule 45).
///
/// Add all pages of the file, and then the entries from the start of the copy to its intent. The check follows the
/// pager: only the last part of a commit group has an effect, and pages beyond the size in page 1 are dropped.
package struct SnapshotCheck: Sendable {
    private let key: DatabaseKey
    private var checksums: [UInt32] = []
    /// The size in the header of the file, or zero if the header has none.
    private var declaredPages = 0
    /// The pages of an unfinished group.
    private var parts: [(number: UInt32, checksum: UInt32)] = []
    /// Whether the database has no tables and no settings.
    package private(set) var isBlank = false
    /// The index of the newest entry that has changed the database.
    package private(set) var newestEntry = LogIndex.zero
    /// See ``CheckpointProgress/definitions``.
    package private(set) var definitions: [UInt8]

    /// - Parameter definitions: Those of the copy at its intent.
    package init(_ key: DatabaseKey, definitions: [UInt8] = []) {
        self.key = key
        self.definitions = definitions
    }

    package var digest: UInt64 { PageChecksums(values: self.checksums).digest }

    package var hasUnfinishedGroup: Bool { !self.parts.isEmpty }

    /// Adds the next page of the file.
    package mutating func add(page: [UInt8]) {
        if self.checksums.isEmpty {
            self.declaredPages = Int(rp_header_pages(page))
            self.isBlank = rp_header_is_blank(page)
        }
        guard self.declaredPages == 0 || self.checksums.count < self.declaredPages else { return }
        self.checksums.append(rp_page_checksum(page, UInt32(self.checksums.count + 1)))
    }

    /// Adds the next entry, which may belong to any database.
    package mutating func add(_ entry: Entry) {
        if entry.kind == .barrier { self.parts = [] }
        guard entry.kind == .command else { return }
        entry.data.withUnsafeBytes { bytes in
            guard let frames = try? FramesView(bytes), DatabaseKey(frames.database) == self.key else { return }
            if frames.part.isFirst { self.parts = [] }
            self.parts += frames.pages.map { ($0.number, rp_page_checksum($0.bytes, $0.number)) }
            guard frames.part.isLast else { return }
            if let header = frames.header {
                let size = (28..<32).reduce(0) { $0 << 8 | Int(header[$1]) }
                self.checksums.removeLast(max(0, self.checksums.count - size))
                self.checksums += repeatElement(0, count: size - self.checksums.count)
                self.isBlank = frames.leavesBlank
            }
            for page in self.parts where page.number <= self.checksums.count {
                self.checksums[Int(page.number) - 1] = page.checksum
            }
            self.parts = []
            self.newestEntry = entry.index
            self.definitions = frames.definitions ?? DefinitionRecord(self.definitions).withoutIndexes.bytes
        }
    }

    // MARK: Bringing the file up to date

    /// Writes those pages of added entries that the database has now. Pass the entries in order.
    package func writePages(of entries: [Entry], to file: PageFile) throws {
        for entry in entries where entry.change?.database == self.key {
            try entry.forEachPage { number, page in
                guard number <= self.checksums.count,
                    self.checksums[number - 1] == rp_page_checksum(page, UInt32(number))
                else { return }
                try file.write(page, number: number)
            }
        }
    }

    /// Gives the file its size, and makes it durable.
    package func finish(_ file: PageFile) throws(EngineError) {
        try file.resize(toPages: self.checksums.count)
        // The database may have shrunk, and grown again without writing these pages.
        let zeros = [UInt8](repeating: 0, count: PageFile.pageSize)
        for (position, checksum) in self.checksums.enumerated() where checksum == 0 {
            guard let page = file.page(position + 1), rp_page_checksum(page, UInt32(position + 1)) != 0 else {
                continue
            }
            try file.write(zeros, number: position + 1)
        }
        try file.sync()
    }
}
