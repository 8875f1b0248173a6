import DqliteEngine
import DqliteFiles
import DqliteLog
import DqliteProtocol
import DqliteRaft

/// The log and the databases of a stopped node, as far as they can be read. Nothing here changes a file, and all
/// methods block on disk I/O.
///
/// It keeps the checksums of the pages in the log, but no pages.
struct StoredData {
    /// An entry that changes a database.
    struct Change {
        /// The index at which the change takes effect, which is that of the last part of its commit group.
        var index: LogIndex
        /// The index of the entry with the pages.
        let source: LogIndex
        /// The position of the entry's run in the log.
        let run: Int
        let leavesBlank: Bool
        /// The size of the database in pages, or `nil` if the entry does not write page 1.
        var size: Int?
        var pages: [(number: UInt32, checksum: UInt32)] = []
        /// The encoded record of the database's definitions, or `nil` if the entry keeps it.
        var definitions: [UInt8]?
    }

    let log: LogRemains
    /// Receives the progress of all work with this data.
    let work: WorkProgress
    let logPath: String
    private(set) var databasesPath: String
    let checksumsPath: String
    /// Whether the files belong to a snapshot whose installation was interrupted. The log does not apply to them.
    private(set) var isSnapshot = false
    private(set) var checkpoints: [DatabaseKey: CheckpointProgress]
    private(set) var changes: [DatabaseKey: [Change]] = [:]
    /// Problems that belong neither to the log nor to a single database.
    private(set) var problems: [String] = []
    /// The names of the files among the databases.
    private(set) var files: [DatabaseKey] = []
    /// The names of the files among the databases that the system has put there, and that the log does not know.
    private(set) var systemFiles: [String] = []

    /// - Parameters:
    ///   - path: Returns the path of `log`, `databases`, or `checksums`.
    ///   - directory: The directory in which to look for an interrupted installation.
    init(path: (String) -> String, directory: DataDirectory, work: WorkProgress = WorkProgress()) throws {
        self.work = work
        self.logPath = path("log")
        self.databasesPath = path("databases")
        self.checksumsPath = path("checksums")
        self.log = try LogRemains(directory: self.logPath)
        self.checkpoints = self.log.checkpoints
        do {
            try self.useSnapshot(in: directory)
        } catch {
            self.problems.append("\(error)")
        }
        do {
            if try Files.exists(self.databasesPath) {
                self.files = try Files.names(in: self.databasesPath)
                    .filter { (try? Engine.checkFileName($0)) != nil }.map { DatabaseKey($0) }
            }
        } catch {
            self.problems.append("\(error)")
        }
        for run in self.log.runs.indices where !self.isSnapshot { try self.readChanges(in: run) }
        let unknown = self.files.filter { self.checkpoints[$0] == nil && self.changes[$0] == nil }
        self.systemFiles = unknown.map(\.name).filter(Self.isSystemName)
        self.files.removeAll { [names = self.systemFiles] in names.contains($0.name) }
    }

    /// Reads the files in their usual places.
    init(in directory: DataDirectory, work: WorkProgress) throws {
        try self.init(path: { directory.path + "/" + $0 }, directory: directory, work: work)
    }

    /// Whether file managers or network file systems create files with such a name.
    private static func isSystemName(_ name: String) -> Bool {
        [".DS_Store", ".directory", "Thumbs.db", "desktop.ini"].contains(name)
            || ["._", ".nfs", ".fuse_hidden"].contains(where: name.hasPrefix)
    }

    /// The index of the last readable entry.
    var lastIndex: LogIndex { self.log.runs.last?.lastIndex ?? .zero }

    /// The databases that have a file, a checkpoint record, or entries.
    var databases: [DatabaseKey] { Set(self.files + self.checkpoints.keys + self.changes.keys).sorted() }

    private mutating func useSnapshot(in directory: DataDirectory) throws {
        guard let snapshot = try SnapshotInstallation.unfinished(in: directory) else { return }
        let index = snapshot.metadata.index
        guard index > self.lastIndex || (index == self.lastIndex && index == self.log.runs.last?.previousIndex) else {
            return
        }
        self.isSnapshot = true
        let received = directory.installing + SnapshotInstallation.files
        if try Files.exists(received) { self.databasesPath = received }
        self.checkpoints = [:]
        for database in snapshot.databases {
            self.checkpoints[DatabaseKey(database.name)] = CheckpointProgress(
                intent: max(database.intent, index), done: index, needsFile: true, digest: database.digest)
        }
    }

    private mutating func readChanges(in position: Int) throws {
        let run = self.log.runs[position]
        var index = run.previousIndex
        var unfinished: [DatabaseKey: [Change]] = [:]
        while index < run.lastIndex {
            for entry in try self.log.entries(in: index.next...run.lastIndex, of: run, maximumSize: 4 << 20) {
                index = entry.index
                guard entry.isApplicable else {
                    throw DqliteNodeError.newer(.dataDirectory, "entry \(index) was written by a newer version")
                }
                guard let (database, leavesBlank, part) = entry.change else { continue }
                var change = Change(index: index, source: index, run: position, leavesBlank: leavesBlank)
                if part.isLast { change.definitions = entry.definitions }
                entry.forEachPage { number, page in
                    if number == 1 { change.size = PageFile.pageCount(in: page) }
                    change.pages.append((UInt32(number), PageChecksums.checksum(of: page, number: number)))
                }
                if part.isFirst { unfinished[database] = nil }
                unfinished[database, default: []].append(change)
                guard part.isLast, var parts = unfinished.removeValue(forKey: database) else { continue }
                for position in parts.indices {
                    parts[position].index = index
                    parts[position].size = change.size
                }
                self.changes[database, default: []] += parts
            }
        }
    }

    func entry(of change: Change) throws -> Entry {
        try self.log.entries(in: change.source...change.source, of: self.log.runs[change.run], maximumSize: 0)[0]
    }
}

extension PageChecksums {
    static func checksum(of page: [UInt8], number: Int) -> UInt32 {
        page.withUnsafeBytes { Self.checksum(of: $0, number: UInt32(number)) }
    }

    /// Changes the checksums as the entries change the pages.
    func applying(_ changes: some Sequence<StoredData.Change>) -> PageChecksums {
        var result = self
        for change in changes {
            let growth = (change.size ?? result.values.count) - result.values.count
            // The checksum of a page of zeros is zero.
            if growth > 0 {
                result.values += repeatElement(0, count: growth)
            } else {
                result.values.removeLast(-growth)
            }
            for (number, checksum) in change.pages where number <= result.values.count {
                result.values[Int(number) - 1] = checksum
            }
        }
        return result
    }
}
