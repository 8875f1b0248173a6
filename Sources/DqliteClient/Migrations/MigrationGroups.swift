import NIOCore

/// Lets the migrations of a new database share sessions and transactions, which cost more than their SQL.
///
/// A group only saves time (rule 93). It has no migration that could tell the difference. If anything in it fails, it
/// is rolled back, and the migrations run one by one.
struct MigrationGroups {
    /// The bytes of SQL in a group.
    static let maximumSize = 1 << 20
    /// How long the SQL of a group may run. That time is lost if the group fails.
    static let maximumDuration: TimeAmount = .seconds(5)

    /// For each migration that may join a group, whether it can violate a foreign key.
    private var members: [String: Bool] = [:]

    init(_ migrations: [DqliteMigration]) {
        var isObserved = false
        for migration in migrations {
            // Nothing is known about a migration that is not read.
            guard migration.sql.utf8.count <= Self.maximumSize else { break }
            let traits = MigrationTraits(migration.sql)
            isObserved = isObserved || traits.observesSession
            guard !traits.needsOwnSession, traits.onlyAdds || !isObserved else { continue }
            self.members[migration.name] = !traits.onlyAdds
        }
    }

    /// Returns the migrations of the first steps, or `nil` if fewer than two can share a transaction.
    func first(in steps: [MigrationPlan.Step]) -> [DqliteMigration]? {
        var size = 0
        let group: [DqliteMigration] = steps.prefix { step in
            size += step.migrations[0].sql.utf8.count
            return step.kind == .apply && self.members[step.migrations[0].name] != nil && size <= Self.maximumSize
        }.map { $0.migrations[0] }
        return group.count > 1 ? group : nil
    }

    /// Applies and records a group. Throws if a migration fails, or if a key is violated or cannot be checked after any
    /// of them, even if a later one would repair that.
    func apply(
        _ group: [DqliteMigration], after history: MigrationHistory, in transaction: DqliteTransaction,
        options: () -> DqliteCallOptions
    ) async throws(DqliteError) {
        var (history, pending): (MigrationHistory, [DqliteQuery]) = (history, [])
        func send(checkingKeys: Bool) async throws(DqliteError) {
            try await transaction.pipeline(exchange(&pending, with: []), options: options())
            guard checkingKeys else { return }
            let rows = try await transaction.query("PRAGMA main.foreign_key_check", options: options())
            var iterator: DqliteRowSequence.AsyncIterator = rows.makeAsyncIterator()
            if try await iterator.next() != nil { throw DqliteError(.invalidMigration) }
        }
        // The migrations without a check rely on intact keys.
        if !history.isNew { try await send(checkingKeys: true) }
        for (index, migration) in group.enumerated() {
            var counters: DqliteQuery?
            if AutoincrementCounters.areAtRisk(in: migration.sql) {
                if !pending.isEmpty { try await send(checkingKeys: false) }
                counters = try await AutoincrementCounters.save(in: transaction, options: options)
            }
            pending += AutoincrementCounters.requests(of: migration.sql, restoring: counters)
            pending += history.record(migration)
            let checksKeys: Bool = self.members[migration.name] == true || index == group.count - 1
            // The requests of one round trip share a timeout, so each round trip needs the remaining time.
            if checksKeys || pending.count >= 64 { try await send(checkingKeys: checksKeys) }
        }
    }
}
