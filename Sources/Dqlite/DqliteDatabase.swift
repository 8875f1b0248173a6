@_exported public import DqliteClient
import DqliteLogging
@_exported public import DqliteNode
public import Logging
public import ServiceLifecycle
import Synchronization

/// A replicated SQLite database inside a server process.
///
/// It is a service that runs a node, applies migrations, and sends statements to the current leader:
/// ```swift
/// DqliteDatabase.prepareProcess()
/// let database = DqliteDatabase("bookmarks", configuration: .environment(), migrations: Migrations.all)
/// try await database.run { try await server.run() }
/// ```
/// You can also add it to a `ServiceGroup`, before the services that use it.
///
/// With the default configuration, the node runs alone and keeps its data in the directory `data`. Several databases
/// can share a node; see ``database(named:migrations:file:line:)``. When the service shuts down, a leader first
/// transfers its leadership to another node.
///
/// The rules for retries and outcomes are those of ``DqliteClient``.
public final class DqliteDatabase: Service {
    /// The client that sends the statements. It has some functions that the database itself lacks, such as
    /// ``DqliteClient/withConnection(options:file:line:_:)``.
    public let client: DqliteClient
    /// The name of the database. For example, it tells a job which tenant it belongs to.
    public let name: String
    let configuration: DqliteConfiguration
    package let node: DqliteNode
    /// Whether this service runs the node. If not, the service of another database runs it.
    private let runsNode: Bool
    private let migrations: DqliteMigrations
    private let readiness: Readiness<Void>
    private let wasRun = Atomic(false)
    let logger: Logger

    /// Creates a database with a node of its own. The initializer has no side effects; ``run()`` starts the node.
    ///
    /// - Parameters:
    ///   - name: The name of the database.
    ///   - configuration: Where the node keeps data, and which other nodes have a copy.
    ///   - migrations: The migrations that ``run()`` applies, for example `Migrations.all`.
    ///   - logger: The logger of the node and the client.
    public init(
        _ name: String, configuration: DqliteConfiguration = DqliteConfiguration(),
        migrations: DqliteMigrations = DqliteMigrations([]), logger: Logger = Logger(label: "dqlite")
    ) {
        var logger = logger.escaping
        if let level = configuration.settings?.logLevel { logger.logLevel = level }
        let node = DqliteNode(configuration: configuration.node, logger: logger)
        let members = [configuration.node.advertisedAddress ?? configuration.node.address] + configuration.node.seeds
        var client = configuration.client
        client.seeds = members
        client.database = name
        client.callTimeout = configuration.callTimeout
        client.connection.dial = client.connection.dial ?? configuration.node.dial
        client.connection.tls = client.connection.tls ?? configuration.node.outgoingTLS
        // Only requests of this encoding reach a node without a socket.
        if !configuration.node.opensPort { client.connection.encoding = .protobuf }
        let newest = node.newestIndex
        self.client = DqliteClient(
            configuration: client, logger: logger, definitions: NodeDefinitions(node: node),
            replica: NodeReplica(node: node)
        ) {
            newest.value
        } localNode: { [weak node] address, limits, eventLoop in
            guard let caller = node?.makeCaller(on: eventLoop), caller.address == address.description else {
                return nil
            }
            return LocalTransport(caller: caller, limits: limits)
        }
        self.readiness = Readiness()
        self.name = name
        self.configuration = configuration
        self.node = node
        self.runsNode = true
        self.migrations = migrations
        self.logger = logger
    }

    /// Creates another database on the node of `other`, whose connections it shares.
    ///
    /// Both databases are services and must run. List `other` first, so that its node stops last. To open a database
    /// on demand, use ``database(named:migrations:file:line:)`` instead.
    public init(_ name: String, on other: DqliteDatabase, migrations: DqliteMigrations = DqliteMigrations([])) {
        self.client = other.client.sharingConnections(with: name)
        self.readiness = Readiness()
        self.name = name
        self.configuration = other.configuration
        self.node = other.node
        self.runsNode = false
        self.migrations = migrations
        self.logger = other.logger
    }

    /// Creates another database on the node of `other`, with a client that has opened it.
    private init(_ name: String, on other: DqliteDatabase, opened client: DqliteClient) {
        self.client = client
        self.readiness = Readiness()
        self.name = name
        self.configuration = other.configuration
        self.node = other.node
        self.runsNode = false
        self.migrations = DqliteMigrations([])
        self.logger = other.logger
        self.readiness.succeed(())
    }

    /// Creates a view of a database, which cannot run.
    private init(_ other: DqliteDatabase, client: DqliteClient) {
        self.client = client
        self.readiness = other.readiness
        self.name = other.name
        self.configuration = other.configuration
        self.node = other.node
        self.runsNode = false
        self.migrations = other.migrations
        self.logger = other.logger
        self.wasRun.store(true, ordering: .relaxed)
    }

    /// Returns the same database with another consistency for its queries, unless their options set one.
    ///
    /// ```swift
    /// let bookmarks = try await database.reading(.local(after: token)).recentBookmarks(since: date)
    /// ```
    /// You can create one for each request, and need neither run nor close it. It also applies to `read`. Writes and
    /// other transactions still run on the leader.
    public func reading(_ consistency: DqliteCallOptions.ReadConsistency) -> DqliteDatabase {
        DqliteDatabase(self, client: self.client.reading(consistency))
    }

    /// A token for everything that this instance has written and read so far. A local read with it sees all of that on
    /// any instance.
    public var readToken: DqliteReadToken { self.client.readToken }

    /// Applies migrations that the database lacks, after those of the initializer. See
    /// ``DqliteClient/migrate(_:timeout:file:line:)``.
    public func migrate(
        _ migrations: DqliteMigrations, timeout: Duration = .seconds(600), file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) {
        if self.isMigrating { try await self.awaitMigrations(DqliteCallOptions(timeout: timeout), file, line) }
        try await self.client.migrate(migrations, timeout: timeout, file: file, line: line)
    }

    // MARK: Other databases

    /// Returns another database of the cluster, after applying the migrations that it lacks.
    ///
    /// ```swift
    /// let tenant = try await database.database(named: "tenant-\(id)", migrations: Migrations.all)
    /// ```
    /// It shares the node and the connections of this database, and works as long as this one runs. You need neither
    /// run nor close it. See ``DqliteClient/database(named:migrations:file:line:)``.
    public func database(
        named name: String, migrations: DqliteMigrations = DqliteMigrations([]), file: String = #fileID,
        line: Int = #line
    ) async throws(DqliteError) -> DqliteDatabase {
        let client = try await self.client.database(named: name, migrations: migrations, file: file, line: line)
        return DqliteDatabase(name, on: self, opened: client)
    }

    /// Returns a database like ``database(named:migrations:file:line:)``, but never creates it, even after a later
    /// deletion. See ``DqliteClient/existingDatabase(named:migrations:file:line:)``.
    public func existingDatabase(
        named name: String, migrations: DqliteMigrations = DqliteMigrations([]), file: String = #fileID,
        line: Int = #line
    ) async throws(DqliteError) -> DqliteDatabase {
        let client = try await self.client.existingDatabase(named: name, migrations: migrations, file: file, line: line)
        return DqliteDatabase(name, on: self, opened: client)
    }

    /// Returns the names of the cluster's databases in order, except for empty and deleted ones.
    public func databaseNames(file: String = #fileID, line: Int = #line) async throws(DqliteError) -> [String] {
        try await self.client.databaseNames(file: file, line: line)
    }

    /// Deletes a database on all nodes. Those who use it find it empty from then on.
    public func deleteDatabase(named name: String, file: String = #fileID, line: Int = #line) async throws(DqliteError)
    {
        try await self.client.deleteDatabase(named: name, file: file, line: line)
    }

    /// Imports a SQLite file, such as a backup, on all nodes in one transaction. It applies no migrations. See
    /// ``DqliteClient/importDatabase(named:from:replacing:timeout:file:line:)``.
    public func importDatabase(
        named name: String, from path: String, replacing: Bool = false, timeout: Duration = .seconds(3600),
        file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) {
        try await self.client.importDatabase(
            named: name, from: path, replacing: replacing, timeout: timeout, file: file, line: line)
    }

    // MARK: State

    /// The status of the node, or `nil` if it is not running.
    public var status: DqliteNode.Status? { self.node.status }

    /// Shows and changes the members of the cluster, as `dqlite status` and `dqlite member` do.
    public var cluster: DqliteCluster { self.client.cluster }

    /// Returns a stream of the current leadership and every later change. See ``DqliteNode/leadershipChanges()``.
    ///
    /// - Throws: ``DqliteNodeError/Code/stopped`` if the node is not running; see ``waitUntilReady()``.
    public func leadershipChanges() throws(DqliteNodeError) -> AsyncStream<DqliteNode.Leadership> {
        try self.node.leadershipChanges()
    }

    /// Returns a stream of the node's current state and every later one. See ``DqliteNode/stateChanges()``.
    public func stateChanges() -> AsyncStream<DqliteNode.State> { self.node.stateChanges() }

    /// Whether the database can currently serve requests. This runs a query, so it is suitable for a health check.
    public var isReady: Bool {
        get async {
            guard self.readiness.isReady else { return false }
            let options = DqliteCallOptions(timeout: .seconds(1)).unlogged
            return (try? await self.client.onLeader.value("SELECT 1", as: Int.self, options: options)) != nil
        }
    }

    /// Waits until the migrations are applied and the database can serve requests.
    ///
    /// With several nodes, the first start completes when all of them are running. Later, a majority is enough.
    ///
    /// Also returns when a graceful shutdown begins, so that a server can end while it waits for the database.
    ///
    /// - Throws: The error of ``run()`` if the database cannot start, or `CancellationError`.
    public func waitUntilReady() async throws {
        do {
            try await cancelWhenGracefulShutdown { try await self.readiness.wait() }
        } catch is CancellationError where !Task.isCancelled {
            self.logger.debug("The shutdown began before the database was ready")
        }
    }

    /// Saves a copy of the database in a file, while clients use the database.
    ///
    /// The copy is an ordinary SQLite database with all changes that were committed before the call. The file appears
    /// only when it is complete and durable and has passed SQLite's integrity check, and then replaces an older one.
    /// The copy comes from this node, even if it is not the leader.
    ///
    /// The memory that this needs does not depend on the size of the database. Until the call returns, the node also
    /// needs disk space for another copy in its data directory.
    ///
    /// - Throws: ``DqliteNodeError``, or `CancellationError` if the task is canceled.
    public func backup(to path: String) async throws { try await self.node.backup(database: self.name, to: path) }

    // MARK: Running

    /// Runs the node and the client, and applies the migrations. Returns after a graceful shutdown or if the task is
    /// canceled.
    ///
    /// - Throws: ``DqliteNodeError`` or ``DqliteError`` if the configuration is invalid, the node fails, or a migration
    ///   fails.
    public func run() async throws {
        guard !self.wasRun.exchange(true, ordering: .relaxed) else {
            throw DqliteNodeError(.stopped, "the database has already run; create another one")
        }
        // The client runs only after the node is ready, which may never happen.
        defer { self.client.shutDown() }
        if self.isMigrating { self.node.setAwaitsMigrations(true, of: ObjectIdentifier(self)) }
        defer { self.node.setAwaitsMigrations(false, of: ObjectIdentifier(self)) }
        do {
            if let problem = self.configuration.problem { throw DqliteNodeError(.invalidConfiguration, problem) }
            if self.runsNode { self.configuration.settings?.logWarnings(to: self.logger) }
            try await withThrowingTaskGroup(of: Bool.self) { group in
                group.addTask {
                    try await self.runNode()
                    return true
                }
                group.addTask {
                    try await self.runClient()
                    return false
                }
                while let hasNodeStopped = try await group.next(), !hasNodeStopped {}
                group.cancelAll()
            }
            self.readiness.fail(DqliteError(.clientIsShutDown, reason: "the database has stopped"))
        } catch {
            self.logger.critical("The database has failed", metadata: ["error": "\(error)"])
            // The SQL of a migration and the messages of SQLite can contain values.
            self.logger.debug("The details of the failure", metadata: ["error": "\(String(reflecting: error))"])
            self.readiness.fail(error)
            throw error
        }
    }

    private func runNode() async throws {
        if self.runsNode { return try await self.node.run() }
        try? await gracefulShutdown()
    }

    private func runClient() async throws {
        // If the node fails, `run()` reports its error.
        guard let address = try? await self.node.waitUntilReady() else { return }
        let own = self.node.runningAddress ?? address
        for problem in self.node.disagreements(with: self.migrations.declarations) {
            self.logger.warning("A declaration disagrees with the program", metadata: ["error": "\(problem)"])
        }
        // A node that is being repaired does not know the leader yet.
        if self.runsNode { self.client.setMembers(own: own, others: self.node.formerAddresses) }
        async let running: Void = self.runClientUntilShutdown()
        do {
            try await self.prepare()
            self.node.setAwaitsMigrations(false, of: ObjectIdentifier(self))
            self.readiness.succeed(())
        } catch let error as DqliteError where error.code == .clientIsShutDown {
            // A shutdown can begin before there is a leader.
        } catch is CancellationError {
            throw DqliteError(.cancelled)
        }
        await running
    }

    /// Runs the client until the task is canceled, or until the closures of ``whileLeading(_:)`` no longer need it
    /// after a graceful shutdown.
    private func runClientUntilShutdown() async {
        await withDiscardingTaskGroup { group in
            group.addTask { await self.client.runUntilCanceled() }
            try? await gracefulShutdown()
            if self.runsNode { await self.node.leaderWork.stop() }
            group.cancelAll()
        }
    }

    /// Waits for a leader that serves this database, and applies the migrations.
    private func prepare() async throws {
        var hasReportedDamage = false
        try await Backoff.usual.retry {
            do throws(DqliteError) {
                if self.migrations.migrations.isEmpty {
                    _ = try await self.client.onLeader.value("SELECT 1", as: Int.self, options: .defaults.unlogged)
                } else {
                    try await self.client.migrate(self.migrations, within: nil)
                }
                return true
            } catch {
                // The other databases of a cluster need this node, and so does the repair of this one.
                if error.isDamage, self.status?.servers.count != 1 {
                    if self.migrations.migrations.isEmpty { return true }
                    guard !exchange(&hasReportedDamage, with: true) else { return false }
                    self.logger.error(
                        "The migrations wait for a good copy of the database", metadata: ["error": "\(error)"])
                } else if !self.client.awaitsDefinition(error) {
                    // Without a majority, the call times out. The other nodes may start much later.
                    guard error.mayPass else { throw error }
                    self.logger.notice("Waiting for a leader of the cluster", metadata: ["error": "\(error)"])
                }
                return false
            }
        }
    }
}

extension DqliteDatabase: DqliteQueryable {
    /// Whether a call would run before the migrations.
    var isMigrating: Bool { !self.migrations.migrations.isEmpty && !self.readiness.isReady }

    /// Waits until the migrations are applied or the database has stopped, which the next call then reports. Returns
    /// `false` if the task is canceled first.
    func awaitEndOfStart() async -> Bool { (try? await self.readiness.wait()) != nil || !Task.isCancelled }

    /// Waits until the migrations are applied, but no longer than the timeout of a call.
    func awaitMigrations(_ options: DqliteCallOptions, _ file: String, _ line: Int) async throws(DqliteError) {
        let hasEnded = await withTaskGroup(of: Bool.self) { group in
            group.addTask { await self.awaitEndOfStart() }
            group.addTask {
                let timeout = options.timeout ?? self.configuration.callTimeout
                // A longer time could overflow.
                try? await Task.sleep(for: max(.zero, min(timeout, .seconds(100 * 366 * 86_400))))
                return false
            }
            defer { group.cancelAll() }
            return await group.next() ?? false
        }
        guard !hasEnded else { return }
        throw DqliteError(
            Task.isCancelled ? .cancelled : .noLeader,
            reason:
                "the migrations are not applied yet; they need run(), a leader, and a copy that has joined its cluster",
            file: file, line: line)
    }

    public func query(
        _ query: DqliteQuery, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteRowSequence {
        if self.isMigrating { try await self.awaitMigrations(options, file, line) }
        return try await self.client.query(query, options: options, file: file, line: line)
    }

    public func execute(
        _ query: DqliteQuery, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteExecuteResult {
        if self.isMigrating { try await self.awaitMigrations(options, file, line) }
        return try await self.client.execute(query, options: options, file: file, line: line)
    }

    public func execute(
        _ batch: DqliteBatch, options: DqliteCallOptions, file: String, line: Int
    ) async throws(DqliteError) -> DqliteBatchResults {
        if self.isMigrating { try await self.awaitMigrations(options, file, line) }
        return try await self.client.execute(batch, options: options, file: file, line: line)
    }

    public func withTransaction<Value>(
        _ mode: DqliteTransaction.Mode, repeatable: Bool, options: DqliteCallOptions, file: String,
        line: Int, _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        if self.isMigrating { try await self.awaitMigrations(options, file, line) }
        return try await self.client.withTransaction(
            mode, repeatable: repeatable, options: options, file: file, line: line, body)
    }

    public func withOptimisticTransaction<Value>(
        repeatable: Bool, options: DqliteCallOptions, file: String, line: Int,
        _ body: (DqliteSnapshot, inout DqliteBatch) async throws -> Value
    ) async throws -> (value: Value, results: DqliteBatchResults) {
        if self.isMigrating { try await self.awaitMigrations(options, file, line) }
        return try await self.client.withOptimisticTransaction(
            repeatable: repeatable, options: options, file: file, line: line, body)
    }
}
