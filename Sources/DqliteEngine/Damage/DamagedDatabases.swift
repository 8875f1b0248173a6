internal import DqliteProtocol
internal import DqliteRaft
internal import Synchronization

/// The databases that an engine neither serves nor changes anymore, because their files are damaged (rule 44).
final class DamagedDatabases: Sendable {
    private struct Damage {
        var problem: String
        /// The oldest entry that was not applied because of the damage.
        var oldestSkipped: LogIndex?
    }

    private let databases = Mutex<[DatabaseKey: Damage]>([:])
    private let hasOtherCopies: @Sendable () -> Bool
    private let events: @Sendable (EngineEvent) -> Void

    init(hasOtherCopies: @escaping @Sendable () -> Bool, events: @escaping @Sendable (EngineEvent) -> Void) {
        self.hasOtherCopies = hasOtherCopies
        self.events = events
    }

    /// The problem of each database.
    var problems: [DatabaseKey: String] { self.databases.withLock { $0.mapValues(\.problem) } }

    /// The oldest entry that a damaged database lacks. The log keeps it, because it may be the only copy.
    var oldestSkipped: LogIndex? { self.databases.withLock { $0.values.compactMap(\.oldestSkipped).min() } }

    /// Records and reports the first problem of a database.
    ///
    /// - Returns: The error for requests to the database.
    @discardableResult
    func record(_ key: DatabaseKey, _ problem: String) -> EngineError {
        let first = self.databases.withLock { databases in
            defer { databases[key] = databases[key] ?? Damage(problem: problem) }
            return databases[key]?.problem
        }
        if first == nil { self.events(.damaged(database: key.name, problem: problem)) }
        return self.error(first ?? problem)
    }

    /// Returns the error for requests to a database, or `nil` if it is not known to be damaged.
    func error(of key: DatabaseKey) -> EngineError? { self.databases.withLock { $0[key]?.problem }.map(self.error) }

    /// Returns `true` if an entry must not be applied, because its database is damaged.
    func skips(_ index: LogIndex, of key: DatabaseKey) -> Bool {
        self.databases.withLock { databases in
            guard let damage = databases[key] else { return false }
            databases[key]?.oldestSkipped = damage.oldestSkipped ?? index
            return true
        }
    }

    private func error(_ problem: String) -> EngineError {
        // With this code, all clients repeat the request on the next leader.
        if self.hasOtherCopies() {
            return EngineError(code: FailureCode.notLeader, message: "\(problem); another node has to take over")
        }
        return EngineError(
            code: FailureCode.corrupt,
            message: "\(problem); no other node can take over, so delete nothing, and see docs/damage.md")
    }
}
