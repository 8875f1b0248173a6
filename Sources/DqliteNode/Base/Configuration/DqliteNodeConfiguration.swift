@_exported public import DqliteMembership
package import DqliteRaft
public import NIOCore

#if PlantedDefects
    package import DqliteEngine
#else
    import DqliteEngine
#endif

/// The configuration of a ``DqliteNode``.
public struct DqliteNodeConfiguration: Sendable {
    /// The Raft ID of the node, which must not be zero. A data directory always belongs to the same ID.
    ///
    /// The default, `nil`, is the ID to which the data directory belongs. For a new directory, it is 1, unless
    /// ``start`` is ``Start/members(_:)`` or ``Start/join(_:role:)``. In these cases, it is the ID of the member that
    /// the cluster already has at the node's address. If there is no such member, it is a number that depends only on
    /// the address, or a random number if the port is 0.
    public var id: UInt64?
    /// How the node becomes a member of a cluster. A node that already belongs to one stays in it. If it runs alone, it
    /// stops when these addresses lead to an unrelated cluster.
    public var start = Start.automatic
    /// The address on which the node listens. Port 0 selects a free port. If other machines can reach the address, also
    /// set ``tls``.
    public var address: DqliteAddress { didSet { self.lacksAddress = false } }
    /// The descriptor of a TCP socket that is already bound, such as one from systemd. The default, `nil`, makes the
    /// node bind its own.
    ///
    /// ``address`` must have the port of the socket or port 0, and still provides the host by which others know the
    /// node. The node uses a duplicate of the descriptor, so keep yours open while the node runs, and close it
    /// afterwards.
    public var listeningSocket: CInt?
    /// The address at which clients and other nodes reach this node. The default, `nil`, is the host of ``address``
    /// with the port that was bound.
    public var advertisedAddress: DqliteAddress?
    /// The directory of all files of the node. The node creates the directory, but not its parents.
    public var dataDirectory: String
    /// Whether ``dataDirectory`` or its machine was restored from an old copy. If so, the node does not vote until a
    /// leader has brought it up to date. Set this for one start, and only on a minority of the voters.
    public var isRestored = false
    /// The certificates with which the node encrypts all connections, and verifies clients and other nodes. The node
    /// notices changes of the files within a second. See `docs/security.md`.
    public var tls: DqliteTLSConfiguration?
    /// Which connections use ``tls``.
    public var tlsMode = TLSMode.require
    /// The path of a list that says what each client may do. Without it, every client of the authority may do
    /// everything. The node notices changes of the file within two seconds. It needs ``tls``.
    public var permissionsFile: String?
    /// Allows the node to accept connections without TLS on an address that other machines can reach. Everyone who can
    /// reach the port has full access, so the node logs a warning.
    public var allowsInsecureAddress = false
    /// The secret with which the nodes of a cluster authenticate each other. It consists of at least 16 random bytes
    /// and must be the same on all nodes. It is never sent, and neither authenticates clients nor encrypts data.
    ///
    /// Nodes need none if they have certificates from `dqlite certificates`, or listen on a loopback address without
    /// TLS.
    public var secret: [UInt8]? {
        get { self.clusterSecret?.bytes }
        set { self.clusterSecret = newValue.map { ClusterSecret($0) } }
    }
    /// The secret that ``secret`` replaces. Set it until all nodes have the new one.
    public var previousSecret: [UInt8]? {
        get { self.previousClusterSecret?.bytes }
        set { self.previousClusterSecret = newValue.map { ClusterSecret($0) } }
    }
    /// The schedule for backups of all databases. By default, the node makes none.
    public var backups = Backups()
    /// The backup of all changes, which can be restored to a time. By default, there is none.
    public var continuousBackup = ContinuousBackup()
    /// The number of the node's failure domain, such as a data center. The standby that replaces a voter comes from
    /// the domain with the fewest voters. Clients can request the number with Describe.
    public var failureDomain: UInt64 = 0
    /// Among equally suitable standbys, the one with the lowest weight replaces a voter. Clients can change the weight
    /// until the node restarts.
    public var weight: UInt64 = 0
    /// The address on which the node serves `/livez`, `/readyz`, and `/metrics` over plain HTTP, or `nil` for none.
    public var httpAddress: DqliteAddress?
    /// SQL functions in addition to SQLite's own. See `docs/functions.md`.
    public var functions: [DqliteFunction] = []
    /// Collations in addition to SQLite's own.
    public var collations: [DqliteCollation] = []
    /// The extensions of SQLite that the node loads.
    public var extensions: [DqliteExtension] = []
    /// Limits for clients.
    public var limits = Limits()
    /// Timeouts for clients.
    public var timeouts = Timeouts()
    /// Limits for the databases and the log.
    public var storage = Storage()
    /// Settings for heartbeats, elections, and leases.
    public var consensus = Consensus()
    /// Connects to another node. The default, `nil`, uses TCP. To use a tunnel, set this and
    /// ``acceptedChannelInitializer``. With ``tls``, the node encrypts the connection that this returns.
    ///
    /// The closure receives an address from the cluster's configuration, and the event loop that the connection must
    /// use.
    public var dial: Dial?
    /// Called for every accepted connection, to add handlers in front of the node's own.
    ///
    /// If this is set, connections from other nodes stay on event loops of clients, which then leave all SQL to other
    /// threads. Otherwise, they use an event loop of their own.
    public var acceptedChannelInitializer: (@Sendable (any Channel) throws -> Void)?
    /// The event loops for connections of clients. The default, `nil`, is NIO's global group, with one event loop for
    /// each processor.
    ///
    /// If nothing else runs on the machine, fewer event loops are faster, because concurrent requests on one loop share
    /// system calls. The databases and the log use their own threads. The `dqlite` program uses half as many event
    /// loops as processors.
    public var eventLoopGroup: (any EventLoopGroup)?

    /// Creates a configuration with default values for all other properties.
    public init(address: DqliteAddress, dataDirectory: String) {
        self.address = address
        self.dataDirectory = dataDirectory
    }

    /// See ``dial``.
    public typealias Dial = @Sendable (_ address: String, _ eventLoop: any EventLoop) -> EventLoopFuture<any Channel>

    /// How the node finds members by their names.
    var discovery = DiscoverySettings()
    /// The newest version that the node supports. Tests raise it to imitate a later program.
    package var newestVersion = ClusterVersion.newest
    /// A limit for the log below the range of the setting, with which simulated nodes soon need snapshots.
    package var smallLogSize: Int?
    /// A low limit for the idle databases that stay open, which simulated nodes reach.
    package var fewOpenDatabases: Int?
    #if PlantedDefects
        package var engineDefects: EngineDefects = PlantedDefect.current?.ofEngine ?? []
    #endif
    var clusterSecret: ClusterSecret?
    var previousClusterSecret: ClusterSecret?
    /// The flags and variables from which this configuration was read, by the name of their setting.
    var spellings: [String: Spelling] = [:]
    /// Whether ``address`` has the default of a database, which stands for no address.
    package var lacksAddress = false

    /// The name under which a setting was read, and the value that it then had.
    struct Spelling: Sendable {
        var name: String
        var value: String?
        /// Whether the user has written the setting. Otherwise, `name` is the way in which the user would.
        var isGiven = false
    }

    /// How a node becomes a member of a cluster.
    public enum Start: Sendable, Hashable {
        /// ``bootstrap`` for the ID 1 (and for 0x2dc171858c3155be, dqlite's bootstrap ID), and ``wait`` for any other
        /// ID. A node without data that other machines can reach needs an explicit ``DqliteNodeConfiguration/id``.
        case automatic
        /// Creates a cluster with this node as its only member. Like any new cluster, it waits while a backup location
        /// has the data of another one.
        case bootstrap
        /// Waits until a client adds the node to a cluster.
        case wait
        /// Joins the cluster of the nodes at these addresses, with the given role. One reachable node is enough.
        case join([DqliteAddress], role: DqliteRole = .voter)
        /// Forms a cluster with the nodes at these addresses, which include this node. Use the same list on all nodes,
        /// in any order, at each start.
        ///
        /// The cluster forms when all nodes have responded and none of them belongs to a cluster. If one of them does,
        /// the others join that cluster. A node that has lost its data therefore returns to its cluster instead of
        /// creating another one.
        case members([DqliteAddress])
        /// Forms a cluster with the nodes at the IP addresses that DNS returns for these names, for example for a
        /// headless service in Kubernetes. The rules are those of ``members(_:)``.
        ///
        /// No cluster forms until the names together have exactly `count` addresses, one of which is the address of
        /// this node. The addresses can change at any time. A new node gets its ID from the name of its machine, which
        /// must be unique, unless you set ``DqliteNodeConfiguration/id``.
        case membersNamed([DqliteAddress], count: Int)
    }

    /// Settings for heartbeats, elections, and leases. Members can use different values, for example while you change
    /// them on one node after the other.
    ///
    /// A follower starts an election if it receives nothing from the leader for a random time between
    /// ``electionTimeout`` and twice that. With the defaults, a new leader takes over about one second after the old
    /// one falls silent. A pause of half a second, as on an overloaded machine, causes no election.
    /// If the leader refuses connections, because its process has ended, the election begins after about
    /// ``heartbeatInterval``.
    public struct Consensus: Sendable, Hashable {
        /// The time between two heartbeats of a leader, at least 10 ms.
        public var heartbeatInterval = Duration.milliseconds(100)
        /// The minimum election timeout, at least four times ``heartbeatInterval``.
        public var electionTimeout = Duration.milliseconds(800)
        /// How long writes may wait while none is committed, plus 4 seconds for each MiB of the largest one. After
        /// that, the leader steps down, and the outcome of pending writes is unknown to their clients.
        public var commitTimeout = Duration.seconds(5)
        /// Whether a leader serves linearizable reads while its lease lasts, instead of confirming them with a round of
        /// heartbeats. This requires clocks that never stop, and whose speeds differ by less than 10%.
        public var leases = false
        /// How long all members must have supported a newer version before the cluster uses it. Until then, nodes can
        /// be rolled back. See `docs/upgrading.md`.
        public var upgradeDelay = Duration.seconds(24 * 3600)
        /// How long a voter may be silent before the leader replaces it with a standby. The leader waits at least two
        /// election timeouts.
        public var replacementDelay = Duration.seconds(300)

        /// Creates the default settings.
        public init() {}
    }

    /// Limits for clients. Unless a limit says otherwise, the node rejects requests above it with Failure 5
    /// (SQLITE_BUSY) and does not run them.
    public struct Limits: Sendable, Hashable {
        /// The maximum number of connections from clients. The node closes further connections after they have sent
        /// their first 8 bytes.
        public var connections = 1024
        /// The maximum number of connections from other nodes. Each of these nodes uses one connection, and a second
        /// one while it sends a snapshot.
        public var peerConnections = 256
        /// The maximum size of a request, of a response, and of each part of a result, in bytes. It must not exceed 64
        /// MiB. The node closes the connection after a larger request, and replaces a larger response with Failure 18
        /// (SQLITE_TOOBIG). This limit does not apply to the response to Dump.
        public var frameSize = 64 << 20
        /// The maximum number of requests that wait on a connection in the dqlite encoding while another one is
        /// running. At the limit, the node stops reading from the connection.
        public var queuedRequests = 16
        /// The maximum number of pending requests on a connection in the protobuf encoding. As many further requests
        /// may close statements, and one for each session may close it.
        public var requestsPerConnection = 1024
        /// The maximum size of the pending requests on a connection, in bytes. In the dqlite encoding, only waiting
        /// requests count, and the node stops reading from the connection at the limit.
        public var requestBytesPerConnection = 128 << 20
        /// The maximum size of all requests on the node that are incomplete or have no response yet, in bytes. Above
        /// the limit, the node closes connections that send more than 64 KiB, and sends a Failure first if possible.
        /// The default is 1 GiB, and at most a quarter of the memory limit of the process's cgroup.
        public var requestBytes: Int {
            get { self.chosenRequestBytes ?? self.memory.share(4, usual: 1 << 30) }
            set { self.chosenRequestBytes = newValue }
        }
        /// The maximum number of sessions on a connection in the protobuf encoding.
        public var sessionsPerConnection = 320
        /// The maximum number of concurrent reads, and that of concurrent writes, in session 0 of a connection in the
        /// protobuf encoding. Further requests wait. A query counts until it has sent its first rows.
        public var statelessRequestsPerConnection = 64
        /// The number of unread response bytes on a connection at which its results pause until the client reads them.
        /// At four times the limit, the node stops reading requests from the connection.
        public var pendingBytesPerConnection = 256 << 10
        /// The maximum number of concurrent dumps. Each needs disk space for a copy of the database until the client
        /// has read it.
        public var dumps = 8
        /// The maximum number of databases on the node.
        public var databases: Int = EngineConfiguration.defaults.maximumDatabases

        var memory = AvailableMemory()
        private var chosenRequestBytes: Int?

        /// Creates the default limits.
        public init() {}
    }

    /// Timeouts for clients.
    public struct Timeouts: Sendable, Hashable {
        /// How long the node waits for the handshake of TLS and the first 8 bytes before it closes a connection.
        public var handshake = Duration.seconds(10)
        /// How long a request waits for the write lock of a database before it fails with Failure 5 (SQLITE_BUSY).
        public var write: Duration = EngineConfiguration.defaults.writeTimeout
        /// How long a client may take to receive each 256 KiB of a dump before the node closes the connection.
        public var dump = Duration.seconds(30)
        /// How long the node waits for running requests on a graceful shutdown before it interrupts them. If the task
        /// of ``DqliteNode/run()`` is canceled, the node interrupts them immediately.
        public var shutdown = Duration.seconds(10)

        /// Creates the default timeouts.
        public init() {}
    }

    /// Limits for the log and for each database. Unless a property says otherwise, numbers must be at least 1, and
    /// durations must be positive and at most 100 years.
    ///
    /// If the process's cgroup has a memory limit, as in a container, the default sizes in memory are at most a share
    /// of it. A value that you set always applies.
    public struct Storage: Sendable, Hashable {
        /// The maximum number of group commits that a database replicates concurrently. If you do not set it, it is 1
        /// while commits take up to 10 ms, and 16 while they take longer.
        public var batchesInFlight: Int {
            get { self.chosen.batchesInFlight ?? EngineConfiguration.defaults.batchesInFlight }
            set { self.chosen.batchesInFlight = newValue }
        }
        /// The maximum size of the pages that a transaction changes, in bytes: from 64 KiB to 16 GiB, which is the
        /// default. A larger transaction fails with SQLITE_FULL (13).
        public var maximumTransactionSize: Int {
            get { self.chosen.maximumTransactionSize ?? EngineConfiguration.defaults.maximumTransactionSize }
            set { self.chosen.maximumTransactionSize = newValue }
        }
        /// The limit for the pages that wait for a commit group, in bytes. Before version 3 of a cluster, one entry
        /// of the log could be that large, and a log may still have such entries.
        var maximumEntrySize: Int {
            self.chosen.maximumTransactionSize.map { max(0, min($0, 1 << 30)) }
                ?? self.memory.share(8, usual: EngineConfiguration.defaults.maximumEntrySize)
        }
        /// How long a request may run before it fails with SQLITE_INTERRUPT (9). The time in which the client does not
        /// read the result does not count.
        public var maximumStatementDuration: Duration = EngineConfiguration.defaults.maximumStatementDuration
        /// How long a request may run until the node logs its SQL. Waits for the write lock and for the client do not
        /// count.
        public var slowStatement: Duration = EngineConfiguration.defaults.slowStatement
        /// How long a transaction may be open before it is rolled back. Its next request then fails with
        /// SQLITE_ABORT_ROLLBACK (516). A writing statement in autocommit mode has the same limit.
        public var maximumTransactionDuration: Duration = EngineConfiguration.defaults.maximumTransactionDuration
        /// How long an open transaction may be idle before it is rolled back. Its next request then fails with
        /// SQLITE_ABORT_ROLLBACK (516).
        public var transactionIdleLimit: Duration = EngineConfiguration.defaults.transactionIdleLimit
        /// Whether the transactions of clients with the dqlite encoding, such as go-dqlite, share their commits. Once
        /// such a transaction holds the write lock, its statements can return data that is not committed yet. COMMIT
        /// and ROLLBACK wait for that data, and fail if it is lost.
        public var earlyResponses = false
        /// The size of a database's pages in memory, in bytes, above which the node drops pages that are also in the
        /// database file. Readers then read these pages from the file. The value must not exceed ``hardMemoryLimit``.
        /// The default is 48 MiB.
        public var softMemoryLimit: Int {
            get {
                self.chosen.softMemoryLimit
                    ?? min(
                        self.hardMemoryLimit, self.memory.share(16, usual: EngineConfiguration.defaults.softMemoryLimit)
                    )
            }
            set { self.chosen.softMemoryLimit = newValue }
        }
        /// The size of a database's pages in memory, in bytes, above which writers wait until pages are copied into the
        /// database file. If readers prevent that, the oldest reader fails with SQLITE_ABORT_ROLLBACK (516). The
        /// value must be at least 128 KiB. The default is 256 MiB.
        ///
        /// The limit applies to each database, so a node with many active databases can use a multiple of it.
        public var hardMemoryLimit: Int {
            get {
                self.chosen.hardMemoryLimit
                    ?? self.memory.share(
                        4, usual: EngineConfiguration.defaults.hardMemoryLimit, atLeast: self.chosen.softMemoryLimit)
            }
            set { self.chosen.hardMemoryLimit = newValue }
        }
        /// The maximum size of the memory that SQLite may allocate to compile or run a statement, in bytes: at least 1
        /// MiB. A statement that needs more fails with SQLITE_NOMEM (7). This limit and the next one have an effect
        /// only after a call to ``DqliteNode/limitSQLiteMemory(to:)``. The default is 256 MiB.
        public var maximumStatementMemory: Int {
            get {
                self.chosen.maximumStatementMemory
                    ?? self.memory.share(8, usual: EngineConfiguration.defaults.maximumStatementMemory)
            }
            set { self.chosen.maximumStatementMemory = newValue }
        }
        /// The maximum size of the memory that SQLite may allocate for a session, with its copy of the schema, its
        /// caches, and its compiled statements, in bytes: at least 1 MiB. The default is 512 MiB.
        public var maximumConnectionMemory: Int {
            get {
                self.chosen.maximumConnectionMemory
                    ?? self.memory.share(
                        4, usual: EngineConfiguration.defaults.maximumConnectionMemory,
                        atLeast: self.maximumStatementMemory)
            }
            set { self.chosen.maximumConnectionMemory = newValue }
        }
        /// The size to pass to ``DqliteNode/limitSQLiteMemory(to:)``, which limits the memory of all statements and
        /// sessions, in bytes. The node does not apply it. The default is 1 GiB.
        public var maximumSQLMemory: Int {
            get {
                self.chosen.maximumSQLMemory
                    ?? self.memory.share(
                        4, usual: 1 << 30, atLeast: self.maximumStatementMemory, self.maximumConnectionMemory)
            }
            set { self.chosen.maximumSQLMemory = newValue }
        }
        /// The maximum total size of SQLite's temporary files, in bytes: at least 1 MiB. SQLite uses them to sort rows,
        /// for indexes that it creates for a single statement, and for TEMP tables. A statement that needs more fails
        /// with SQLITE_FULL (13). If you do not set it, a statement may exceed 4 GiB by twice the size of its database.
        public var maximumTemporarySize: Int {
            get { self.chosen.maximumTemporarySize ?? EngineConfiguration.defaults.maximumTemporarySize }
            set { self.chosen.maximumTemporarySize = newValue }
        }
        /// The number of committed pages of 4 KiB that the database file may lack before a checkpoint copies them
        /// there: at most 2^30. Each node lowers this limit and the next one by up to a quarter, depending on its ID,
        /// so that the nodes do not wait for their disks at the same moment.
        ///
        /// If you do not set it, it is 4096, but at most an eighth of ``hardMemoryLimit``, and one database at a time
        /// waits longer if its changes are scattered over its file: until its pages need three eighths of that limit,
        /// or its entries 128 MiB or a quarter of ``maximumLogSize``.
        public var checkpointPages: Int {
            get {
                self.chosen.checkpointPages
                    ?? max(1, min(EngineConfiguration.defaults.checkpointPages, self.hardMemoryLimit / 8 / 4096))
            }
            set { self.chosen.checkpointPages = newValue }
        }
        /// The time after which a checkpoint runs regardless of the number of pages. Otherwise, an idle database would
        /// prevent the log from being truncated.
        public var checkpointIdleLimit: Duration = EngineConfiguration.defaults.checkpointIdleLimit
        /// The size of the log, in bytes, above which entries are removed even if lagging members still need them: at
        /// least 128 MiB. The log always keeps entries that a database file lacks. While a member is catching up, the
        /// log keeps its entries too, and limits writes to 1 MiB per second instead.
        public var maximumLogSize = 1 << 30
        /// The size of one log file, in bytes: from 1 MiB to 1 GiB, and at most half of ``maximumLogSize``. The disk
        /// space is preallocated, so even an almost empty log occupies at least this much.
        public var logSegmentSize = 64 << 20

        /// The sizes that were set. The others depend on them and on ``memory``.
        struct Chosen: Sendable, Hashable {
            var batchesInFlight: Int?
            var checkpointPages: Int?
            var maximumTransactionSize: Int?
            var maximumTemporarySize: Int?
            var softMemoryLimit: Int?
            var hardMemoryLimit: Int?
            var maximumStatementMemory: Int?
            var maximumConnectionMemory: Int?
            var maximumSQLMemory: Int?
        }

        var memory = AvailableMemory()
        private(set) var chosen = Chosen()

        /// Creates the default limits.
        public init() {}
    }
}
