import DqliteProtocol
import DqliteSQL
import Logging
import NIOCore

extension DqliteClient {
    /// Applies all migrations that the database lacks, in order.
    ///
    /// Every instance of a program can call this when it starts. Each migration runs in a transaction that also
    /// records it in the table `dqlite_migration`, so it is applied once or not at all, even if the leader fails or
    /// several programs migrate at the same time. In a new database, migrations share a transaction where that changes
    /// no result. After an error, they run again one by one.
    ///
    /// If this takes long, it logs every 5 seconds which migration runs, or that it waits for another program.
    ///
    /// Foreign keys are not enforced while a migration runs, so that it can rebuild a table without deleting the rows
    /// that refer to it. Instead, the migration fails if a key that it can have broken is violated at its end.
    ///
    /// That check reads whole tables while it holds the write lock. It covers each table that gets a foreign key,
    /// changes its rows, or drops or renames a column. It also covers the tables that refer to such a table, to a
    /// dropped or renamed one, or to a changed unique index. It covers all tables if about 500 or more change, and with
    /// the dqlite encoding. If a key refers to columns that are not unique, the check skips its table, and logs a
    /// warning.
    ///
    /// A rebuilt table keeps its counter of AUTOINCREMENT, unless the migration names `sqlite_sequence`. If the list
    /// ends with repeatable migrations, the last transaction creates their missing indexes, triggers, and views again.
    ///
    /// If the leader cannot use a function or a collation yet, this waits. An instance that has newer ones than the
    /// leader takes the leadership first.
    ///
    /// A database may have more migrations than the program, because a newer version of the program has added them.
    /// For a database that another tool has migrated, see ``DqliteMigrations/assumingApplied(through:)``.
    ///
    /// - Parameters:
    ///   - migrations: The migrations, for example `Migrations.all`.
    ///   - timeout: The time limit for all migrations. Nodes also limit the duration of each transaction, by default to
    ///     10 minutes.
    ///   - file: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    /// - Throws: ``DqliteError``, with the code ``DqliteError/Code-swift.struct/invalidMigration`` if an applied
    ///   migration has changed, a new one has a COMMIT or ROLLBACK or exceeds a time limit of the node, or a foreign
    ///   key is violated. Migrations before the failed one remain applied.
    public func migrate(
        _ migrations: DqliteMigrations, timeout: Duration = .seconds(600), file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) {
        do throws(DqliteError) {
            try await self.migrate(migrations, within: timeout)
        } catch {
            throw error.at(file: file, line: line)
        }
    }

    /// - Parameter timeout: The time limit for everything. With `nil`, only the node limits the SQL, and each migration
    ///   waits up to 10 minutes for a leader and the write lock.
    package func migrate(_ migrations: DqliteMigrations, within timeout: Duration?) async throws(DqliteError) {
        let database: String = self.configuration.database
        do throws(DqliteError) {
            let waiting = DqliteCallOptions(timeout: timeout ?? .seconds(600))
            var attempts = try self.begin(waiting)
            let end: NIODeadline = timeout == nil ? self.now + .hours(365 * 24) : attempts.deadline
            var plan = try MigrationPlan(migrations)
            guard try await self.mayHaveStep(of: plan, until: attempts.deadline) else { return }
            let progress = MigrationProgress(of: database, on: self.board.eventLoop, logger: self.logger)
            defer { progress.end() }
            while let step = try await self.runNextStep(of: &plan, &attempts, endingBy: end, progress) {
                if timeout == nil { attempts = try self.begin(waiting) }
                for migration in step.kind == .record ? step.migrations.suffix(1) : step.migrations[...] {
                    let names: Logger.Metadata = ["dqlite.database": "\(database)", "name": "\(migration.name)"]
                    switch step.kind {
                    case .apply:
                        self.logger.log(
                            level: progress.hasLogged ? .notice : .debug, "Applied a migration", metadata: names)
                    case .applyLate: self.logger.warning("Applied a migration after later ones", metadata: names)
                    case .record: self.logger.notice("Recorded the migrations of an imported database", metadata: names)
                    }
                }
            }
        } catch {
            throw error.with(database: database)
        }
    }

    /// Returns `false` if the database has all migrations.
    func lacks(_ migrations: DqliteMigrations) async throws(DqliteError) -> Bool {
        if migrations.migrations.isEmpty { return false }
        return try await self.mayHaveStep(of: MigrationPlan(migrations), until: self.begin(.defaults).deadline)
    }

    /// Usually, there is nothing to apply. This finds that out without acquiring the write lock.
    private func mayHaveStep(of plan: MigrationPlan, until deadline: NIODeadline) async throws(DqliteError) -> Bool {
        // After an error, the step reads the history again, and reports it.
        guard let history = try? await MigrationHistory(of: self.linearizable, options: self.options(until: deadline))
        else { return true }
        do throws(DqliteError) { return try plan.next(after: history) != nil } catch {
            // Another program may have migrated between the two queries for the history.
            guard plan.changed(since: history).isEmpty else { return true }
            throw error
        }
    }

    /// Runs the next step and returns it, or returns `nil` if there is none.
    private func runNextStep(
        of plan: inout MigrationPlan, _ attempts: inout Attempts, endingBy end: NIODeadline,
        _ progress: MigrationProgress
    ) async throws(DqliteError) -> MigrationPlan.Step? {
        let deadline = attempts.deadline
        // The migrations before a REINDEX were written for the old versions, so they run on an old leader if they can.
        var precedesReindex = await self.precedesReindex(plan, until: deadline)
        var isWaiting = false
        while true {
            progress.wait()
            if !precedesReindex || isWaiting { await self.leadWithNewerDefinitions(until: deadline) }
            do throws(DqliteError) {
                if precedesReindex, isWaiting, try await self.isLeaderCurrent(until: deadline) {
                    precedesReindex = false
                    _ = try await self.runOnLeader(&attempts, endingBy: end, progress) {
                        (session) async throws(DqliteError) in
                        progress.begin("REINDEX", "Applying a migration")
                        return try await session.connection.execute("REINDEX", options: self.options(until: end))
                    }
                    progress.wait()
                }
                return try await self.runOnLeader(&attempts, endingBy: end, progress) {
                    (session) async throws(DqliteError) in
                    try await self.runNextStep(of: &plan, in: session, until: deadline, endingBy: end, progress)
                }
            } catch {
                guard self.awaitsDefinition(error), await attempts.pause(), !Task.isCancelled else { throw error }
                await self.waitForDefinition(after: error, isFirst: !exchange(&isWaiting, with: true))
            }
        }
    }

    /// Returns `true` if the next migration has no REINDEX, but a later one does.
    private func precedesReindex(_ plan: MigrationPlan, until deadline: NIODeadline) async -> Bool {
        guard self.dialer.ownDefinitions?.versions.isEmpty == false, plan.hasReindex,
            // After an error, the step reads the history again, and reports it.
            let history = try? await MigrationHistory(of: self.onLeader, options: self.options(until: deadline)),
            let steps = try? plan.steps(after: history)
        else { return false }
        return steps.firstIndex { $0.kind != .record && $0.migrations[0].hasReindex } ?? 0 > 0
    }

    /// Runs `body` in a session of its own, and again after an error that may pass.
    private func runOnLeader<Value>(
        _ attempts: inout Attempts, endingBy end: NIODeadline, _ progress: MigrationProgress,
        _ body: (MemberConnection.Lease) async throws(DqliteError) -> Value
    ) async throws(DqliteError) -> Value {
        try await self.retryInSession(&attempts) { (session, attempts) async throws(DqliteError) -> Value? in
            do throws(DqliteError) {
                let value: Value = try await body(session)
                await session.connection.close()
                return .some(value)
            } catch {
                self.note(error, session.leader)
                await session.connection.close()
                if let name = progress.name, let excess = self.excess(of: name, error, end: end) { throw excess }
                // The node's limit for statements also ends the wait for the write lock, which has blocked nobody.
                let mayPass: Bool = error.isTooLong || error.reaction(of: .transaction) != .fail
                // The next attempt reads which migrations are applied, so it does not matter whether this one was.
                guard mayPass, await attempts.pause() else { throw error }
                progress.wait()
                return .none
            }
        }.get()
    }

    /// Returns the error of a migration that takes too long, or `nil` if it has failed for another reason. Each further
    /// attempt would block all writes just as long.
    private func excess(of name: String, _ error: DqliteError, end: NIODeadline) -> DqliteError? {
        let problem = "migration \(name) takes too long; split it, or raise "
        if error.isTooLong {
            return DqliteError(
                .invalidMigration, outcome: error.outcome,
                reason: problem + "--maximum-transaction-duration and --maximum-statement-duration on all nodes",
                underlyingError: error)
        }
        // The node can end a request slightly before its deadline.
        guard error.code == .deadlineExceeded, self.now + .seconds(1) >= end else { return nil }
        return DqliteError(
            .deadlineExceeded, outcome: error.outcome, reason: problem + "the timeout of migrate", server: error.server,
            sql: error.sql)
    }

    private func runNextStep(
        of plan: inout MigrationPlan, in session: MemberConnection.Lease, until deadline: NIODeadline,
        endingBy end: NIODeadline, _ progress: MigrationProgress
    ) async throws(DqliteError) -> MigrationPlan.Step? {
        let connection = session.connection
        // Inside the transaction, a migration's own `PRAGMA foreign_keys = ON` would undo this.
        try await connection.execute("PRAGMA foreign_keys = OFF")
        var isGroup = false
        do {
            return try await connection.withTransaction(options: self.options(until: deadline)) { transaction in
                var history = try await MigrationHistory(of: transaction, options: self.options(until: deadline))
                let steps: [MigrationPlan.Step] = try plan.steps(after: history)
                guard let step = steps.first else { return nil }
                try await history.createTable(in: transaction)
                // The dqlite encoding cannot send the requests of a group together.
                if connection.link.encoding == .protobuf { plan.allowGroups(after: history) }
                if let groups = plan.groups, let group = groups.first(in: steps) {
                    isGroup = true
                    progress.begin(group[0].name, "Applying a migration")
                    // Most of the time must remain for the migrations one by one.
                    let limit: NIODeadline =
                        self.now + min(MigrationGroups.maximumDuration, .nanoseconds((end - self.now).nanoseconds / 10))
                    try await groups.apply(group, after: history, in: transaction) { self.options(until: limit) }
                    progress.begin(group[0].name, "Replicating a migration")
                    return MigrationPlan.Step(kind: .apply, migrations: group)
                }
                if step.kind == .record { try await self.checkHas(step.migrations, in: transaction, until: end) }
                for migration in step.migrations {
                    progress.begin(migration.name, "Applying a migration")
                    if step.kind != .record {
                        try await self.checkCanReindex(migration, on: session.leader)
                        try await self.apply(migration, in: transaction, until: end)
                    }
                    for name in migration.schedule == .inOrder ? plan.changed(since: history) : [] {
                        try await transaction.execute("DELETE FROM dqlite_migration_unordered WHERE name = \(name)")
                    }
                    for query in history.record(migration) { try await transaction.execute(query) }
                    if step.kind != .record, steps.count == 1 {
                        let repeatables: [DqliteMigration] = plan.lastRepeatables(in: history)
                        try await self.restoreObjects(of: repeatables, in: transaction, until: end)
                    }
                    progress.begin(migration.name, "Replicating a migration")
                }
                return step
            }
        } catch {
            let error: DqliteError = error as? DqliteError ?? DqliteError(.cancelled, underlyingError: error)
            guard isGroup else { throw error }
            plan.groupFailed()
            guard error.outcome == .notCommitted else { throw error }
            self.note(error, session.leader)
            return MigrationPlan.Step(kind: .apply, migrations: [])
        }
    }

    /// Creates the indexes, triggers, and views of repeatable migrations again if other migrations have dropped them.
    ///
    /// Call this only in the last step, because a view or a trigger can make the renaming of a table fail. Running the
    /// whole migrations again would also repeat their changes of rows.
    private func restoreObjects(
        of migrations: [DqliteMigration], in transaction: DqliteTransaction, until deadline: NIODeadline
    ) async throws(DqliteError) {
        let objects = CreatedObjects(by: migrations.map(\.sql))
        if objects.isEmpty { return }
        let rows: DqliteRowSequence = try await transaction.query(
            "SELECT type, name FROM main.sqlite_schema", options: self.options(until: deadline))
        let schema: [(String, String)] = try await rows.decode((String, String).self).collect()
        let missing: [(script: Int, sql: String)] = objects.missing(in: schema.map { (type: $0.0, name: $0.1) })
        for (index, migration) in migrations.enumerated() {
            let sql: String = missing.filter { $0.script == index }.map(\.sql).joined(separator: "\n")
            if sql.isEmpty { continue }
            self.logger.notice(
                "Creating the dropped objects of a repeatable migration again",
                metadata: ["dqlite.database": "\(self.configuration.database)", "name": "\(migration.name)"])
            try await self.apply(DqliteMigration(migration.name, sql: sql), in: transaction, until: deadline)
        }
    }

    /// Throws if an imported database lacks a change of the schema that its assumed migrations make.
    private func checkHas(
        _ migrations: [DqliteMigration], in transaction: DqliteTransaction, until deadline: NIODeadline
    ) async throws(DqliteError) {
        let differences: [String] = try await AssumedMigrations.differences(
            of: migrations, in: transaction, logger: self.logger, options: { self.options(until: deadline) })
        guard !differences.isEmpty else { return }
        throw DqliteError(
            .invalidMigration,
            reason: "the database lacks changes of the migrations through \(migrations[migrations.count - 1].name): "
                + differences.joined(separator: "; ")
                + "; pass an earlier name to assumingApplied(through:), or make these changes in the database")
    }

    private func apply(
        _ migration: DqliteMigration, in transaction: DqliteTransaction, until deadline: NIODeadline
    ) async throws(DqliteError) {
        // The transaction would seem lost, so each retry would commit the first statements again.
        guard !SQLText.mayCommit(migration.sql), !SQLText.hasRollback(migration.sql) else {
            throw DqliteError(
                .invalidMigration,
                reason: "migration \(migration.name) ends its transaction; remove BEGIN, COMMIT, END, and ROLLBACK, "
                    + "because each migration already runs in a transaction")
        }
        do throws(DqliteError) {
            let keys = try await ForeignKeyCheck(in: transaction) { self.options(until: deadline) }
            var counters: DqliteQuery?
            if AutoincrementCounters.areAtRisk(in: migration.sql) {
                counters = try await AutoincrementCounters.save(in: transaction) { self.options(until: deadline) }
            }
            let queries: [DqliteQuery] = AutoincrementCounters.requests(of: migration.sql, restoring: counters)
            for query in queries { try await transaction.execute(query, options: self.options(until: deadline)) }
            for error in try await keys.run() {
                self.logger.warning(
                    "A migration leaves a foreign key that cannot be checked",
                    metadata: [
                        "dqlite.database": "\(self.configuration.database)", "name": "\(migration.name)",
                        "error": "\(error.message ?? "")",
                    ])
            }
        } catch {
            throw DqliteError(
                error.code, reason: "migration \(migration.name) failed",
                message: "migration \(migration.name) failed: \(error.message ?? "\(error.code)")",
                server: error.server, leaderHint: error.leaderHint, underlyingError: error, sql: error.sql)
        }
    }

    private func options(until deadline: NIODeadline) -> DqliteCallOptions {
        DqliteCallOptions(timeout: deadline.timeout(from: self.now))
    }
}
