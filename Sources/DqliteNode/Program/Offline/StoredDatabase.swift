import DqliteEngine
import DqliteLog
import DqliteProtocol
import DqliteRaft

/// A database of a stopped node: its file, the checksums that the node has saved, and its entries in the log.
struct StoredDatabase {
    let data: StoredData
    let key: DatabaseKey
    let path: String
    /// The last checkpoint, or `nil` if the log has no record of one.
    let record: CheckpointProgress?
    let changes: [StoredData.Change]
    /// The checksums that the node has saved, or `nil` if they are missing or invalid.
    let saved: PageChecksums?
    /// The checksums of the pages as they are in the file. An unreadable page has the checksum of zeros.
    let found: PageChecksums
    /// Why the file cannot be used, or `nil` if it is readable or the database needs none.
    let fileProblem: String?
    /// Whether the file has anything other than an empty database.
    let hasContent: Bool
    /// The number of pages that the file lacks according to its own header.
    let missingPages: Int
    private let file: PageFile?

    var progress: CheckpointProgress { self.record ?? CheckpointProgress() }

    /// Whether the log does not know the file, although it has not lost its newest records.
    var isUnknown: Bool { self.record == nil && self.hasContent && self.data.log.hasEnd }

    init(_ key: DatabaseKey, in data: StoredData) {
        let path = "\(data.databasesPath)/\(key.name)"
        let changes = data.changes[key] ?? []
        // Release 0.2.0 keeps one record for all Unicode forms of a name.
        let record =
            data.checkpoints[key] ?? data.checkpoints.first { $0.key.name == key.name && $0.value.digest == 0 }?.value
        let saved = data.isSnapshot ? nil : PageChecksums(contentsOf: "\(data.checksumsPath)/\(key.name)")
        var (file, problem, hasContent) = (PageFile?.none, String?.none, false)
        do throws(EngineError) {
            let examined = try DatabaseFile(path: path)
            hasContent = examined.hasContent
            if examined.exists { file = try PageFile(reading: path) }
            // The records of that release do not say whether the file must exist, but its last entry does.
            let done = record?.done ?? .zero
            let wasWritten = changes.first { $0.index == done }.map { !$0.leavesBlank } ?? (done == Log.importIndex)
            if file?.size ?? 0 < PageFile.pageSize, record?.needsFile == true || wasWritten {
                problem = file.map { "\(path) has only \(counted($0.size, "byte"))" } ?? "\(path) is missing"
            }
        } catch {
            problem = error.message
        }
        self.data = data
        self.key = key
        self.path = path
        self.record = record
        self.changes = changes
        self.saved = saved
        self.file = file
        self.fileProblem = problem
        self.hasContent = hasContent

        // The file can be longer than the database, and a crash can tear its header.
        let available = (file?.size ?? 0) / PageFile.pageSize
        let stated = file?.page(1).map(PageFile.pageCount) ?? 0
        let count = stated > 0 && stated <= available ? stated : available
        self.missingPages = max(0, stated - available)
        self.found = PageChecksums(
            values: (0..<count).map { position in
                Self.report("Reading", key, page: position, of: count, to: data.work)
                return Self.checksum(of: position + 1, in: file)
            })
    }

    private static func report(_ verb: String, _ key: DatabaseKey, page: Int, of count: Int, to work: WorkProgress) {
        guard page.isMultiple(of: 256) || page == count - 1 else { return }
        work.report(
            "\(verb) \(key.name.debugDescription)", done: (page + 1) * PageFile.pageSize, of: count * PageFile.pageSize)
    }

    private static func checksum(of number: Int, in file: PageFile?) -> UInt32 {
        file?.page(number).map { PageChecksums.checksum(of: $0, number: number) } ?? 0
    }

    /// Returns the changes after an index, up to another one.
    func changes(after start: LogIndex, through end: LogIndex) -> [StoredData.Change] {
        self.changes.filter { $0.index > start && $0.index <= end }
    }

    /// Returns the definitions of which the database needs another version after an entry, in order.
    func conflicts(with definitions: Definitions, at index: LogIndex) -> [DefinitionKey] {
        let newer = self.changes(after: self.progress.intent, through: index).last { $0.definitions != nil }
        return definitions.conflicts(with: DefinitionRecord(newer?.definitions ?? self.progress.definitions)).sorted()
    }

    /// The checksums of the database after the entry at `intent`, or `nil` if no source matches the recorded digest.
    var verified: PageChecksums? {
        let progress = self.progress
        guard progress.digest != 0 else { return nil }
        // Older entries can replace a damaged page even if no saved checksum shows which one it is.
        let sources: [(PageChecksums?, LogIndex)] = [
            (self.saved, self.saved?.index ?? .zero), (self.found, progress.done), (self.found, .zero),
        ]
        for case (let checksums?, let index) in sources {
            let result = checksums.applying(self.changes(after: index, through: progress.intent))
            if result.digest == progress.digest { return result }
        }
        return nil
    }

    /// Returns the numbers of the pages that differ from their checksums, except for those that redo replaces.
    func damagedPages(_ expected: PageChecksums) -> [UInt32] {
        let redo = self.changes(after: self.progress.done, through: self.progress.intent)
        let replaced = Set(redo.lazy.flatMap(\.pages).map(\.number))
        let size = (self.file?.size ?? 0) / PageFile.pageSize
        return expected.values.indices.lazy.filter { position in
            guard !replaced.contains(UInt32(position + 1)) else { return false }
            guard position < size else { return expected.values[position] != 0 || redo.isEmpty }
            let isKnown = position < self.found.values.count
            let actual = isKnown ? self.found.values[position] : Self.checksum(of: position + 1, in: self.file)
            return actual != expected.values[position]
        }.map { UInt32($0 + 1) }
    }

    /// Creates a file with the pages that have these checksums. They come from the database file or from the log.
    ///
    /// - Returns: The file, and whether each page is lost. A lost page contains zeros.
    func write(_ expected: PageChecksums, to path: String) throws -> (image: PageFile, isLost: [Bool]) {
        let image = try PageFile(creating: path, pages: expected.values.count)
        var isLost = expected.values.indices.map { $0 + 1 != PageFile.lockPage }
        func needs(_ number: Int, _ checksum: @autoclosure () -> UInt32) -> Bool {
            number <= isLost.count && isLost[number - 1] && expected.values[number - 1] == checksum()
        }
        func offer(_ number: Int, _ page: [UInt8]) throws {
            guard needs(number, PageChecksums.checksum(of: page, number: number)) else { return }
            var page = page
            // An ordinary database needs no WAL, and so can be read on a read-only volume.
            if number == 1 { (page[18], page[19]) = (1, 1) }
            try image.write(page, number: number)
            isLost[number - 1] = false
        }
        for position in isLost.indices {
            Self.report("Copying", self.key, page: position, of: isLost.count, to: self.data.work)
            if let page = self.file?.page(position + 1) { try offer(position + 1, page) }
        }
        for change in self.changes.reversed() where change.pages.contains(where: { needs(Int($0.number), $0.checksum) })
        {
            try self.data.entry(of: change).forEachPage(offer)
        }
        return (image, isLost)
    }
}
