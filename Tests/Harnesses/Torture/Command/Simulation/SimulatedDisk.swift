import Foundation
import TestSupport

/// The folder of a machine, together with the changes that no sync has made durable. `files.c` and `names.c` of the
/// simulated system record these.
struct SimulatedDisk: Sendable {
    private struct Change {
        var formerSize: Int
        var range: Range<Int>
        var formerBytes: Data
    }

    /// The changes of a file since its last sync, or since the first one that failed.
    private struct Journal {
        var changes: [Change] = []
        /// The number of changes that later syncs have made durable, for each page. The page -1 stands for the size.
        var durable: [Int: Int] = [:]
    }

    private static let (sectorSize, pageSize) = (512, 4096)
    /// The offsets that stand for syncs in a journal.
    private static let (failedSync, laterSync) = (-1, -2)

    let path: String
    private let machine: Int
    /// Where the last text was found. The next one usually follows soon.
    private var lastFound: (file: String, offset: Int)?
    private var journals: String { self.path + ".unsynced" }

    init(path: String, machine: Int) throws {
        (self.path, self.machine) = (path, machine)
        for folder in [path, self.journals] {
            try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        }
    }

    private var files: [String] {
        ((try? FileManager.default.subpathsOfDirectory(atPath: self.path)) ?? []).sorted().map { self.path + "/" + $0 }
    }

    /// Returns the total size of the files in a folder, or on the whole disk, as `files.c` counts it.
    func size(of folder: String = "") -> Int {
        self.files.filter { $0.hasPrefix(self.path + folder + "/") }.reduce(0) { total, file in
            var status = stat()
            return total + (lstat(file, &status) == 0 && status.st_mode & S_IFMT == S_IFREG ? Int(status.st_size) : 0)
        }
    }

    private func journal(of file: String) -> Journal {
        var (journal, dirtyPages) = (Journal(), Set<Int>())
        var rest = inode(at: file).flatMap { FileManager.default.contents(atPath: "\(self.journals)/\($0)") } ?? Data()
        while !rest.isEmpty {
            let (size, offset, count) = rest.withUnsafeBytes { $0.loadUnaligned(as: (Int, Int, Int).self) }
            let bytes = rest.dropFirst(24).prefix(max(0, min(count, size - offset)))
            rest = rest[bytes.endIndex...]
            if offset == Self.laterSync {
                for page in dirtyPages + [-1] { journal.durable[page] = journal.changes.count }
            }
            if offset == Self.laterSync || offset == Self.failedSync {
                dirtyPages = []
                continue
            }
            journal.changes.append(Change(formerSize: size, range: offset..<offset + count, formerBytes: bytes))
            if count > 0 { dirtyPages.formUnion(offset / Self.pageSize...(offset + count - 1) / Self.pageSize) }
        }
        return journal
    }

    /// Returns a file without some of its unsynced changes.
    ///
    /// - Parameter reached: Returns how many of the changes have reached a sector. The sector -1 stands for the size.
    private func content(of file: String, _ journal: Journal, reached: (_ sector: Int) -> Int) -> Data {
        func kept(_ sector: Int) -> Int {
            max(reached(sector), journal.durable[sector < 0 ? -1 : sector * Self.sectorSize / Self.pageSize] ?? 0)
        }
        let changes = journal.changes
        var content = FileManager.default.contents(atPath: file) ?? Data()
        let size = changes.dropFirst(kept(-1)).first?.formerSize ?? content.count
        content.count = changes.reduce(content.count) { max($0, $1.range.upperBound) }
        for (number, change) in changes.enumerated().reversed() {
            var former = Data(change.formerBytes)
            former.count = change.range.count
            var start = change.range.lowerBound
            while start < change.range.upperBound {
                let sector = start / Self.sectorSize
                let end = min(change.range.upperBound, (sector + 1) * Self.sectorSize)
                let offset = start - change.range.lowerBound
                if number >= kept(sector) { content[start..<end] = former[offset..<offset + end - start] }
                start = end
            }
        }
        content.count = size
        return content
    }

    /// Whether a text in the log or in a database would survive any power failure.
    ///
    /// - Parameter quickly: Whether to look only behind the previous text.
    mutating func hasDurably(_ text: String, inDatabase name: String, quickly: Bool) -> Bool {
        let places =
            quickly
            ? self.lastFound.map { [$0] } ?? []
            : self.files.filter { $0.contains("/log/segment-0") || $0.hasSuffix("/databases/" + name) }.reversed()
                .map { (file: $0, offset: 0) }
        for (file, start) in places {
            let handle = FileHandle(forReadingAtPath: file)
            try? handle?.seek(toOffset: UInt64(start))
            let bytes = quickly ? try? handle?.read(upToCount: 256 << 10) : try? handle?.readToEnd()
            guard let offset = SimulatedSystem.find(text, in: bytes ?? Data()).map({ start + $0 }) else { continue }
            let (journal, range) = (self.journal(of: file), offset..<offset + text.utf8.count)
            if journal.changes.contains(where: { $0.range.overlaps(range) || $0.formerSize < range.upperBound }),
                SimulatedSystem.find(text, in: self.content(of: file, journal) { _ in 0 }) == nil
            {
                continue
            }
            // A database that is being moved is still durable under its former name.
            guard file.contains("/log/") else { return true }
            self.lastFound = (file, offset)
            if SimulatedSystem.hasDurableName(file, on: self.machine) { return true }
        }
        return false
    }

    /// Takes back all or some names that are not durable. Loses all unsynced changes of some files, and those of random
    /// sectors in others.
    ///
    /// - Returns: The numbers of such names and files.
    func losePower(_ random: inout SeededRandom) throws -> (names: Int, files: Int) {
        var lost = (names: SimulatedSystem.takeBackNames(of: self.machine, percent: random.pick([50, 100])), files: 0)
        for file in self.files {
            let journal = self.journal(of: file)
            guard !journal.changes.isEmpty else { continue }
            let (seed, isTorn) = (random.next(), random.once(in: 2))
            let content = self.content(of: file, journal) { sector in
                var random = SeededRandom(seed: seed &+ UInt64(sector + 1))
                return isTorn ? random.below(journal.changes.count + 1) : 0
            }
            try content.write(to: URL(filePath: file))
            lost.files += 1
        }
        try Self.empty(self.journals)
        return lost
    }

    /// Makes all names durable, so that a fault can change them too.
    func settle() { SimulatedSystem.takeBackNames(of: self.machine, percent: 0) }

    /// Replaces the disk with an empty one.
    func erase() throws {
        self.settle()
        for folder in [self.path, self.journals] { try Self.empty(folder) }
    }

    private static func empty(_ folder: String) throws {
        try FileManager.default.removeItem(atPath: folder)
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: false)
    }
}
