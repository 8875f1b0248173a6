import Dqlite

/// The transaction of pgbench at scale 10.
struct Payment {
    private let account = Int.random(in: 1...1_000_000)
    private let teller = Int.random(in: 1...100)
    private let branch = Int.random(in: 1...10)
    private let delta = Int.random(in: -5000...5000)
    private let needsLeader: Bool

    /// - Parameter needsLeader: Whether the SELECT calls a function that no follower can run.
    init(needsLeader: Bool = false) { self.needsLeader = needsLeader }

    private var update: DqliteQuery {
        "UPDATE pgbench_accounts SET abalance = abalance + \(self.delta) WHERE aid = \(self.account)"
    }

    private var select: DqliteQuery {
        self.needsLeader
            ? "SELECT abalance FROM pgbench_accounts WHERE aid = \(self.account) AND length(randomblob(16)) > 0"
            : "SELECT abalance FROM pgbench_accounts WHERE aid = \(self.account)"
    }

    private var rest: [DqliteQuery] {
        [
            "UPDATE pgbench_tellers SET tbalance = tbalance + \(self.delta) WHERE tid = \(self.teller)",
            "UPDATE pgbench_branches SET bbalance = bbalance + \(self.delta) WHERE bid = \(self.branch)",
            """
            INSERT INTO pgbench_history (tid, bid, aid, delta, mtime)
            VALUES (\(self.teller), \(self.branch), \(self.account), \(self.delta), CURRENT_TIMESTAMP)
            """,
        ]
    }

    /// Waits for the result of each statement, as pgbench does.
    private func run(in transaction: DqliteTransaction) async throws {
        try await transaction.execute(self.update)
        _ = try await transaction.value(self.select, as: Int.self)
        for query in self.rest { try await transaction.execute(query) }
    }

    func write(to database: DqliteDatabase) async throws {
        try await database.write(repeatable: true) { try await self.run(in: $0) }
    }

    func runWithoutGroupCommit(in database: DqliteDatabase) async throws {
        try await database.withTransaction(repeatable: true) { try await self.run(in: $0) }
    }

    /// Reads first, because such a transaction cannot read its own writes.
    func runOptimistically(in database: DqliteDatabase) async throws {
        try await database.withOptimisticTransaction(repeatable: true) { snapshot, writes in
            _ = try await snapshot.value(self.select, as: Int.self)
            for query in [self.update] + self.rest { writes.add(query) }
        }
    }

    func runBatch(in database: DqliteDatabase) async throws {
        var batch = DqliteBatch()
        batch.add(self.update, requiringChanges: 1)
        let balance = batch.add(self.select)
        for query in self.rest { batch.add(query) }
        _ = try await database.execute(batch)[balance].value(as: Int.self)
    }
}
