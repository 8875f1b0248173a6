import DqliteEngine
import DqliteFiles
import DqliteProtocol

/// Finds the last moment of a continuous backup at which a query was true.
///
/// It goes back in doubling steps, and then halves the last one. So it assumes that the result has changed only once.
package struct BackupSearch {
    private enum Verdict {
        case holds, fails
        /// The database cannot be restored at this moment, nor at the earlier ones from the failure's round on.
        case unknown(Assembly.Failure)
    }

    /// The last moment at which the query was true, or `nil` if the search has found none.
    package private(set) var lastTrue: DqliteBackupReader.Moment?
    /// The next moment after it that can be restored. Without ``lastTrue``, the oldest one.
    package private(set) var firstFalse: DqliteBackupReader.Moment?
    /// The moment at which the search has begun.
    package let start: DqliteBackupReader.Moment
    package private(set) var testedCount = 0
    /// Whether any tested moment had the database, and all tables of the query.
    package private(set) var hasRun = false

    private let backup: DqliteBackupReader
    private let database: String
    private let sql: String
    private let pages: PageVersions
    /// The moments that may still matter, the newest first.
    private var rounds: [History.Round]
    /// The round that ``pages`` has read, with its base.
    private var loaded: (round: UInt64, base: BackupLink)?

    /// Searches backward from a time, or from the reader's moment.
    ///
    /// - Parameter folder: An empty folder that only the caller can read. It gets a copy of the database.
    package init(
        for sql: String, in database: String, of backup: DqliteBackupReader, from time: DqliteBackupTime?,
        folder: String
    ) async throws {
        let start: History.Round = try backup.moment(at: time)
        self.start = backup.moment(of: start)
        self.backup = backup
        self.database = database
        self.sql = sql
        self.pages = try await blocking { try PageVersions(in: folder) }
        self.rounds = backup.history.moments.prefix { $0.number <= start.number }.reversed()
        try await self.run()
    }

    private mutating func run() async throws {
        var (failing, holding, distance): (Int, Int?, Int) = (-1, nil, 1)
        var reason = "the backup has no such restore point"
        while case let end = holding ?? self.rounds.count, end - failing > 1 {
            // No step covers more than half of the rest, because the oldest moments can be from before the data.
            let next: Int = min(holding == nil ? failing + distance : end, (failing + end) / 2)
            switch try await self.test(next, after: failing) {
            case .holds: holding = next
            case .fails: (failing, distance) = (next, distance * 2)
            case .unknown(let failure):
                let count: Int = max(1, self.rounds[next..<end].prefix { $0.number >= failure.since }.count)
                self.rounds.removeSubrange(next..<next + count)
                holding? -= count
                reason = failure.reason
            }
        }
        guard self.testedCount > 0 else {
            throw DqliteNodeError(.backup, "cannot restore \(self.database.debugDescription) at any time: \(reason)")
        }
        self.lastTrue = holding.map { self.backup.moment(of: self.rounds[$0]) }
        self.firstFalse = failing < 0 ? nil : self.backup.moment(of: self.rounds[failing])
    }

    /// - Parameter failing: The position of the oldest moment at which the query is known to be false.
    private mutating func test(_ position: Int, after failing: Int) async throws -> Verdict {
        let round: History.Round = self.rounds[position]
        guard let content = try await self.content(at: position) else {
            return .unknown(.init(reason: "restore point \(round.number) is damaged", since: round.number))
        }
        guard let entry = content.entry(of: self.database) else {
            self.testedCount += 1
            return .fails
        }
        guard entry.incompleteSince == 0, entry.index >= content.link.index else {
            let since: UInt64 = entry.incompleteSince == 0 ? round.number : entry.incompleteSince
            return .unknown(.init(reason: "the leader had not stored a whole copy of it", since: since))
        }
        if try await !self.move(to: round, entry) {
            // Reading the last moment with this base serves the later steps too.
            let last: Int = try await self.lastPosition(with: entry.fullCopy, in: failing + 1...position)
            if last < position { _ = try await self.load(last) }
            if try await !self.move(to: round, entry) {
                if let failure = try await self.load(position) { return .unknown(failure) }
                guard try await self.move(to: round, entry) else {
                    return .unknown(.init(reason: "its pages do not match its digest", since: round.number))
                }
            }
        }
        return try await self.runQuery(at: round) ? .holds : .fails
    }

    private mutating func runQuery(at round: History.Round) async throws -> Bool {
        self.backup.work.report("Running the query at restore point \(round.number)")
        let (sql, path, definitions) = (self.sql, self.pages.file.path, self.backup.definitions)
        do {
            let value: Bool? = try await interruptible {
                try PlainDatabase.holds(sql, in: path, interruption: $0, definitions: try definitions.get())
            }
            self.testedCount += 1
            if value != nil { self.hasRun = true }
            return value ?? false
        } catch let error as EngineError {
            throw DqliteNodeError(
                .backup, "the query has failed at restore point \(round.number), from \(round.time): \(error.message)")
        }
    }

    private func content(at position: Int) async throws -> BackupObject? {
        try await self.backup.storage.content(of: self.rounds[position], in: self.backup.history)
    }

    /// Returns the newest of some positions at which the database has a base. It has that base at the oldest one.
    private func lastPosition(with base: BackupLink, in positions: ClosedRange<Int>) async throws -> Int {
        var (other, same): (Int, Int) = (positions.lowerBound - 1, positions.upperBound)
        while same - other > 1 {
            let middle: Int = (other + same) / 2
            let entry: BackupEntry? = try await self.content(at: middle)?.entry(of: self.database)
            if entry?.fullCopy == base, entry?.incompleteSince == 0 { same = middle } else { other = middle }
        }
        return same
    }

    /// Returns `false` if the pages that were read last do not give the database at a round.
    private func move(to round: History.Round, _ entry: BackupEntry) async throws -> Bool {
        guard let loaded = self.loaded, loaded.round >= round.number, loaded.base == entry.fullCopy else {
            return false
        }
        return try await blocking { [pages = self.pages] in try pages.move(to: round.number, entry) }
    }

    /// Reads the pages of a moment, with their earlier versions.
    private mutating func load(_ position: Int) async throws -> Assembly.Failure? {
        let number: UInt64 = self.rounds[position].number
        self.loaded = nil
        self.pages.removeAll()
        guard let content = try await self.content(at: position), let entry = content.entry(of: self.database) else {
            return Assembly.Failure(reason: "restore point \(number) is damaged", since: number)
        }
        let target = Assembly.Target(entry, file: nil, versions: self.pages)
        try await self.backup.fill([target], from: content)
        if target.failure == nil { self.loaded = (number, entry.fullCopy) }
        return target.failure
    }
}
