import NIOCore

/// Decides which row of a result runs next, and remembers the rows that have failed.
///
/// The query returns the most urgent rows, up to a limit. A row whose job has failed stays in the result while it waits
/// for its retry, so the limit grows until the query reads past such rows.
///
/// A row is recognized by its first column, because a job may change others before it fails. Rows with equal first
/// columns are taken in order. If two rows are confused, one runs earlier or later, but none is lost.
struct JobSchedule {
    /// The effect of the commits that happened during a job that has returned without an error.
    enum Effect {
        /// No commit has changed the pages that the query reads.
        case nothing
        /// A commit has changed these pages, but the job's own statements have committed nothing.
        case changesOfOthers
        /// A commit has changed these pages, and the job's own statements have committed changes.
        case progress
    }

    private struct Retry {
        var due: NIODeadline
        var backoff: Backoff = .ofJobs
    }

    private struct Entry {
        /// A hash of the first column.
        let id: Int
        var retry: Retry?
        /// The effect of the job that has returned since the last result, and a hash of its row.
        var finished: (effect: Effect, digest: Int)?
        /// The number of consecutive jobs that have made progress without changing the selected values.
        var repeats = 0
        /// The number of consecutive jobs that have made progress and left the row due, whatever its values.
        var runs = 0

        var isNew: Bool { self.retry == nil && self.finished == nil }
        /// Whether the query has to read past this row.
        var isInTheWay: Bool { self.retry != nil || self.finished.map { $0.effect != .progress } == true }
    }

    /// The size in bytes up to which a result grows. If all of its rows fail, the rows behind them wait.
    static let maximumSize = 64 << 20
    /// The number of rows up to which a result grows, however large they are.
    static let guaranteedRows = 1000
    /// The bytes that a row needs beside its values.
    private static let rowOverhead = 256
    /// The number of consecutive jobs after which a row that stays due no longer runs at once.
    private static let longestStreak = 16
    /// The shortest time between two searches for retries, so that many retries share one run of the query.
    static let retryDelay: TimeAmount = .milliseconds(250)

    private var rows: [DqliteRow] = []
    /// One entry for each row, followed by those of the failed rows that new ones have pushed past the limit.
    private var entries: [Entry] = []
    /// The limit of the query that has returned the rows.
    private var lastLimit = 1
    /// The number of rows that fit into ``maximumSize``, if they are as large as those of the last result.
    private var capacity: Int = Self.guaranteedRows
    /// The number of entries whose rows the query has to read past; see ``Entry/isInTheWay``.
    private var obstacles = 0
    /// The position of the first new row, or the number of rows if none is new.
    private var firstNew = 0
    /// The positions of the retries that were due at the last search, with the most urgent one last.
    private var due: [Int] = []
    private var nextSearch: NIODeadline = .distantPast
    /// The number of consecutive jobs whose rows were due again after they had made progress.
    private var streak = 0
    /// Until this time, new rows go before retries. Each retry sets it as far ahead as it took, so that slow retries
    /// use at most half of the time while new rows are waiting.
    private var endOfYield: NIODeadline = .distantPast
    /// Whether the last job was a retry. However short it was, a new row goes next.
    private var hasRetried = false
    /// Whether a job has returned since the last result, so that only the next result can tell what became of its row.
    private(set) var hasFinishedRows = false
    /// The number of rows that the last result has found still due after exactly ``longestStreak`` runs in a row.
    private(set) var newlyRepeatingRows = 0

    /// The number of rows to read next. It doubles while rows fail, so that the cost of reading past the failed rows is
    /// proportional to their number.
    var limit: Int { min(2 * self.obstacles + 1, self.capacity) }
    /// Whether the result has no new row, but one with a higher limit may have one.
    var needsMoreRows: Bool { self.isExhausted && self.rows.count >= self.lastLimit && self.limit > self.rows.count }
    /// Whether failed rows fill the largest result.
    var isFull: Bool { self.isExhausted && self.rows.count >= self.capacity }
    /// The time of the earliest retry of a row in the result.
    var nextRetry: NIODeadline {
        self.rows.indices.reduce(.distantFuture) { min($0, self.entries[$1].retry?.due ?? .distantFuture) }
    }

    private var isExhausted: Bool { self.firstNew == self.rows.count }

    /// Takes a new result. Returns the number of jobs that count as failed, because they have changed nothing.
    mutating func update(_ result: [DqliteRow], limit: Int, at now: NIODeadline) -> Int {
        self.rows = result
        self.lastLimit = limit
        self.capacity = Self.capacity(forRowsLike: result)
        let missing: [Entry] = self.align(with: result.map { Self.digest(of: $0, columns: 1) })
        if missing.contains(where: { $0.finished != nil }) { self.streak = 0 }
        if result.count >= limit {
            let waiting: [Entry] = missing.filter { $0.finished == nil && $0.retry?.due ?? now > now }
            self.entries += waiting.prefix(self.capacity)
        }
        var unchanged = 0
        self.newlyRepeatingRows = 0
        for position in result.indices {
            guard let (effect, digest) = self.entries[position].finished else { continue }
            self.entries[position].finished = nil
            let isSame: Bool = Self.digest(of: result[position]) == digest
            // The job has succeeded if its own commit has changed the query's pages. It may also have asked another
            // program or task to change its row, so other values in the row count too.
            if effect == .progress || effect == .changesOfOthers && !isSame {
                self.entries[position].runs += 1
                if self.entries[position].runs == Self.longestStreak { self.newlyRepeatingRows += 1 }
                // A row that keeps changing, but stays due, must let the others run.
                self.streak += 1
                self.entries[position].retry = self.streak >= Self.longestStreak ? Retry(due: now) : nil
                // If the row keeps its values, the job's commits may only be a record of its attempts, so pause the
                // row. The pause does not grow, because the job may also be working through a backlog.
                self.entries[position].repeats = isSame ? self.entries[position].repeats + 1 : 0
                if self.entries[position].repeats >= Self.longestStreak {
                    self.entries[position].retry = Retry(due: now + Self.retryDelay)
                }
            } else {
                Self.postpone(&self.entries[position], at: now)
                unchanged += 1
            }
        }
        self.obstacles = self.entries.count(where: \.isInTheWay)
        self.firstNew = 0
        self.due = []
        self.nextSearch = .distantPast
        self.hasFinishedRows = false
        self.skipOldRows()
        return unchanged
    }

    /// Gives each ID its entry, and returns the entries that are left over.
    private mutating func align(with ids: [Int]) -> [Entry] {
        // Most commits change one place in the result, so the rows before and after it need no search.
        let count: Int = min(ids.count, self.entries.count)
        var (head, tail): (Int, Int) = (0, 0)
        while head < count, self.entries[head].id == ids[head] { head += 1 }
        while head + tail < count, self.entries[self.entries.count - 1 - tail].id == ids[ids.count - 1 - tail] {
            tail += 1
        }
        let changed: Range<Int> = head..<self.entries.count - tail
        var old: [Int: [Entry]] = Dictionary(grouping: self.entries[changed].reversed(), by: \.id)
        self.entries.replaceSubrange(
            changed, with: ids[head..<ids.count - tail].map { old[$0]?.popLast() ?? Entry(id: $0) })
        return old.values.flatMap { $0.reversed() }
    }

    /// Returns the most urgent row that may run. Record its end before you ask for the next one.
    mutating func next(at now: NIODeadline) -> (position: Int, row: DqliteRow)? {
        if self.due.isEmpty, now >= self.nextSearch {
            self.nextSearch = now + Self.retryDelay
            var found: [(time: NIODeadline, position: Int)] = []
            for position in self.rows.indices where self.entries[position].finished == nil {
                if let time = self.entries[position].retry?.due, time <= now { found.append((time, position)) }
            }
            self.due = found.sorted(by: >).map(\.position)
        }
        let new: Int? = self.isExhausted ? nil : self.firstNew
        let prefersNew: Bool = self.hasRetried || now < self.endOfYield
        return (prefersNew ? new ?? self.due.popLast() : self.due.popLast() ?? new).map { ($0, self.rows[$0]) }
    }

    /// Records that the closure has run for a row. The effect is `nil` if it has thrown an error.
    mutating func record(_ effect: Effect?, of position: Int, from start: NIODeadline, to now: NIODeadline) {
        self.hasRetried = self.entries[position].retry != nil
        if self.hasRetried { self.endOfYield = now + (now - start) }
        guard let effect else { return self.postpone(position, at: now) }
        let digest: Int = Self.digest(of: self.rows[position])
        self.change(position) { $0.finished = (effect, digest) }
        self.hasFinishedRows = true
    }

    mutating func postpone(_ position: Int, at now: NIODeadline) {
        self.change(position) { Self.postpone(&$0, at: now) }
    }

    private mutating func change(_ position: Int, _ body: (inout Entry) -> Void) {
        if self.entries[position].isInTheWay { self.obstacles -= 1 }
        body(&self.entries[position])
        if self.entries[position].isInTheWay { self.obstacles += 1 }
        self.skipOldRows()
    }

    private mutating func skipOldRows() {
        while !self.isExhausted, !self.entries[self.firstNew].isNew { self.firstNew += 1 }
    }

    private static func postpone(_ entry: inout Entry, at now: NIODeadline) {
        var retry: Retry = entry.retry ?? Retry(due: now)
        retry.due = now + TimeAmount(retry.backoff.nextPause())
        entry.retry = retry
        entry.runs = 0
    }

    private static func capacity(forRowsLike rows: [DqliteRow]) -> Int {
        var (size, part): (Int, ObjectIdentifier?) = (0, nil)
        for row in rows where exchange(&part, with: ObjectIdentifier(row.memory.object)) != part {
            size += row.memory.withBytes { $0.count }
        }
        return max(Self.guaranteedRows, Self.maximumSize / (size / max(1, rows.count) + Self.rowOverhead))
    }

    private static func digest(of row: DqliteRow, columns: Int = .max) -> Int {
        var hasher = Hasher()
        row.hash(into: &hasher, columns: columns)
        return hasher.finalize()
    }
}

extension Backoff {
    /// The pauses after failures of a job, of its query, or of its database.
    static var ofJobs: Backoff {
        var policy = DqliteClientConfiguration.RetryPolicy()
        policy.initialBackoff = .seconds(1)
        policy.maximumBackoff = .seconds(300)
        return Backoff(policy)
    }

    mutating func nextPause() -> Duration {
        var random = SystemRandomNumberGenerator()
        return self.next(using: &random)
    }
}
