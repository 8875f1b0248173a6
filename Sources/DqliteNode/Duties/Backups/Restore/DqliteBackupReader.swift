import DqliteEngine
import DqliteFiles
import DqliteProtocol
import DqliteRaft
import DqliteWire

/// Restores databases from a continuous backup, as ordinary SQLite files. It needs no node, and only reads the storage.
///
/// ```swift
/// let backup = try await DqliteBackupReader(.init(location: "/mnt/backup"))
/// try await backup.restore("bookmarks", at: DqliteBackupTime("2026-03-01T02:15:00Z"), to: "out.db")
/// ```
///
/// A reader knows the moments that were stored when it was created. Its methods throw ``DqliteNodeError``, the errors
/// of the storage, or `CancellationError`.
public struct DqliteBackupReader: Sendable {
    /// A database at a moment.
    public struct Database: Hashable, Sendable {
        /// The name of the database.
        public var name: String
        /// The size of its file in bytes.
        public var size: Int
        /// Whether the backup has the database as it was at that moment. It does not while the leader stores a whole
        /// copy, or if the leader's file was damaged.
        public var isCurrent: Bool
        /// Whether an object with pages of the database is missing from the storage.
        public var lacksObjects: Bool
    }

    /// A stored state of all databases.
    public struct Moment: Hashable, Sendable {
        /// Its place in the order of the moments. See ``DqliteBackupReader/selecting(moment:)``.
        public var number: UInt64
        /// The time on the leader's clock. It can be before that of an earlier moment.
        public var time: DqliteBackupTime
        /// If the backup was behind before this moment: the time from which it may have lacked changes.
        public var holeSince: DqliteBackupTime?
    }

    /// The number of databases whose files are open at once.
    private static let groupSize = 64

    let storage: any DqliteBackupStorage
    let history: History
    /// The round for calls without a time, unless that is the newest one.
    private var selected: History.Round?
    /// The histories that end with moments which a later leader has not seen, such as the last one of a leader that
    /// was being replaced. This history has their changes in a later moment.
    public private(set) var branches: [DqliteBackupReader] = []
    package var work = WorkProgress()
    /// Receives a sentence for each restored file that this program's SQLite reads differently than its author.
    package var warn: @Sendable (String) -> Void = { _ in }
    /// The extensions with which restored files are checked.
    package var definitions = LoadedDefinitions.none

    /// Lists the backup of a cluster.
    ///
    /// - Parameter cluster: The ID of the cluster or a ``historyName``, or the end of either after a hyphen. It is
    ///   needed only if the storage has several histories.
    public init(_ settings: DqliteNodeConfiguration.ContinuousBackup, cluster: String? = nil) async throws {
        let matches = try await Self.all(in: settings, named: cluster)
        guard matches.count == 1 else {
            let isOneCluster = matches.allSatisfy { $0.cluster == matches[0].cluster }
            let problem =
                isOneCluster
                ? "several histories of one cluster; choose one (--history)"
                : "backups of several clusters; choose one (--history)"
            throw DqliteNodeError(.backup, "\(settings.place) has \(problem): \(Self.choices(matches))")
        }
        self = matches[0]
    }

    init(_ storage: any DqliteBackupStorage, _ history: History) {
        self.storage = storage
        self.history = history
    }

    /// Lists the histories of all clusters that have used a storage, the oldest cluster first. Throws if there is none.
    public static func all(in settings: DqliteNodeConfiguration.ContinuousBackup) async throws -> [DqliteBackupReader] {
        let storage: any DqliteBackupStorage = try settings.storage.map(RepeatedReads.init) ?? settings.makeStorage()
        let histories = try await storage.histories()
        guard !histories.isEmpty else {
            throw DqliteNodeError(
                .backup, "\(settings.place) has no continuous backup; name the location that contains history-ID")
        }
        return histories.filter { !$0.isSuperseded }.map { history in
            var reader = Self(storage, history)
            reader.branches = histories.filter { $0.isSuperseded && $0.label == history.label }.map {
                Self(storage, $0)
            }
            return reader
        }
    }

    /// Lists the histories that fit an operator's choice. Throws if there is none.
    package static func all(in settings: DqliteNodeConfiguration.ContinuousBackup, named name: String?) async throws
        -> [DqliteBackupReader]
    {
        let all = try await Self.all(in: settings)
        guard let name else { return all }
        // An operator may paste the name of a folder.
        let end = "-" + name.trimmingPrefix(History.prefix).prefix { $0 != "/" }
        func fits(_ names: String...) -> Bool { names.contains { ("-" + $0).hasSuffix(end) } }
        let matches =
            all.filter { fits($0.cluster, $0.history.label, $0.historyName) }
            + all.flatMap(\.branches).filter { fits($0.historyName) }.prefix(1)
        guard matches.isEmpty else { return matches }
        throw DqliteNodeError(
            .backup,
            "\(settings.place) has no backup of the cluster \(name.debugDescription); choose one (--history): "
                + Self.choices(all))
    }

    private static func choices(_ all: [DqliteBackupReader]) -> String {
        all.map { one in "\(all.count { $0.cluster == one.cluster } > 1 ? one.historyName : one.cluster) (\(one.span))"
        }
        .joined(separator: ", ")
    }

    /// The ID of the cluster, as `dqlite status` and `dqlite inspect` show it.
    public var cluster: String { self.history.cluster }

    /// The name of this history. A cluster has several if its storage has looked empty, or if a copy has used it too.
    public var historyName: String { self.history.name }

    /// Returns the term and the index of the last log entry that the newest moment has, unless it is unreadable.
    package func lastEntry() async throws -> (term: UInt64, index: UInt64)? {
        let content = try await self.storage.content(
            of: self.history.rounds[self.history.rounds.count - 1], in: self.history)
        return content.map { ($0.link.term, $0.link.index) }
    }

    /// The stored moments in their order. There is at least one. A moment lasts until the next one.
    public var moments: [DqliteBackupTime] { self.history.moments.map(\.time) }

    /// The same moments, with their numbers.
    public var timeline: [Moment] {
        self.history.moments.map(self.moment(of:))
    }

    func moment(of round: History.Round) -> Moment {
        Moment(number: round.number, time: round.time, holeSince: self.history.holes[round.id])
    }

    /// Returns a reader whose calls without a time use this moment instead of the newest one.
    public func selecting(moment number: UInt64) throws -> DqliteBackupReader {
        // An expired round can still have the last restorable state of a database.
        guard let round = self.history.round(numbered: number) else {
            let numbers = self.history.moments.map(\.number)
            guard number < numbers[0] || number > numbers[numbers.count - 1] else {
                throw DqliteNodeError(.backup, "the object of restore point \(number) is missing from the storage")
            }
            throw DqliteNodeError(
                .backup,
                "the backup has no restore point \(number); "
                    + "its numbers reach from \(numbers[0]) to \(numbers.last ?? 0)")
        }
        var reader = self
        reader.selected = round
        return reader
    }

    /// The pairs of moments between which others were stored, but are missing.
    public var gaps: [(after: DqliteBackupTime, before: DqliteBackupTime)] {
        zip(self.history.moments, self.history.moments.dropFirst()).filter { $0.number + 1 != $1.number }
            .map { ($0.time, $1.time) }
    }

    private var span: String { "\(self.moments[0]) to \(self.moments[self.moments.count - 1])" }

    /// Returns the last moment that is not after a time, or the newest one, and its databases.
    ///
    /// All methods fail for a time in a hole of the backup, and for one that fits several moments.
    public func databases(at time: DqliteBackupTime? = nil) async throws -> (
        moment: DqliteBackupTime, databases: [Database]
    ) {
        let (round, content) = try await self.round(at: time, for: nil)
        let lost = try await self.storage.losses(among: content.databases, in: self.history).byKey
        return (
            round.time,
            content.databases.map { Database($0, in: content, lacksObjects: lost[DatabaseKey($0.name)] != nil) }
        )
    }

    /// Restores a database as it was at the last moment that is not after a time, or at the newest one.
    ///
    /// The file appears only when it has matched its digest and has passed SQLite's integrity check, and then replaces
    /// an older database. It cannot be in a data directory. If an object is missing or damaged, the error names the
    /// last good time.
    ///
    /// - Returns: The moment, and the database in it.
    @discardableResult
    public func restore(_ database: String, at time: DqliteBackupTime? = nil, to path: String) async throws -> (
        moment: DqliteBackupTime, database: Database
    ) {
        let (round, content) = try await self.round(at: time, for: database)
        guard let entry = content.entry(of: database) else {
            var advice = "if it was deleted, choose an earlier time"
            if let last = try await self.lastMoment(of: database, before: round) {
                advice += ": restore point \(last.number), from \(last.time), has it"
            }
            throw DqliteNodeError(
                .backup,
                "the database \(database.debugDescription) was empty or did not exist at \(round.time); \(advice)")
        }
        try await blocking { try PartialFile.checkIsOutsideOfData(path) }
        if let failure = try await self.restore([entry], of: content, path: { _ in path }).first {
            throw try await self.error(failure.1, at: round, for: database)
        }
        return (round.time, Database(entry, in: content))
    }

    /// Restores all databases of a moment into a folder, with the files and the list of a scheduled backup. The folder
    /// must be empty or missing. If some databases fail, the others are restored, and listed in `incomplete.txt`.
    ///
    /// - Returns: The moment, and the databases in it.
    @discardableResult
    public func restoreAll(at time: DqliteBackupTime? = nil, to folder: String) async throws -> (
        moment: DqliteBackupTime, databases: [Database]
    ) {
        let (round, content) = try await self.round(at: time, for: nil)
        try await blocking {
            try PartialFile.checkIsOutsideOfData(folder + "/")
            try Files.ensureDirectory(folder)
            guard try !Files.names(in: folder).contains(where: { $0 != "lost+found" }) else {
                throw DqliteNodeError(.backup, "\(folder) is not empty; choose another folder")
            }
        }
        var failures: [(BackupEntry, Assembly.Failure)] = []
        for first in stride(from: 0, to: content.databases.count, by: Self.groupSize) {
            let group = Array(content.databases[first...].prefix(Self.groupSize))
            failures += try await self.restore(group, of: content) { folder + "/" + BackupFolder.fileName(of: $0) }
        }
        if let (entry, failure) = failures.min(by: { $0.1.since < $1.1.since }) {
            var error = try await self.error(failure, at: round, for: entry.name)
            let failed = Set(failures.map { DatabaseKey($0.0.name) })
            let names = content.databases.map(\.name).filter { !failed.contains(DatabaseKey($0)) }
            try await blocking { try BackupFolder.writeList(of: names, in: folder, as: "incomplete.txt") }
            error.message +=
                "; restored \(names.count) of \(content.databases.count) databases, which you can import after "
                + "renaming incomplete.txt to databases.txt"
            throw error
        }
        try await blocking { try BackupFolder.writeList(of: content.databases.map(\.name), in: folder) }
        return (round.time, content.databases.map { Database($0, in: content) })
    }

    /// Returns the databases that have failed.
    private func restore(_ entries: [BackupEntry], of round: BackupObject, path: (String) -> String) async throws
        -> [(BackupEntry, Assembly.Failure)]
    {
        var targets: [Assembly.Target] = []
        defer { for target in targets { target.file?.discard() } }
        for entry in entries { targets.append(Assembly.Target(entry, file: try PartialFile(path(entry.name)))) }
        try await self.fill(targets, from: round)
        for target in targets where target.failure == nil {
            self.work.report("Checking \(target.entry.name.debugDescription)")
            if let warning = try await target.file?.finish(with: self.definitions) { self.warn(warning) }
        }
        return targets.compactMap { target in target.failure.map { (target.entry, $0) } }
    }

    /// Reads the pages of some databases of a round.
    func fill(_ targets: [Assembly.Target], from round: BackupObject) async throws {
        let total = targets.map(\.entry).reduce(0) { sum, entry in
            sum + Int(UInt32(clamping: entry.changedPages)) + (entry.fullCopy.id == nil ? 0 : Int(entry.pageCount))
        }
        var done = 0
        // The lists of the rounds differ a little.
        let listSize = targets.count < round.databases.count ? round.protobufBytes().count * 9 / 8 + 256 : nil
        let assembly = Assembly(
            storage: self.storage, history: self.history, targets: targets, listSize: listSize
        ) { size in
            done += size
            self.work.report("Reading the backup", done: done, of: max(done, total * StoredObject.recordSize))
        }
        try await assembly.run()
    }

    // MARK: Moments

    private func round(at time: DqliteBackupTime?, for database: String?) async throws -> (History.Round, BackupObject)
    {
        let round = try self.moment(at: time)
        // The wanted moment may be the missing one.
        if let time, time > round.time, round != self.history.rounds.last,
            self.history.round(numbered: round.number + 1) == nil
        {
            let failure = Assembly.Failure(reason: "round \(round.number + 1) is missing", since: round.number + 1)
            throw try await self.error(failure, at: round, shown: time, for: database)
        }
        do {
            return (round, try await self.storage.start(of: self.history.name(of: round), id: round.id).content)
        } catch let error as UnusableObject {
            throw try await self.error(.init(reason: error.description, since: round.number), at: round, for: database)
        }
    }

    func moment(at time: DqliteBackupTime?) throws -> History.Round {
        guard let time else { return self.selected ?? self.history.rounds[self.history.rounds.count - 1] }
        func choice(_ problem: String, _ rounds: [History.Round]) -> DqliteNodeError {
            let list = rounds.prefix(10).map { "\($0.number) (\($0.time))" }.joined(separator: ", ")
            return DqliteNodeError(.backup, "\(problem); choose a restore point by its number (--moment): \(list)")
        }
        let rounds = self.history.moments(at: time)
        guard let round = rounds.first else {
            throw DqliteNodeError(.backup, "the backup has no restore point that early; it reaches from \(self.span)")
        }
        guard rounds.count == 1 else {
            throw choice(
                "\(rounds.count) restore points fit \(time), because the clocks of the leaders differed", rounds)
        }
        if let next = self.history.round(numbered: round.number + 1), let since = self.history.holes[next.id],
            time > max(since, round.time)
        {
            throw choice("the backup was behind from \(since) on, so it lacks the state at \(time)", [round, next])
        }
        return round
    }

    /// Returns a moment after which a database was deleted, or `nil` if a sample of the moments has no such database.
    private func lastMoment(of database: String, before round: History.Round) async throws -> History.Round? {
        self.work.report("Looking for \(database.debugDescription)")
        let moments = Array(self.history.moments.prefix { $0.number < round.number }.reversed())
        func has(_ position: Int) async throws -> Bool {
            try await self.storage.content(of: moments[position], in: self.history)?.entry(of: database) != nil
        }
        // A week has 60,000 moments, so go back in growing steps, and then halve the last one.
        var (lacking, having) = (-1, 0)
        while lacking < moments.count - 1, try await !has(having) {
            (lacking, having) = (having, min(moments.count - 1, having + 1 + having / 4))
        }
        guard lacking < moments.count - 1 else { return nil }
        while having - lacking > 1 {
            let middle = (lacking + having) / 2
            if try await has(middle) { having = middle } else { lacking = middle }
        }
        return moments[having]
    }

    /// Returns the error for a failure, with the last earlier moment whose objects are intact.
    private func error(
        _ failure: Assembly.Failure, at round: History.Round, shown: DqliteBackupTime? = nil, for database: String?
    ) async throws -> DqliteNodeError {
        self.work.report("Looking for the last good time")
        var (end, advice) = (min(failure.since, round.number + 1), "no earlier restore point can be restored")
        // The round before a database became incomplete is kept even if it has expired.
        let rounds = self.history.rounds.filter { $0.number >= self.history.oldest || $0.number + 1 == failure.since }
        while let candidate = rounds.last(where: { $0.number < end }) {
            end = candidate.number
            let content: BackupObject
            do {
                content = try await self.storage.object(self.history.name(of: candidate), id: candidate.id).content
            } catch is UnusableObject {
                continue
            }
            let entries = database.map { content.entry(of: $0).map { [$0] } ?? [] } ?? content.databases
            if entries.isEmpty { break }
            let targets = entries.map { Assembly.Target($0, file: nil) }
            try await Assembly(storage: self.storage, history: self.history, targets: targets).run()
            guard let since = targets.compactMap(\.failure?.since).min() else {
                advice =
                    self.history.moments(at: candidate.time) == [candidate]
                    ? "the last good time is \(candidate.time)"
                    : "the last good restore point is from \(candidate.time); "
                        + "choose it with --moment \(candidate.number)"
                break
            }
            end = min(end, since)
        }
        let subject = database.map(\.debugDescription) ?? "the databases"
        return DqliteNodeError(
            .backup, "cannot restore \(subject) at \(shown ?? round.time): \(failure.reason); \(advice)")
    }
}

extension DqliteBackupReader.Database {
    fileprivate init(_ entry: BackupEntry, in round: BackupObject, lacksObjects: Bool = false) {
        self.init(
            name: entry.name, size: Int(entry.pageCount) * StoredObject.pageSize,
            isCurrent: entry.incompleteSince == 0 && entry.index >= round.link.index,
            lacksObjects: lacksObjects)
    }
}

extension BackupObject {
    func entry(of name: String) -> BackupEntry? {
        self.databases.first { DatabaseKey($0.name) == DatabaseKey(name) }
    }
}

/// Repeats the reads from a program's own storage, as the one for S3 repeats its requests.
private struct RepeatedReads: DqliteBackupStorage {
    let base: any DqliteBackupStorage

    func get(_ name: String) async throws -> [UInt8]? { try await Backoff.outlast { try await self.base.get(name) } }
    func get(_ name: String, range: Range<Int>) async throws -> [UInt8]? {
        try await Backoff.outlast { try await self.base.get(name, range: range) }
    }
    func list(prefix: String) async throws -> [String] {
        try await Backoff.outlast { try await self.base.list(prefix: prefix) }
    }
    func put(_ name: String, bytes: [UInt8]) async throws { try await self.base.put(name, bytes: bytes) }
    func delete(_ name: String) async throws { try await self.base.delete(name) }
}
