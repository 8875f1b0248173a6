import Logging
import NIOCore

/// Other databases of the same cluster, such as one for each tenant.
extension DqliteClient {
    /// Returns a client for another database, after applying the migrations that the database lacks.
    ///
    /// ```swift
    /// let tenant = try await client.database(named: "tenant-\(id)", migrations: Migrations.all)
    /// ```
    /// The new client shares the connections of this one, and works as long as this one runs. You need neither run nor
    /// close it. If there is nothing to apply, the call takes up to four reads.
    ///
    /// Migrations that have begun continue if the task is canceled. Calls for the same database wait for them together.
    /// If a migration exceeds a time limit of the node, later calls fail for an hour without another attempt, unless a
    /// call of `migrate` succeeds first.
    ///
    /// The name cannot contain a slash or NUL, begin with `file:`, or end in `-wal`, `-shm`, or `-journal`. You also
    /// cannot create `.`, `..`, `:memory:`, or a name of the form `NAME?key=value`.
    ///
    /// - Parameters:
    ///   - name: The name of the database, which is also that of its file. The first committed write creates it.
    ///   - migrations: The migrations, for example `Migrations.all`.
    ///   - file: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    /// - Throws: ``DqliteError`` if the name is invalid, no leader is found within the timeout of a call, or a
    ///   migration fails.
    public func database(
        named name: String, migrations: DqliteMigrations = DqliteMigrations([]), file: String = #fileID,
        line: Int = #line
    ) async throws(DqliteError) -> DqliteClient {
        try await self.open(self.sharingConnections(with: name), migrations, file, line)
    }

    /// Returns a client like ``database(named:migrations:file:line:)``, but one that never creates the database.
    ///
    /// A database exists if ``databaseNames(options:file:line:)`` lists it. Otherwise, this call fails with
    /// ``DqliteError/isDatabaseMissing``, and so do the calls of the new client after a deletion.
    public func existingDatabase(
        named name: String, migrations: DqliteMigrations = DqliteMigrations([]), file: String = #fileID,
        line: Int = #line
    ) async throws(DqliteError) -> DqliteClient {
        try await self.open(self.sharingConnections(with: name, requiresDatabase: true), migrations, file, line)
    }

    private func open(
        _ client: DqliteClient, _ migrations: DqliteMigrations, _ file: String, _ line: Int
    ) async throws(DqliteError) -> DqliteClient {
        let name: String = client.configuration.database
        try Self.checkIsPlain(name, file, line)
        // Migrations may take minutes, so find out first whether there is a leader.
        _ = try await client.linearizable.value(
            "SELECT 1", as: Int.self, options: .defaults.unlogged, file: file, line: line)
        do throws(DqliteError) {
            if try await client.lacks(migrations) { try await self.sharedMigrations.apply(migrations, with: client) }
        } catch {
            throw error.with(database: name).at(file: file, line: line)
        }
        return client
    }

    /// Returns the names of the cluster's databases in order, except for empty and deleted ones. This requires the
    /// protobuf encoding.
    public func databaseNames(
        options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> [String] {
        try await self.askLeader(options, isIdempotent: true, file, line) { connection, options throws(DqliteError) in
            try await connection.databaseNames(options: options)
        }
    }

    /// Deletes a database on all nodes. This requires the protobuf encoding.
    ///
    /// Clients that use the database find it empty from then on. The first write creates it again, unless its
    /// client is from ``existingDatabase(named:migrations:file:line:)``.
    public func deleteDatabase(
        named name: String, options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) {
        try Self.checkIsPlain(name, file, line)
        try await self.askLeader(options, isIdempotent: false, file, line) { connection, options throws(DqliteError) in
            try await connection.deleteDatabase(name, options: options)
        }
        await self.noteChange()
    }

    /// Imports a SQLite file, such as a backup, into the running cluster. This requires the protobuf encoding.
    ///
    /// The leader checks the file, and replicates it as one transaction. Clients see either the old content of the
    /// database or the new one. The call is not repeated if the leader fails. If the task is canceled when the
    /// transaction is already being replicated, the call waits for its outcome. If the leader lacks functions,
    /// collations, or modules that the database needs, the client logs a warning with their names.
    ///
    /// - Parameters:
    ///   - name: The name of the database.
    ///   - path: The file, which no program may be writing. It does not change.
    ///   - replacing: Whether to replace the database if it has tables. Otherwise, the call fails in that case.
    ///   - timeout: The time limit for the leader, after it has received the file.
    ///   - file: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    public func importDatabase(
        named name: String, from path: String, replacing: Bool = false, timeout: Duration = .seconds(3600),
        file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) {
        try Self.checkIsPlain(name, file, line)
        do throws(DqliteError) {
            // Use another connection, so that the file delays no statements.
            try await self.cluster.withLeader { leader throws(DqliteError) in
                let rebuilt: [String] = try await leader.importDatabase(
                    name, from: path, replacing: replacing, timeout: timeout)
                guard !rebuilt.isEmpty else { return }
                self.logger.warning(
                    "An import has rebuilt indexes; check their tables unless another SQLite has written the file",
                    metadata: ["dqlite.database": "\(name)", "indexes": "\(rebuilt.joined(separator: ", "))"])
            }
        } catch {
            throw error.at(file: file, line: line)
        }
        await self.noteChange()
        // A client that may import need not have the right to see the status. The leader logs the same warning.
        let database = try? await self.cluster.status().databases.first { $0.name == name }
        guard let missing = database?.missingDefinitions, !missing.isEmpty else { return }
        self.logger.warning(
            "Imported a database without definitions that it needs; add them to the nodes, and run REINDEX",
            metadata: ["dqlite.database": "\(name)", "dqlite.definitions": "\(missing.joined(separator: ", "))"])
    }

    /// Returns a client for another database that shares the connections of this one.
    package func sharingConnections(with database: String, requiresDatabase: Bool = false) -> DqliteClient {
        var configuration = self.configuration
        configuration.database = database
        return DqliteClient(
            configuration: configuration, dialer: self.dialer, store: self.store, logger: self.logger, sharing: self,
            readConsistency: self.readConsistency, requiresDatabase: requiresDatabase)
    }

    /// Throws an error for a URI. The name of a tenant often comes from a user, and a URI could name any database.
    private static func checkIsPlain(_ name: String, _ file: String, _ line: Int) throws(DqliteError) {
        guard name.utf8.starts(with: "file:".utf8) else { return }
        throw DqliteError(
            .invalidConfiguration, reason: "the name of a database must not begin with \"file:\"", file: file,
            line: line)
    }

    /// Sends a request that is not a statement, and repeats it after a change of the leader if that is safe.
    private func askLeader<Value>(
        _ options: DqliteCallOptions, isIdempotent: Bool, _ file: String, _ line: Int,
        _ send: (DqliteConnection, DqliteCallOptions) async throws(DqliteError) -> Value
    ) async throws(DqliteError) -> Value {
        do throws(DqliteError) {
            var attempts = try self.begin(options, onlyReads: isIdempotent)
            var isSent = false
            return try await self.retry(&attempts, for: .read, in: self.mainDatabase) {
                (lease, attempts) async throws(DqliteError) -> Value? in
                isSent = true
                return try await send(lease.connection, .init(timeout: attempts.deadline.timeout(from: self.now)))
            } recover: { (error, _, attempts) async throws(DqliteError) -> Value? in
                // Only the node knows what has become of a request that was sent.
                let error = isSent && !isIdempotent && error.server == nil ? error.with(outcome: .unknown) : error
                isSent = false
                guard await attempts.pause(after: error, isIdempotent: isIdempotent) else { throw error }
                return nil
            }
        } catch {
            throw error.at(file: file, line: line)
        }
    }
}
