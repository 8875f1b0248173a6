public import Dqlite
@_exported public import DqliteClient
public import DqliteNode
public import Logging
import ServiceLifecycle
import Synchronization

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// An in-process cluster of real nodes for tests. The nodes listen on free loopback ports and use temporary data
/// directories. The test can kill, pause, disconnect, and wipe nodes.
///
/// ```swift
/// @Test func bookmarkSurvivesFailover() async throws {
///     try await DqliteTestCluster.with(migrations: Migrations.all) { cluster, database in
///         try await database.addBookmark(url: "https://swift.org")
///         try await cluster.kill(cluster.leader())
///         #expect(try await database.hasBookmark(url: "https://swift.org"))
///     }
/// }
/// ```
public final class DqliteTestCluster: Sendable {
    private struct State {
        var nodes:
            [UInt64: (node: DqliteNode, group: ServiceGroup, task: Task<Void, any Error>, address: DqliteAddress)] = [:]
        /// The tasks of killed nodes, which still have to close their files.
        var killed: [UInt64: Task<Void, any Error>] = [:]
        /// The last database of each node, which may have stopped.
        var databases: [UInt64: DqliteDatabase] = [:]
        /// The programs in the order of their deployment, or none if the nodes run by themselves.
        var programs: [TestProgram] = []
        /// The program of each node that has started. A new node gets the last one.
        var deployed: [UInt64: TestProgram] = [:]
    }

    private let state = Mutex(State())
    private let directory: String
    private let network = ClusterNetwork()
    private let configure: @Sendable (inout DqliteNodeConfiguration) -> Void
    private let logger: Logger

    private init(
        directory: String, program: TestProgram?,
        configure: @escaping @Sendable (inout DqliteNodeConfiguration) -> Void, logger: Logger
    ) {
        self.directory = directory
        self.configure = configure
        self.logger = logger
        self.state.withLock { $0.programs = program.map { [$0] } ?? [] }
    }

    /// Starts a cluster, runs the body, and stops the cluster.
    ///
    /// - Parameters:
    ///   - count: The number of nodes. Their IDs start at 1.
    ///   - configure: Changes the configuration of each node before the node starts.
    /// - Throws: The error of the body, or of a node that cannot start.
    public static func with<Value: Sendable>(
        nodes count: Int = 3, logger: Logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() },
        configure: @escaping @Sendable (inout DqliteNodeConfiguration) -> Void = { _ in },
        _ body: (DqliteTestCluster) async throws -> Value
    ) async throws -> Value {
        try await self.run(nodes: count, program: nil, logger: logger, configure: configure, body)
    }

    private static func run<Value: Sendable>(
        nodes count: Int, program: TestProgram?, logger: Logger,
        configure: @escaping @Sendable (inout DqliteNodeConfiguration) -> Void,
        _ body: (DqliteTestCluster) async throws -> Value
    ) async throws -> Value {
        guard count > 0 else { throw DqliteError(.invalidConfiguration, reason: "a cluster needs at least one node") }
        let directory = FileManager.default.temporaryDirectory.appendingPathComponent(
            "dqlite-cluster-\(UUID().uuidString)"
        ).path
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        let cluster = DqliteTestCluster(directory: directory, program: program, configure: configure, logger: logger)
        let result: Result<Value, any Error>
        do {
            for id in 1...UInt64(count) {
                try await cluster.start(id)
                if program != nil {
                    try await cluster.unlessWorkFails { try await cluster.database(id).waitUntilReady() }
                }
            }
            try await cluster.waitUntil { status in status.servers.count { $0.role == .voter } == count }
            result = .success(try await body(cluster))
        } catch {
            result = .failure(error)
        }
        for id in cluster.ids { await cluster.stop(id) }
        for task in cluster.state.withLock({ Array($0.killed.values) }) { _ = await task.result }
        try? FileManager.default.removeItem(atPath: directory)
        if let failure = cluster.failure { throw failure }
        return try result.get()
    }

    /// Starts a cluster with short election timeouts, applies migrations, and runs the body with a client.
    ///
    /// - Parameters:
    ///   - count: The number of nodes. Their IDs start at 1.
    ///   - migrations: The migrations, for example `Migrations.all`.
    /// - Throws: The error of the body, of a node that cannot start, or of a migration.
    public static func with<Value: Sendable>(
        nodes count: Int = 3, migrations: DqliteMigrations,
        logger: Logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() },
        _ body: (DqliteTestCluster, DqliteClient) async throws -> Value
    ) async throws -> Value {
        try await self.with(nodes: count, migrations: migrations, logger: logger, configure: { _ in }, body)
    }

    /// Does the same, and changes the configuration of each node before it starts, for example to add functions.
    public static func with<Value: Sendable>(
        nodes count: Int = 3, migrations: DqliteMigrations,
        logger: Logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() },
        configure: @escaping @Sendable (inout DqliteNodeConfiguration) -> Void,
        _ body: (DqliteTestCluster, DqliteClient) async throws -> Value
    ) async throws -> Value {
        try await self.with(nodes: count, logger: logger) { configuration in
            self.shortenElections(&configuration)
            configure(&configuration)
        } _: { cluster in
            let configuration = DqliteClientConfiguration(seeds: cluster.addresses, database: "test")
            return try await DqliteClient.withClient(configuration: configuration, logger: logger) { client in
                try await client.migrate(migrations)
                return try await body(cluster, client)
            }
        }
    }

    /// Starts a cluster with short election timeouts in which each node belongs to a `DqliteDatabase`, as in the copies
    /// of a server. The body gets them from ``database(_:)``. Their name is `test`.
    ///
    /// ```swift
    /// try await DqliteTestCluster.withDatabases(migrations: Migrations.all, running: sendMails) { cluster in
    ///     try await cluster.database(1).addMail(to: "reader@example.org")
    ///     try await cluster.kill(cluster.leader())
    /// }
    /// ```
    /// - Parameters:
    ///   - count: The number of nodes. Their IDs start at 1.
    ///   - migrations: The migrations, for example `Migrations.all`.
    ///   - logger: The logger of the databases.
    ///   - configure: Changes the configuration of each database before it starts.
    ///   - work: Runs as a service beside each database, again after each restart. ``stop(_:)`` shuts it down
    ///     gracefully before the database, and ``kill(_:)`` cancels it. If it throws, its node stops.
    ///   - body: The test.
    /// - Throws: The first error of `work`, or that of the body, of a node that cannot start, or of a migration.
    public static func withDatabases<Value: Sendable>(
        nodes count: Int = 3, migrations: DqliteMigrations = DqliteMigrations([]),
        logger: Logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() },
        configure: @escaping @Sendable (inout DqliteConfiguration) -> Void = { _ in },
        running work: @escaping @Sendable (DqliteDatabase) async throws -> Void = { _ in },
        _ body: (DqliteTestCluster) async throws -> Value
    ) async throws -> Value {
        let program = TestProgram(migrations: migrations, configure: configure, work: work)
        return try await self.run(
            nodes: count, program: program, logger: logger, configure: self.shortenElections, body)
    }

    private static func shortenElections(_ configuration: inout DqliteNodeConfiguration) {
        configuration.consensus.heartbeatInterval = .milliseconds(50)
        configuration.consensus.electionTimeout = .milliseconds(400)
    }

    /// Returns the database of a node. A node has a new one after each restart.
    ///
    /// - Throws: An error if the node is not running, or if the cluster was started without databases.
    public func database(_ id: UInt64) throws -> DqliteDatabase {
        if let database = self.state.withLock({ $0.nodes[id] == nil ? nil : $0.databases[id] }) { return database }
        try self.checkHasDatabases()
        throw DqliteError(.invalidConfiguration, reason: "node \(id) is not running")
    }

    private func checkHasDatabases() throws {
        guard self.state.withLock({ $0.programs.isEmpty }) else { return }
        throw DqliteError(
            .invalidConfiguration, reason: "the nodes have no databases; start the cluster with withDatabases")
    }

    /// The first error of the work of any release.
    private var failure: (any Error)? { self.state.withLock { $0.programs.lazy.compactMap(\.failure).first } }

    /// Deploys another release of the program to a cluster with databases. One node after another stops gracefully,
    /// starts with the release, and gets ready, while the others go on. Later restarts keep the release.
    ///
    /// ```swift
    /// try await cluster.deploy(migrations: Migrations.all, configure: addFunctions, running: sendMails)
    /// ```
    /// - Parameters:
    ///   - ids: The nodes in the order of the deployment. The default is all running nodes.
    ///   - migrations: All migrations of the release.
    ///   - configure: Changes the configuration of each database, instead of the closure of the earlier release.
    ///   - work: Runs beside each database, instead of the earlier work.
    /// - Throws: The first error of any release's work, or that of a node that cannot start, or of a migration.
    public func deploy(
        to ids: [UInt64]? = nil, migrations: DqliteMigrations = DqliteMigrations([]),
        configure: @escaping @Sendable (inout DqliteConfiguration) -> Void = { _ in },
        running work: @escaping @Sendable (DqliteDatabase) async throws -> Void = { _ in }
    ) async throws {
        try self.checkHasDatabases()
        let program = TestProgram(migrations: migrations, configure: configure, work: work)
        self.state.withLock { $0.programs.append(program) }
        for id in ids ?? self.ids {
            await self.stop(id)
            self.state.withLock { $0.deployed[id] = program }
            do {
                try await self.start(id)
                try await self.unlessWorkFails { try await self.database(id).waitUntilReady() }
            } catch {
                throw self.failure ?? error
            }
            if let failure = self.failure { throw failure }
        }
    }

    /// Throws an error if a declaration in `queries.conf` disagrees with the definitions of a running node.
    ///
    /// - Parameter migrations: The generated `Migrations.all`, which contains the declarations.
    public func verifyDeclarations(of migrations: DqliteMigrations) throws {
        for id in self.ids {
            guard let problems = self.node(id)?.disagreements(with: migrations.declarations), !problems.isEmpty else {
                continue
            }
            throw DqliteError(.invalidConfiguration, reason: problems.joined(separator: "; "))
        }
    }

    /// The IDs of the running nodes.
    public var ids: [UInt64] { self.state.withLock { $0.nodes.keys.sorted() } }

    /// The addresses of the running nodes.
    public var addresses: [DqliteAddress] {
        self.state.withLock { state in state.nodes.sorted { $0.key < $1.key }.map(\.value.address) }
    }

    /// Returns a node, or `nil` if it is not running.
    public func node(_ id: UInt64) -> DqliteNode? { self.state.withLock { $0.nodes[id]?.node } }

    /// Starts a node. The first node creates the cluster, and new nodes join it. A stopped node restarts with its
    /// previous address and data.
    public func start(
        _ id: UInt64, role: DqliteRole = .voter,
        change: (inout DqliteNodeConfiguration) -> Void = { _ in }
    ) async throws {
        if let killed = self.state.withLock({ $0.killed.removeValue(forKey: id) }) { _ = await killed.result }
        self.network.revive(id)
        self.network.resume(id)
        let address = self.network.address(of: id) ?? .hostname(Self.unusedHost(), port: 0)
        var configuration = DqliteNodeConfiguration(address: address, dataDirectory: "\(self.directory)/\(id)")
        configuration.id = id
        // The log preallocates its files, and many tests can run at the same time.
        configuration.storage.logSegmentSize = 1 << 20
        let others = self.addresses
        configuration.start = others.isEmpty ? .automatic : .join(others, role: role)
        configuration.dial = { [network] in network.dial(from: id, to: $0, on: $1) }
        configuration.acceptedChannelInitializer = { [network] in try network.accept($0, by: id) }
        self.configure(&configuration)
        let program = self.state.withLock { state in
            state.deployed[id] = state.deployed[id] ?? state.programs.last
            return state.deployed[id]
        }
        let copy = program?.makeCopy(on: configuration, change: change, logger: self.logger)
        if copy == nil { change(&configuration) }
        let node = copy?.database.node ?? DqliteNode(configuration: configuration, logger: self.logger)
        let group = copy?.group ?? ServiceGroup(services: [node], logger: self.logger)
        let task = Task { try await group.run() }
        let bound: DqliteAddress
        do {
            bound = try await self.unlessWorkFails { try await node.waitUntilReady() }
        } catch {
            task.cancel()
            _ = await task.result
            throw error
        }
        self.network.setAddress(id, bound)
        self.state.withLock {
            $0.nodes[id] = (node, group, task, bound)
            $0.databases[id] = copy?.database
        }
    }

    /// Returns a host on which only one node listens. Otherwise, another program could take the node's port while the
    /// node restarts.
    private static func unusedHost() -> String {
        // On Linux, all addresses that begin with 127 belong to the loopback interface.
        #if os(Linux)
            let bytes = (0..<3).map { _ in "\(UInt8.random(in: 1...254))" }
            return "127." + bytes.joined(separator: ".")
        #else
            return "127.0.0.1"
        #endif
    }

    /// Stops a node gracefully, and waits until it has stopped. A leader transfers its leadership first.
    ///
    /// If you stop all nodes within 15 seconds, any majority can return. Otherwise, a majority may wait for the absent
    /// node, as `docs/recovery.md` describes.
    public func stop(_ id: UInt64) async {
        guard let (_, group, task, _) = self.state.withLock({ $0.nodes.removeValue(forKey: id) }) else { return }
        self.network.resume(id)
        await group.triggerGracefulShutdown()
        _ = await task.result
    }

    /// Kills a node. All its connections close immediately, so it can neither respond nor transfer its leadership.
    /// ``start(_:role:change:)`` restarts it with its data.
    public func kill(_ id: UInt64) {
        self.network.kill(id)
        self.state.withLock { state in
            guard let node = state.nodes.removeValue(forKey: id) else { return }
            node.task.cancel()
            state.killed[id] = node.task
        }
    }

    /// Kills a node, deletes its data, and starts it again. The node gets its data back from the others.
    public func wipe(_ id: UInt64) async throws {
        self.kill(id)
        if let killed = self.state.withLock({ $0.killed[id] }) { _ = await killed.result }
        try FileManager.default.removeItem(atPath: "\(self.directory)/\(id)")
        try await self.start(id)
    }

    /// Pauses a node. Its connections stay open, but it neither receives nor sends anything until ``resume(_:)``.
    public func pause(_ id: UInt64) { self.network.pause(id) }

    /// Resumes a node after ``pause(_:)``.
    public func resume(_ id: UInt64) { self.network.resume(id) }

    /// Disconnects a node from all other nodes. Clients can still connect to it.
    public func disconnect(_ id: UInt64) { self.network.disconnect(id) }

    /// Reconnects a node after ``disconnect(_:)``.
    public func reconnect(_ id: UInt64) { self.network.reconnect(id) }

    /// Waits for a leader that serves clients, and returns its ID.
    ///
    /// - Parameter excluded: A node to ignore.
    public func leader(except excluded: UInt64? = nil) async throws -> UInt64 {
        while true {
            let nodes = self.state.withLock { $0.nodes.mapValues(\.node) }
            for (id, node) in nodes where id != excluded && node.status?.isServing ?? false { return id }
            try await self.pause()
        }
    }

    /// Waits until a condition holds for all running nodes.
    public func waitUntil(_ condition: (DqliteNode.Status) -> Bool) async throws {
        while true {
            let statuses = self.state.withLock { $0.nodes.values.map(\.node) }.map(\.status)
            if statuses.allSatisfy({ $0.map(condition) ?? false }) { return }
            try await self.pause()
        }
    }

    /// Waits until all running nodes have applied the same entries, including all writes that they have acknowledged.
    public func waitUntilEqual() async throws {
        while true {
            let nodes = self.state.withLock { $0.nodes.values.map(\.node) }
            // The leader responds to a write before its applied index rises.
            let newest = nodes.map(\.newestIndex.value).max() ?? 0
            let applied = nodes.map { $0.status?.appliedIndex }
            if Set(applied).count == 1, applied[0] ?? newest >= newest { return }
            try await self.pause()
        }
    }

    /// Runs a wait that needs the other nodes, and ends it if the work fails on one of them.
    private func unlessWorkFails<Value: Sendable>(
        _ wait: @escaping @Sendable () async throws -> Value
    ) async throws -> Value {
        if self.state.withLock({ $0.programs.isEmpty }) { return try await wait() }
        return try await withThrowingTaskGroup(of: Value.self) { group in
            group.addTask { try await wait() }
            group.addTask { while true { try await self.pause() } }
            defer { group.cancelAll() }
            return try await group.next()!
        }
    }

    /// Waits a moment. Throws the error of failed work, because its node has stopped and would be awaited forever.
    private func pause() async throws {
        if let failure = self.failure { throw failure }
        try await Task.sleep(for: .milliseconds(5))
    }
}
