import DqliteEngine
import DqliteFiles
import DqliteLog
import DqliteProtocol
import DqliteRaft

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The result of checking all files in the data directory of a stopped node.
package struct DirectoryVerification: Sendable {
    /// One line for each problem, which names the file. Empty if the directory is intact.
    package private(set) var problems: [String] = []
    /// One line for each thing that is not damaged, but could not be checked completely.
    package private(set) var notes: [String] = []
    package private(set) var databaseCount = 0
    package private(set) var pageCount = 0
    /// The databases that have a problem.
    private(set) var damagedDatabases: [DatabaseKey] = []
    /// Whether the log or a folder is so damaged that a node could start only by giving up its data.
    private(set) var preventsStart = false
    private let definitions: Definitions

    /// Checks a directory without changing it. Blocks on disk I/O.
    ///
    /// - Throws: An error if the directory is in use, or does not contain the files of a node.
    package init(
        dataDirectory path: String, definitions: LoadedDefinitions = .none, work: WorkProgress = WorkProgress()
    ) throws {
        self.definitions = try definitions.get()
        let directory = try DataDirectory(examining: path)
        defer { withExtendedLifetime(directory) {} }
        self.checkIdentity(of: directory)
        try self.check(try StoredData(in: directory, work: work), in: directory)
    }

    /// Checks the log and the databases of a directory that the caller has locked.
    init(_ data: StoredData, in directory: DataDirectory, definitions: LoadedDefinitions) throws {
        self.definitions = try definitions.get()
        try self.check(data, in: directory)
    }

    private mutating func check(_ data: StoredData, in directory: DataDirectory) throws {
        let path: String = directory.path
        // If the node was killed during its first start, it may have no log yet.
        if try Files.exists(directory.log) || !data.files.isEmpty {
            self.problems += data.log.problems.map { data.describe($0) }
            // A start repairs some problems, such as a damaged one of two equal files.
            self.preventsStart = !data.log.problems.isEmpty && (try? Log.content(ofDirectory: directory.log)) == nil
        }
        do throws(DqliteNodeError) {
            try directory.checkFolders()
        } catch {
            if self.problems.isEmpty { self.add(error) }
            self.preventsStart = true
        }
        self.problems += data.problems
        if !data.problems.isEmpty { self.preventsStart = true }
        for key in data.databases {
            let count: Int = self.problems.count
            try self.check(StoredDatabase(key, in: data))
            if self.problems.count > count { self.damagedDatabases.append(key) }
        }
        self.notes += data.systemFiles.map { "\(data.databasesPath)/\($0) is not a database; it was not checked" }
        if try Files.exists(directory.damaged) {
            self.notes.append("\(path)/damaged has the files that the node is replacing; they were not checked")
        }
        self.problems = self.problems.map(\.printable)
        self.notes = self.notes.map(\.printable)
    }

    private mutating func checkIdentity(of directory: DataDirectory) {
        do throws(DqliteNodeError) {
            // Any member of a recovered cluster may start with a copy that lacks this file.
            guard try directory.identity() == nil, !directory.isJustRecovered else { return }
            self.problems.append("\(directory.identityPath) is missing")
        } catch {
            self.add(error)
        }
    }

    private mutating func add(_ error: DqliteNodeError) { self.problems.append(error.damage ?? error.message) }

    private mutating func check(_ database: StoredDatabase) throws {
        let (progress, path, data) = (database.progress, database.path, database.data)
        if let problem = database.fileProblem { return self.problems.append(problem) }
        let redo = database.changes(after: progress.done, through: progress.intent)
        let isDeleted = database.changes.last?.leavesBlank ?? !database.hasContent
        if !isDeleted { self.databaseCount += 1 }
        for key in database.conflicts(with: self.definitions, at: data.lastIndex)
        where self.definitions.record.versions[key] != nil {
            self.notes.append("\(path) was not built with the given version of \(key)")
        }
        // The log has all pages of such a database.
        guard database.hasContent || progress.needsFile else { return }
        let hasRedo = data.hasEntries(after: progress.done, through: progress.intent)
        guard database.record != nil else {
            guard data.log.hasEnd else { return self.cannotCheck(path) }
            return self.problems.append("\(path) was not written by this node, whose log does not know it")
        }
        self.pageCount += database.found.values.count
        if let expected = database.verified {
            let damaged = database.damagedPages(expected)
            if damaged.isEmpty { return }
            guard data.log.hasEnd, hasRedo else { return self.cannotCheck(path) }
            let list = damaged.prefix(10).map { "\($0)" }.joined(separator: ", ") + (damaged.count > 10 ? ", …" : "")
            self.problems.append(
                "\(path) has \(damaged.count) of \(counted(expected.values.count, "page")) changed or missing: \(list)")
        } else if !data.log.hasEnd || (!hasRedo && !data.log.problems.isEmpty) {
            self.cannotCheck(path)
        } else if !hasRedo {
            self.notes.append(
                "\(path) cannot be checked until the node has received the entries up to index \(progress.intent)")
        } else if progress.digest != 0 {
            self.problems.append("\(path) does not match the digest in the log; it was changed, or is an older copy")
        } else {
            try self.checkIntegrity(of: database, redo: redo)
        }
    }

    /// The last checkpoint record may be lost, so a difference proves nothing.
    private mutating func cannotCheck(_ path: String) {
        self.notes.append("\(path) cannot be checked, because the log is damaged")
    }

    private mutating func checkIntegrity(of database: StoredDatabase, redo: [StoredData.Change]) throws {
        var (path, temporary) = (database.path, String?.none)
        defer { if let temporary { try? Files.removeTree(temporary) } }
        if !redo.isEmpty {
            // The file contains a part of a checkpoint, so complete it in a copy.
            let parent = getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp"
            let folder = "\(parent)/dqlite-verify-\(UInt64.random(in: 0...UInt64.max))"
            try Files.makeDirectory(folder)
            (path, temporary) = (folder + "/copy", folder)
            _ = try database.write(database.found.applying(redo), to: path)
        }
        database.data.work.report("Checking \(database.key.name.debugDescription)")
        do throws(EngineError) {
            if let difference = try PlainDatabase.check(path, interruption: .init(), definitions: self.definitions) {
                return self.notes.append("\(database.path) has no checksums yet, and \(difference)")
            }
            self.notes.append(
                "\(database.path) has no checksums yet; it passes SQLite's integrity check, which does not notice a "
                    + "changed value")
        } catch {
            self.problems.append("\(database.path) fails SQLite's integrity check: \(error.message)")
        }
    }
}

extension StoredData {
    /// Returns a description of a problem of the log, with the path of the file.
    func describe(_ problem: LogError) -> String {
        guard case .damaged(let file, let offset, let reason) = problem else { return "\(self.logPath)/\(problem)" }
        let path = self.logPath.hasSuffix("/" + file) ? self.logPath : "\(self.logPath)/\(file)"
        return "\(path) is damaged\(offset > 0 ? " at byte \(offset)" : ""): \(reason)"
    }

    /// Returns the run that has all entries that a database needs after an index, or `nil` if the next one is lost.
    ///
    /// - Parameter isCheckpointed: Whether the database file had reached the index. The log then keeps all later
    ///   entries of the database, so it has removed only entries of other databases.
    func run(after index: LogIndex, isCheckpointed: Bool) -> LogRemains.Run? {
        guard !self.isSnapshot, let first = self.log.runs.first else { return nil }
        if index < first.previousIndex { return isCheckpointed && self.log.hasStart ? first : nil }
        return self.log.runs.last { $0.previousIndex <= index && index <= $0.lastIndex }
    }

    fileprivate func hasEntries(after done: LogIndex, through intent: LogIndex) -> Bool {
        done == intent || self.run(after: done, isCheckpointed: true)?.lastIndex ?? .zero >= intent
    }
}

extension DataDirectory {
    /// Opens a directory only for reading, if it contains any files of a node and is not half converted.
    convenience init(examining path: String) throws {
        guard
            try ["identity", "log", "databases", "damaged", "damaged-moving"].contains(where: {
                try Files.exists(path + "/" + $0)
            })
        else { throw DqliteNodeError(.dataDirectory, "\(path) is not the data directory of a node") }
        try self.init(reading: path)
        if (try? Format1Conversion(directory: self).isInterrupted) == true {
            throw DqliteNodeError.interruptedConversion(of: path)
        }
    }
}
