import Foundation
import NodeProcess
import TestSupport
import TortureChecks

/// Applies a ``Damage`` to a data directory.
struct FileDamage {
    private let damage: Damage
    private let directory: String
    private let olderCopy: String
    private let database: String?
    private var random: SeededRandom
    private var files: FileManager { .default }
    /// The paths within the directory that ``apply()`` has damaged. A swap can also hit a file of another kind.
    private(set) var targets: [String] = []

    /// - Parameters:
    ///   - olderCopy: The path of an older copy of the directory.
    ///   - database: The only database that may be damaged, or `nil` for any.
    init(_ damage: Damage, to directory: String, olderCopy: String, database: String? = nil) {
        self.database = database
        self.damage = damage
        self.directory = directory
        self.olderCopy = olderCopy
        self.random = SeededRandom(seed: damage.seed)
    }

    /// Returns a description of the damage, or `nil` if the directory has no suitable file.
    ///
    /// - Throws: An error if a running node has removed the file in the meantime.
    mutating func apply() throws -> String? {
        guard let kind = self.damage.file else {
            try self.files.removeItem(atPath: self.directory)
            try self.files.copyItem(atPath: self.olderCopy, toPath: self.directory)
            self.targets = ["/"]
            return "restored the directory"
        }
        var names = self.names(of: kind)
        if self.damage.way == .older {
            names = names.filter { name in
                self.files.fileExists(atPath: self.olderCopy + name)
                    && !self.files.contentsEqual(atPath: self.olderCopy + name, andPath: self.directory + name)
            }
        }
        guard let newest = names.last else { return nil }
        // Only the newest segment has entries that the database files lack.
        let name = kind == .segment && self.random.once(in: 2) ? newest : names[self.random.below(names.count)]
        let path = self.directory + name
        self.targets = [name]
        switch self.damage.way {
        case .changed: return try self.change(name)
        case .shortened:
            let size = try Data(contentsOf: URL(filePath: path)).count
            let any = self.random.below(max(1, size))
            let rest = [0, any, any / 4096 * 4096, max(0, size - 1)][self.random.below(4)]
            return truncate(path, off_t(rest)) == 0 ? "shortened \(name) from \(size) to \(rest) bytes" : nil
        case .deleted:
            let folder = URL(filePath: name).deletingLastPathComponent().path
            let deleted = kind != .identity && self.random.once(in: 4) ? folder : name
            try self.files.removeItem(atPath: self.directory + deleted)
            self.targets = [deleted]
            return "deleted \(deleted)"
        case .swapped:
            let others = (names.count > 1 ? names : self.names(of: .term)).filter { $0 != name }
            guard !others.isEmpty else { return nil }
            let other = others[self.random.below(others.count)]
            let spare = self.directory + ".swapped"
            for (from, to) in [(path, spare), (self.directory + other, path), (spare, self.directory + other)] {
                rename(from, to)
            }
            self.targets.append(other)
            return "swapped \(name) and \(other)"
        case .unreadable: return chmod(path, 0) == 0 ? "removed all permissions of \(name)" : nil
        case .older:
            // A running node keeps the old file open if a new one takes its name.
            let isNew = self.random.once(in: 2)
            if isNew { unlink(path) }
            try Data(contentsOf: URL(filePath: self.olderCopy + name)).write(to: URL(filePath: path))
            return "\(isNew ? "replaced" : "overwrote") \(name) with an older version"
        case .vacuumed:
            try runSQLite("VACUUM", in: path)
            return "vacuumed \(name)"
        case .edited:
            // These values keep their size, so that the databases remain well-formed.
            let columns = [
                "list.db": ("item", "value"), "bank.db": ("ledger", "number"), "set.db": ("member", "value"),
            ]
            for (database, (table, column)) in columns where names.contains("/databases/" + database) {
                try runSQLite(
                    "UPDATE \(table) SET \(column) = -\(column) WHERE \(column) > 128",
                    in: "\(self.directory)/databases/\(database)")
            }
            self.targets = ["/databases"]
            return "edited the rows"
        case .restored: return nil
        }
    }

    /// Returns the paths of the files of a kind within the directory, in order.
    private func names(of kind: Damage.File) -> [String] {
        func names(in folder: String, where isWanted: (String) -> Bool = { _ in true }) -> [String] {
            let names = (try? self.files.contentsOfDirectory(atPath: self.directory + folder)) ?? []
            return names.filter(isWanted).sorted().map { folder + "/" + $0 }
        }
        switch kind {
        case .database: return names(in: "/databases") { $0.hasSuffix(self.database ?? ".db") }
        case .checksums: return names(in: "/checksums")
        case .segment: return names(in: "/log") { $0.hasPrefix("segment-0") }
        case .term: return names(in: "/log") { !$0.hasPrefix("segment-") && $0 != "lock" }
        case .identity: return names(in: "") { $0 == "identity" }
        }
    }

    /// Flips a bit, or overwrites a block with zeros or random bytes.
    private mutating func change(_ name: String) throws -> String? {
        let url = URL(filePath: self.directory + name)
        let content = try Data(contentsOf: url)
        // A segment ends with zeros that are not in use yet.
        guard let last = content.lastIndex(where: { $0 != 0 }) else { return nil }
        var offset = self.random.below(last + 1)
        var bytes = Data([content[offset] ^ (1 << self.random.below(8))])
        if self.random.once(in: 2) {
            offset -= offset % 4096
            let limit = self.random.once(in: 2) ? 1 : 256
            bytes = Data((offset..<min(offset + 4096, content.count)).map { _ in UInt8(self.random.below(limit)) })
        }
        let file = try FileHandle(forWritingTo: url)
        defer { try? file.close() }
        try file.seek(toOffset: UInt64(offset))
        try file.write(contentsOf: bytes)
        return "changed \(bytes.count) bytes of \(name) at offset \(offset)"
    }
}
