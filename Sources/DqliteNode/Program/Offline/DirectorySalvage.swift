import DqliteEngine
import DqliteFiles
import DqliteLog
import DqliteProtocol
import DqliteRaft

/// Saves what is intact of the databases of a stopped node as ordinary SQLite files.
///
/// For each database, it first determines the checksums of the newest state that it can prove, and then looks for pages
/// with these checksums in the file and in the log. If it finds all of them, the result is exact. Otherwise, it copies
/// the rows of the intact pages to a new database.
package struct DirectorySalvage {
    /// The state of a database that can be saved.
    private struct Plan {
        var checksums: PageChecksums
        /// The log index of the state, or `nil` if it is not known.
        var index: LogIndex?
        /// Whether the checksums come from the node, rather than from the pages themselves.
        var isVerified = true
        /// Why the pages probably contain damage that cannot be located, or `nil` if nothing suggests that.
        var suspicion: String?
    }

    /// Whether anything is known to be lost or wrong.
    package private(set) var hasLoss = false
    private let report: (String) -> Void
    private let definitions: Definitions
    /// The names of the saved databases in each folder.
    private var saved: [String: [String]] = [:]

    /// Saves the databases. Blocks on disk I/O, and does not change the data directory.
    ///
    /// - Parameters:
    ///   - output: A directory that is new or empty.
    ///   - report: Receives each line of the report.
    package init(
        dataDirectory path: String, output: String, definitions: LoadedDefinitions = .none,
        work: WorkProgress = WorkProgress(), report: @escaping (String) -> Void
    ) throws {
        self.definitions = try definitions.get()
        self.report = { report($0.printable) }
        let directory = try DataDirectory(examining: path)
        defer { withExtendedLifetime(directory) {} }
        let sources = try Self.sources(in: directory, work: work)
        guard !sources.isEmpty else { throw DqliteNodeError(.dataDirectory, "\(path) contains no database") }
        try Self.prepare(output, outside: path)
        // Otherwise, an interrupted run would look like one that has found fewer databases.
        let mark = output + "/unfinished.txt"
        try Files.replace(mark, with: Array("\"dqlite salvage\" has not finished, so databases may be missing.\n".utf8))
        for (position, data) in sources.enumerated() {
            for problem in data.log.problems { self.report(data.describe(problem)) }
            for problem in data.problems { self.lose(problem) }
            if !data.hasAllEntries {
                self.report(
                    "\(data.logPath) lacks entries; if they have created a database without a file, it is missing")
            }
            for key in data.databases {
                try self.save(
                    StoredDatabase(key, in: data), in: position == 0 ? output : output + "/" + BackupFolder.damaged)
            }
        }
        for (folder, names) in self.saved { try BackupFolder.writeList(of: names, in: folder, file: Self.fileName) }
        try Files.remove(mark)
    }

    /// Returns the current data, and the data that the node has moved aside, as far as they contain databases.
    private static func sources(in directory: DataDirectory, work: WorkProgress) throws -> [StoredData] {
        // If the node has stopped while it was moving its files aside, each part is in one of two places.
        func path(of part: String) -> String {
            let moved = directory.moving + "/" + part
            return (try? Files.exists(moved)) == true ? moved : directory.path + "/" + part
        }
        var sources = [try StoredData(path: path, directory: directory, work: work)]
        if directory.isRepairing {
            let aside = try DataDirectory(reading: directory.damaged)
            sources.append(try StoredData(path: { aside.path + "/" + $0 }, directory: aside, work: work))
        }
        return sources.filter { !$0.databases.isEmpty }
    }

    private static func prepare(_ output: String, outside path: String) throws {
        let exists = try Files.exists(output)
        guard try !exists || Files.names(in: output).isEmpty else {
            throw DqliteNodeError(.dataDirectory, "\(output) is not empty; name a new directory")
        }
        func resolved(_ path: String) -> String { (try? Files.resolved(path) + "/") ?? path }
        let parent = output.replacing(/[^\/]+\/*$/, with: ".")
        guard !resolved(exists ? output : parent).hasPrefix(resolved(path)) else {
            throw DqliteNodeError(.dataDirectory, "\(output) is inside \(path); name a directory outside of it")
        }
        if !exists { try Files.makeDirectory(output) }
    }

    /// Returns the name of a database's file, which has its name if the list of the databases can hold that.
    private static func fileName(of database: String) -> String {
        let isPlain: Bool = !database.unicodeScalars.contains { $0.value < 0x20 || $0 == "\u{FEFF}" }
        return isPlain ? database + ".db" : BackupFolder.fileName(of: database)
    }

    private mutating func lose(_ line: String) {
        self.hasLoss = true
        self.report(line)
    }

    // MARK: Choosing the state

    /// Returns the newest state of the file whose checksums are known, or else the file as it is.
    private static func start(of database: StoredDatabase) -> Plan {
        let (data, progress) = (database.data, database.progress)
        // If the end of the log is lost, the saved checksums can be newer than its last checkpoint record.
        if let saved = database.saved, !data.log.hasEnd || database.isUnknown, saved.index > progress.intent {
            return Plan(checksums: saved, index: saved.index)
        }
        if let verified = database.verified { return Plan(checksums: verified, index: progress.intent) }
        if let saved = database.saved, progress.done <= saved.index, saved.index <= progress.intent,
            progress.done < progress.intent || progress.digest == 0
        {
            return Plan(checksums: saved, index: saved.index)
        }
        let hasAllPages =
            data.run(after: .zero, isCheckpointed: false)?.lastIndex ?? .zero >= max(progress.intent, LogIndex(1))
        let isEmpty = !database.hasContent && !progress.needsFile && database.fileProblem == nil
        if isEmpty { return Plan(checksums: PageChecksums(values: []), index: progress.done) }
        if hasAllPages, progress.done > .zero || !data.log.hasEnd, !database.changes.isEmpty {
            return Plan(checksums: PageChecksums(values: []), index: .zero)
        }
        var plan = Plan(checksums: database.found, isVerified: false)
        // The header can be damaged too, so the limit keeps the copy below 64 GiB more than the file.
        plan.checksums.values += repeatElement(0, count: min(database.missingPages, 1 << 24))
        guard data.log.hasEnd, database.record != nil else { return plan }
        plan.index = progress.done
        if progress.digest != 0 { plan.suspicion = "the file does not match its digest, and no checksums show where" }
        return plan
    }

    /// Returns the start, changed by all entries that certainly follow it.
    private static func plan(for database: StoredDatabase) -> Plan {
        var plan = Self.start(of: database)
        let progress = database.progress
        if !database.isUnknown, let start = plan.index,
            let run = database.data.run(after: start, isCheckpointed: start >= progress.done),
            plan.checksums.values.isEmpty
                || run.checkpointsBeforeDoubt.map({ $0[database.key] == database.record && start <= progress.intent })
                    ?? true
        {
            plan.checksums = plan.checksums.applying(database.changes(after: start, through: run.lastIndex))
            plan.index = run.lastIndex
        }
        if !plan.isVerified, progress.done < progress.intent, plan.index ?? .zero < progress.intent {
            plan.suspicion = "the file contains parts of transactions that the log lacks"
        }
        return plan
    }

    // MARK: Saving

    private mutating func save(_ database: StoredDatabase, in output: String) throws {
        let (data, name) = (database.data, database.key.name)
        let plan = Self.plan(for: database)
        let lastChange = database.changes.last { $0.index <= plan.index ?? .zero }
        let isComplete =
            data.log.hasEnd && !database.isUnknown
            && plan.index ?? .zero >= max(data.lastIndex, database.progress.intent)
        if plan.checksums.values.isEmpty || (plan.checksums.values.count == 1 && lastChange?.leavesBlank == true) {
            if let problem = database.fileProblem { return self.lose("\(name): nothing is saved: \(problem)") }
            if !isComplete { return self.lose("\(name): nothing is saved, because the log lacks its entries") }
            return self.report("\(name): the database is deleted or empty")
        }
        let folder = plan.suspicion == nil ? output : output + "/" + BackupFolder.unverified
        for path in [output, folder] where try !Files.exists(path) { try Files.makeDirectory(path) }
        let (copy, rebuilt) = (folder + "/pages.partial", folder + "/rows.partial")
        let path: String = folder + "/" + Self.fileName(of: name)
        defer { for path in [copy, rebuilt, rebuilt + "-journal"] { try? Files.removeTree(path) } }

        let (image, isLost) = try database.write(plan.checksums, to: copy)
        let lostPages = isLost.count { $0 }
        var losses: [String] = []
        data.work.report("Checking \(name.debugDescription)")
        let conflicts = database.conflicts(with: self.definitions, at: plan.index ?? .zero)
        let definitions = self.definitions.without(conflicts)
        var notes = conflicts.filter { self.definitions.record.versions[$0] != nil }.map {
            "the given version of \($0) is not used, because it has not built this database"
        }
        var isExact = lostPages == 0
        do throws(EngineError) {
            if isExact, let difference = try PlainDatabase.check(copy, interruption: .init(), definitions: definitions)
            {
                notes.append(difference)
            }
        } catch {
            isExact = false
            notes.append("its indexes are built again, because SQLite's check has failed: \(error.message)")
        }
        if !isExact {
            data.work.report("Saving the intact rows of \(name.debugDescription)")
            do throws(EngineError) {
                losses = try RowSalvage.copy(
                    image, isLost: isLost, isVerified: plan.isVerified, to: rebuilt, definitions: definitions)
                try PlainDatabase.check(rebuilt, interruption: .init(), definitions: definitions)
            } catch {
                return self.lose("\(name): nothing is saved: \(error.message)")
            }
        }
        let file = try OpenFile(isExact ? copy : rebuilt, .write)
        try FreePages.erase(in: file)
        try file.sync()
        try Files.rename(isExact ? copy : rebuilt, to: path)
        try Files.syncDirectory(folder)
        self.saved[folder, default: []].append(name)

        self.report("\(name): saved as \(path)" + (plan.index.map { ", at log index \($0)" } ?? ""))
        if let problem = database.fileProblem { self.report("  \(problem)") }
        for note in notes { self.report("  \(note)") }
        if lostPages > 0 {
            self.report(
                "  damaged, and not in the log: \(lostPages) of \(counted(isLost.count, "page"))"
                    + (losses.isEmpty ? "; no rows are lost" : ""))
        }
        for loss in losses { self.lose("  \(loss)") }
        self.reportDoubts(about: plan, of: database, isComplete: isComplete)
    }

    private mutating func reportDoubts(about plan: Plan, of database: StoredDatabase, isComplete: Bool) {
        let data = database.data
        if let suspicion = plan.suspicion {
            self.lose("  NOT VERIFIED: \(suspicion); values may be wrong")
        } else if !plan.isVerified {
            self.report("  NOT VERIFIED: the file has no checksums, so a changed value would not be noticed")
        }
        if !isComplete {
            let known = database.changes.count { $0.index > plan.index ?? database.progress.done }
            self.lose(
                "  later transactions may be lost, because the log does not continue this state to its end"
                    + (known > 0 ? "; log entries of this database that are left out: \(known)" : ""))
        }
        guard let index = plan.index, !data.hasOneVoter else { return }
        let open = database.changes(after: data.committedIndex, through: index).count
        guard open > 0 else { return }
        self.report(
            "  included, but not known to be committed: \(open) of the log entries after index \(data.committedIndex)")
    }
}

extension StoredData {
    /// Whether no entry is lost. A lost entry can be the only trace of a database that has no file yet.
    fileprivate var hasAllEntries: Bool { self.log.hasStart && self.log.hasEnd && self.log.runs.count <= 1 }

    /// The index up to which entries are known to be committed, because only such entries reach a database file.
    fileprivate var committedIndex: LogIndex {
        max(self.checkpoints.values.map(\.intent).max() ?? .zero, self.log.runs.first?.previousIndex ?? .zero)
    }

    /// Whether all entries that this node has stored are committed.
    fileprivate var hasOneVoter: Bool {
        let configurations = self.log.configurations.map { try? (try? Format1.configuration($0.data)) ?? $0.decoded() }
        return !configurations.isEmpty && configurations.allSatisfy { $0?.servers.count == 1 }
    }
}
