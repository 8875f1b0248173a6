internal import DqliteProtocol
internal import DqliteRaft
internal import Synchronization

/// The databases that an engine neither serves nor changes, because their files are damaged (rule 44).
final class DamagedDatabases: Sendable {
    struct Damage {
        var problem: String
        /// The oldest and the newest entry that the file lacks. The log keeps them, because the repair needs them.
        var skipped: ClosedRange<LogIndex>?
        /// The newest of these entries that leaves the database empty. The node can repair it from there by itself.
        var deletion: LogIndex?
        /// Whether further entries wait instead of being skipped, because the repair is about to end.
        var holdsEntries = false
        /// Whether no member that responds has a good copy.
        var isUnavailable = false
        /// The number of deletions that this node has proposed, and whose outcome is not known yet.
        var proposedDeletions = 0
        /// The committed deletions that wait for the repair.
        var waiters: [@Sendable () -> Void] = []

        mutating func skip(_ index: LogIndex, deletes: Bool = false) {
            self.skipped = min(self.skipped?.lowerBound ?? index, index)...max(self.skipped?.upperBound ?? index, index)
            if deletes {
                self.deletion = index
                self.isUnavailable = false
            }
        }
    }

    let isLeader = Atomic<Bool>(false)
    private let databases = Mutex<[DatabaseKey: Damage]>([:])
    private let replicator: any Replicator
    private let events: @Sendable (EngineEvent) -> Void

    init(replicator: any Replicator, events: @escaping @Sendable (EngineEvent) -> Void) {
        self.replicator = replicator
        self.events = events
    }

    /// The problem of each database.
    var problems: [DatabaseKey: String] { self.databases.withLock { $0.mapValues(\.problem) } }

    /// The oldest entry that a damaged database lacks.
    var oldestSkipped: LogIndex? { self.databases.withLock { $0.values.compactMap(\.skipped?.lowerBound).min() } }

    var isDeleting: Bool {
        self.databases.withLock { $0.values.contains { $0.proposedDeletions > 0 || !$0.waiters.isEmpty } }
    }

    subscript(key: DatabaseKey) -> Damage? { self.databases.withLock { $0[key] } }

    /// Changes the state of a database, or returns `nil` if it is not damaged.
    @discardableResult
    func change<Result: Sendable>(_ key: DatabaseKey, _ body: (inout Damage) -> Result) -> Result? {
        self.databases.withLock { $0[key] == nil ? nil : body(&$0[key]!) }
    }

    /// Records and reports the first problem of a database.
    ///
    /// - Returns: The error for requests to the database.
    @discardableResult
    func record(_ key: DatabaseKey, _ problem: String) -> EngineError {
        let known = self.databases.withLock { databases in
            defer { databases[key] = databases[key] ?? Damage(problem: problem) }
            return databases[key]
        }
        if known == nil { self.events(.damaged(database: key.name, problem: problem)) }
        return self.error(known ?? Damage(problem: problem))
    }

    /// Forgets the damage, unless an entry after `index` was skipped, or a deletion is in flight.
    ///
    /// - Returns: The waiters, or `nil` if the database is still damaged.
    func remove(_ key: DatabaseKey, ifCompleteAt index: LogIndex) -> [@Sendable () -> Void]? {
        self.databases.withLock { databases in
            guard let damage = databases[key], damage.skipped?.upperBound ?? index <= index,
                damage.proposedDeletions == 0
            else { return nil }
            return databases.removeValue(forKey: key)?.waiters
        }
    }

    /// Returns the error for requests to a database, or `nil` if it is not known to be damaged.
    func error(of key: DatabaseKey) -> EngineError? { self[key].map(self.error) }

    /// Returns `true` if an entry must be skipped, because its database is damaged.
    ///
    /// - Parameter index: The index of the entry, or `nil` if the last checkpoint includes it.
    func skips(_ index: LogIndex?, of key: DatabaseKey, deletes: Bool) -> Bool {
        self.change(key) { damage in
            if !damage.holdsEntries, let index { damage.skip(index, deletes: deletes) }
            return !damage.holdsEntries
        } ?? false
    }

    private func error(_ damage: Damage) -> EngineError {
        let advice: String
        if !self.replicator.hasOtherCopies {
            advice = "no other node can take over, so delete nothing, and see docs/recovery.md"
        } else if damage.isUnavailable, self.isLeader.load(ordering: .relaxed) {
            advice =
                "no member that responds has a good copy; start the others, or replace or delete the database as "
                + "docs/recovery.md describes"
        } else {
            // With this code, all clients look for the leader, and repeat the request.
            let message = "\(damage.problem); another node has to take over, or to provide a good copy"
            return EngineError(code: FailureCode.notLeader, message: message)
        }
        return EngineError(code: FailureCode.corrupt, message: "\(damage.problem); \(advice)")
    }
}
