import Foundation
import TestSupport

/// The folder of a machine, together with the changes that no sync has made durable. `Tests/Harnesses/SimulatedSystem/files.c`
/// records these.
struct SimulatedDisk: Sendable {
    private struct Change {
        var formerSize: Int
        var range: Range<Int>
        var formerBytes: Data
    }

    private static let sectorSize = 512

    let path: String
    private var journals: String { self.path + ".unsynced" }

    init(path: String) throws {
        self.path = path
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

    private func changes(of file: String) -> [Change] {
        guard var rest = inode(at: file).flatMap({ FileManager.default.contents(atPath: "\(self.journals)/\($0)") })
        else { return [] }
        var changes: [Change] = []
        while !rest.isEmpty {
            let (size, offset, count) = rest.withUnsafeBytes { $0.loadUnaligned(as: (Int, Int, Int).self) }
            let bytes = rest.dropFirst(24).prefix(max(0, min(count, size - offset)))
            changes.append(Change(formerSize: size, range: offset..<offset + count, formerBytes: bytes))
            rest = rest[bytes.endIndex...]
        }
        return changes
    }

    /// Returns a file without some of its unsynced changes.
    ///
    /// - Parameter kept: Returns how many of the changes have reached a sector. The sector -1 stands for the size.
    private func content(of file: String, _ changes: [Change], kept: (_ sector: Int) -> Int) -> Data {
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
    func hasDurably(_ text: String, inDatabase name: String) -> Bool {
        let files = self.files.filter { $0.contains("/log/segment-") || $0.hasSuffix("/databases/" + name) }
        return files.reversed().contains { file in
            FileManager.default.contents(atPath: file).map { SimulatedSystem.finds(text, in: $0) } == true
                && SimulatedSystem.finds(text, in: self.content(of: file, self.changes(of: file)) { _ in 0 })
        }
    }

    /// Loses all unsynced changes of some files, and those of random sectors in others.
    ///
    /// - Returns: The number of files that had such changes.
    func losePower(_ random: inout SeededRandom) throws -> Int {
        var count = 0
        for file in self.files {
            let changes = self.changes(of: file)
            guard !changes.isEmpty else { continue }
            let (seed, isTorn) = (random.next(), random.once(in: 2))
            let content = self.content(of: file, changes) { sector in
                var random = SeededRandom(seed: seed &+ UInt64(sector + 1))
                return isTorn ? random.below(changes.count + 1) : 0
            }
            try content.write(to: URL(filePath: file))
            count += 1
        }
        try Self.empty(self.journals)
        return count
    }

    /// Replaces the disk with an empty one.
    func erase() throws { for folder in [self.path, self.journals] { try Self.empty(folder) } }

    private static func empty(_ folder: String) throws {
        try FileManager.default.removeItem(atPath: folder)
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: false)
    }
}
