import DqliteEngine
import DqliteFiles
import DqliteProtocol

/// A database file that moves between the moments of one base, without reading the backup again.
///
/// The assembly of a moment reads each version of each page since the base. This type keeps those of the pages that
/// have changed in a second file, so a move writes only the pages that differ. The methods block on disk I/O.
///
/// @unchecked: one task uses it, which waits for the thread that calls its methods.
final class PageVersions: @unchecked Sendable {
    private struct Version {
        /// The number of the round, or zero for the base.
        var round: UInt64
        /// The position of the page in ``store``.
        var slot: Int
        var term: UInt64
    }

    /// The database. It can be longer than its header says, which SQLite ignores.
    let file: OpenFile
    private let store: OpenFile
    private var slotCount = 0
    /// The versions of each page that a round has changed, the newest first, and the slot of the one in the file.
    private var changed: [UInt32: (versions: [Version], shown: Int?)] = [:]
    /// The share of each page of the file in the digest.
    private var terms: [UInt64] = []

    /// Creates two files in a folder.
    init(in folder: String) throws {
        self.file = try OpenFile(folder + "/database", .new)
        self.store = try OpenFile(folder + "/pages", .new)
    }

    func removeAll() { (self.slotCount, self.changed, self.terms) = (0, [:], []) }

    /// Adds a page. Pass the newest round first, and the base last.
    func add(_ page: UnsafeRawBufferPointer, number: UInt32, from round: UInt64) throws {
        guard number > 0 else { return }
        let term: UInt64 = PageTally.term(of: page, number: number)
        guard round > 0 || self.changed[number] != nil else { return try self.write(page, number: number, term: term) }
        try self.store.write(page, at: self.slotCount * StoredObject.pageSize)
        self.changed[number, default: ([], nil)].versions.append(
            Version(round: round, slot: self.slotCount, term: term))
        self.slotCount += 1
    }

    /// Gives the file its state after a round. Returns `false` if the result does not match the digest of that round.
    func move(to round: UInt64, _ entry: BackupEntry) throws -> Bool {
        for number in self.changed.keys.sorted() where number <= entry.pageCount {
            let (versions, shown) = self.changed[number] ?? ([], nil)
            guard let version = versions.first(where: { $0.round <= round }), version.slot != shown else { continue }
            let start: Int = version.slot * StoredObject.pageSize
            try self.store.bytes(start..<start + StoredObject.pageSize).withUnsafeBytes {
                try self.write($0, number: number, term: version.term)
            }
            self.changed[number]?.shown = version.slot
        }
        let count = Int(entry.pageCount)
        return self.terms.count >= count && PageTally.digest(ofTerms: self.terms[..<count]) == entry.digest
    }

    private func write(_ page: UnsafeRawBufferPointer, number: UInt32, term: UInt64) throws {
        let index = Int(number) - 1
        try self.file.write(page, at: index * StoredObject.pageSize)
        self.terms += repeatElement(0, count: max(0, index + 1 - self.terms.count))
        self.terms[index] = term
    }
}
