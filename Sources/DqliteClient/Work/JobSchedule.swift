import NIOCore

/// Decides which row of a result runs next, and remembers the rows that have failed.
///
/// A row is recognized by its first column, because a job may change others before it fails. If two rows are confused,
/// one runs earlier or later, but none is lost.
struct JobSchedule {
    struct Key: Hashable {
        /// A hash of the first column.
        var id: Int
        /// The number of earlier rows in the result with the same first column.
        var rank: Int
    }

    private struct Retry {
        var due: NIODeadline
        var backoff: Backoff = .ofJobs
    }

    /// The largest number of rows in a result. If all of them fail, the rows behind them wait.
    static let maximumRows: Int = 1000

    private var retries: [Key: Retry] = [:]
    private var rows: [(key: Key, row: DqliteRow)] = []
    /// The row whose job has succeeded since the last result.
    private var finished: (key: Key, digest: Int)?
    /// The number of consecutive jobs whose rows were due again with other values.
    private var streak: Int = 0
    /// Until this time, new rows go first. Slow retries thus take at most half of the time from them.
    private var endOfYield: NIODeadline = .distantPast
    /// Whether the last job was a retry. However short it was, a new row goes next.
    private var hasRetried: Bool = false

    /// The number of rows to read next, which reaches past the failed ones.
    var limit: Int { min(2 * self.retries.count + 1, Self.maximumRows) }
    /// Whether failed rows fill the largest result.
    var isFull: Bool { self.rows.count == Self.maximumRows && self.rows.allSatisfy { self.retries[$0.key] != nil } }
    /// The time of the earliest retry of a row in the result.
    var nextRetry: NIODeadline { self.rows.compactMap { self.retries[$0.key]?.due }.min() ?? .distantFuture }

    /// Takes a new result. Returns `false` if the last job counts as failed, because its row keeps returning unchanged.
    mutating func update(_ result: [DqliteRow], at now: NIODeadline) -> Bool {
        var counts: [Int: Int] = [:]
        self.rows = result.prefix(Self.maximumRows).map { row in
            let id: Int = Self.digest(of: row, columns: 1)
            defer { counts[id, default: 0] += 1 }
            return (Key(id: id, rank: counts[id, default: 0]), row)
        }
        // New rows can push a failed one past the limit.
        let keepsMissing: Bool = result.count >= self.limit && self.retries.count < Self.maximumRows
        self.retries = self.retries.filter { $0.rank < counts[$0.id, default: 0] || keepsMissing && $1.due > now }
        guard let (key, digest) = self.finished.take() else { return true }
        if !self.rows.contains(where: { $0.key == key && Self.digest(of: $0.row) == digest }) {
            // A row that keeps changing, but stays due, must let the others run.
            self.streak = key.rank < counts[key.id, default: 0] ? self.streak + 1 : 0
            self.retries[key] = self.streak >= 16 ? Retry(due: now) : nil
        } else if self.retries[key] == nil {
            // An equal row may have replaced it, because SQLite reuses IDs.
            self.retries[key] = Retry(due: now)
        } else {
            self.postpone(key, at: now)
            return false
        }
        return true
    }

    /// Returns the rows that may run, with the most urgent one first.
    func candidates(at now: NIODeadline) -> [(key: Key, row: DqliteRow)] {
        func due(_ key: Key) -> NIODeadline { self.retries[key]?.due ?? .distantFuture }
        let new: [(key: Key, row: DqliteRow)] = self.rows.filter { self.retries[$0.key] == nil }
        let old: [(key: Key, row: DqliteRow)] = self.rows.filter { due($0.key) <= now }
            .sorted { due($0.key) < due($1.key) }
        return self.hasRetried || now < self.endOfYield ? new + old : old + new
    }

    /// Records that the closure has run for a row.
    mutating func record(_ key: Key, _ row: DqliteRow, succeeded: Bool, from start: NIODeadline, to now: NIODeadline) {
        self.hasRetried = self.retries[key] != nil
        if self.hasRetried { self.endOfYield = now + (now - start) }
        if succeeded { self.finished = (key, Self.digest(of: row)) } else { self.postpone(key, at: now) }
    }

    mutating func postpone(_ key: Key, at now: NIODeadline) {
        var retry: Retry = self.retries[key] ?? Retry(due: now)
        retry.due = now + TimeAmount(retry.backoff.nextPause())
        self.retries[key] = retry
    }

    private static func digest(of row: DqliteRow, columns: Int = .max) -> Int {
        var hasher: Hasher = Hasher()
        row.hash(into: &hasher, columns: columns)
        return hasher.finalize()
    }
}

extension Backoff {
    /// The pauses after failures of a job, of its query, or of its database.
    static var ofJobs: Backoff {
        var policy: DqliteClientConfiguration.RetryPolicy = DqliteClientConfiguration.RetryPolicy()
        (policy.initialBackoff, policy.maximumBackoff) = (.seconds(1), .seconds(300))
        return Backoff(policy)
    }

    mutating func nextPause() -> Duration {
        var random: SystemRandomNumberGenerator = SystemRandomNumberGenerator()
        return self.next(using: &random)
    }
}
