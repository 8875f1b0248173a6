import DqliteEngine
import DqliteFiles
import DqliteTransport
import Logging

/// To add a setting, add an entry here. Then update the table in `docs/settings.md`:
/// `DQLITE_RECORD=1 scripts/test --filter SettingsManualTests`
extension Setting {
    /// All settings, in the order in which they are shown, applied, and validated.
    package static let all = Self.groups.flatMap(\.settings)

    /// The settings under their headings in the manual.
    static let groups: [(title: String, settings: [Setting])] = [
        ("The node and its cluster", Self.cluster), ("Security", Self.security), ("The process", Self.process),
        ("Consensus", Self.consensus), ("Statements and storage", Self.storage),
        ("Backups", Self.scheduledBackups + Self.continuousBackup), ("Clients", Self.clients),
    ]

    /// The settings that protect data, and without which a node starts and serves as usual.
    package static let safeguards: [Setting] = [.permissions] + Self.scheduledBackups + Self.continuousBackup

    // MARK: The node and its cluster

    static let dataDirectory = Setting(
        "data-dir", property: "dataDirectory", variable: "DQLITE_DATA", rejectsEmptyVariable: true,
        help: "The directory for the node's data. The node creates it if needed, but not its parent."
    ) { value, settings in
        let keepsLiteral = value.literal != value.text && Files.isReachable(value.literal)
        settings.node.dataDirectory = keepsLiteral ? value.literal : value.text
        guard keepsLiteral else { return }
        settings.warn(
            "Using an existing data directory whose name includes quotes, spaces, or a comment",
            ["path": "\(value.literal)"])
    }

    static let address = Setting(
        "address", .address, \.node.address, property: "address", rejectsEmptyVariable: true,
        help: "The address to listen on, as HOST:PORT. Port 0 chooses a free port.")

    static let advertise = Setting(
        "advertise", SettingFormat.address.optional, \.node.advertisedAddress, property: "advertisedAddress",
        help: "The address at which clients and other nodes reach this node, if it differs from --address.")

    // An empty list is an error, because the node would otherwise create a cluster of its own.
    static let members = Setting(
        "members", SettingFormat.addresses.optional, \.members, property: "start", rejectsEmptyVariable: true,
        help: """
            Addresses of all nodes that form a cluster, including this one, as HOST:PORT,HOST:PORT… Use the same list \
            on all nodes, at each start. The cluster forms when all of them are running. A node that has lost its \
            data returns to the cluster.
            """)

    static let memberCount = Setting(
        "member-count", SettingFormat.count.from(1).optional, \.memberCount, property: "start",
        help: """
            The number of nodes, if --members contains DNS names that several nodes share. The cluster forms when the \
            names together have this number of addresses, and all nodes respond.
            """)

    static let join = Setting(
        "join", SettingFormat.addresses.optional, \.join, property: "start",
        help: """
            Addresses of one or more nodes of a cluster to join, as HOST:PORT[,HOST:PORT…]. The node never creates a \
            cluster, and stays in the one that it has. If it runs alone, it stops when it finds an unrelated cluster \
            there.
            """)

    static let role = Setting(
        "role", .role, \.role, property: "start",
        help: #"The role of a node that joins a cluster. To change it later, use "dqlite member assign"."#
    ).needing(Need(setting: "join", isStrict: false) { $0.join != nil || $0.role == .voter })

    static let id = Setting(
        "id", SettingFormat.number.from(1).optional, \.node.id, property: "id",
        help: """
            The node's ID in the cluster, which can never change. By default, it depends on the node's address with \
            --members and --join, and is 1 otherwise. Without --members and --join, a new node with ID 1 creates a \
            cluster, and a new node with another ID waits until a client adds it to one. A new node that other \
            machines can reach needs one of the three settings.
            """)

    static let restored = Setting(
        "restored", .yesOrNo, \.node.isRestored, property: "isRestored", form: .toggle,
        help: """
            The data directory or its machine was restored to an earlier time. The node does not vote until a leader \
            has brought it up to date. Use this for one start, and only on a minority of the voters. The status warns \
            until you have restarted the node without it.
            """)

    static let http = Setting(
        "http", SettingFormat.address.optional, \.node.httpAddress, property: "httpAddress",
        help: "The address on which to serve /livez, /readyz, and /metrics over plain HTTP, as HOST:PORT.")

    package static let extensions = Setting(
        "extension", .extensions, \.node.extensions, property: "extensions", variable: "DQLITE_EXTENSIONS",
        help: """
            SQLite extensions to load, as PATH[@VERSION], separated by commas. The default version is a checksum of \
            the file.
            """)

    private static let cluster: [Setting] = [
        .dataDirectory, .address, .advertise, .members, .memberCount, .join, .role, .id, .restored,
        Setting(
            "failure-domain", .number, \.node.failureDomain, property: "failureDomain",
            help: """
                The number of the node's failure domain, such as a data center. The standby that replaces a voter \
                comes from the domain with the fewest voters.
                """),
        Setting(
            "weight", .number, \.node.weight, property: "weight",
            help: "Among equally suitable standbys, the one with the lowest weight replaces a voter."),
        .http, .extensions,
    ]

    // MARK: The process

    // `NodeSettings` reads the file before it applies any value.
    static let settingsFile = Setting(
        "settings-file", help: "A file with lines of the form DQLITE_NAME=VALUE. Flags and variables override it."
    ) { _, _ in }

    static let callTimeout = Setting(
        "call-timeout", .positiveDuration, \.callTimeout, form: .variableOnly,
        help: "The time limit for a call of a DqliteDatabase, including all retries.")

    private static let process: [Setting] = [
        .settingsFile,
        Setting("log-level", SettingFormat.logLevel.optional, \.logLevel, help: "The lowest level to log."),
        .callTimeout,
    ]

    // MARK: Elections

    private static let heartbeatInterval = Setting(
        "heartbeat-interval", .duration.from(.milliseconds(10)), \.node.consensus.heartbeatInterval,
        property: "consensus.heartbeatInterval", help: "The time between two heartbeats of a leader.")

    private static let consensus: [Setting] = [
        .heartbeatInterval,
        Setting(
            "election-timeout", .duration, \.node.consensus.electionTimeout, property: "consensus.electionTimeout",
            help: """
                The shortest time without a message from the leader after which a follower starts an election. It \
                must be at least four times --heartbeat-interval.
                """
        ) { node in
            let least = node.consensus.heartbeatInterval * 4
            if node.consensus.electionTimeout >= least { return nil }
            return "at least \(Quantity.description(least)), which is four times \(node.name(of: .heartbeatInterval))"
        },
        Setting(
            "commit-timeout", .duration.from(.nanoseconds(1)), \.node.consensus.commitTimeout,
            property: "consensus.commitTimeout",
            help: "The time after which a leader steps down if a write is not committed."),
        Setting(
            "leases", .yesOrNo, \.node.consensus.leases, property: "consensus.leases",
            help: """
                Whether a leader serves linearizable reads without contacting other nodes while its lease lasts. This \
                requires clocks that never stop, and whose speeds differ by less than 10%.
                """),
        Setting(
            "upgrade-delay", .duration.from(.zero), \.node.consensus.upgradeDelay, property: "consensus.upgradeDelay",
            help: """
                How long all members must have supported a newer version before the cluster uses it. Until then, \
                nodes can be rolled back.
                """),
        Setting(
            "replacement-delay", .positiveDuration, \.node.consensus.replacementDelay,
            property: "consensus.replacementDelay",
            help: "How long a voter may be silent before the leader replaces it with a standby."),
    ]

    // MARK: Databases and the log

    private static let memoryLimit = Setting(
        "memory-limit", .size.from(128 << 10, to: .max / 4), \.node.storage.hardMemoryLimit,
        property: "storage.hardMemoryLimit",
        help: """
            The memory limit for the pages of each database, not for the whole process. Above it, writes wait, and the \
            oldest read fails if it prevents the node from freeing memory.
            """)

    private static let logSize = Setting(
        "maximum-log-size", .size.from(128 << 20), \.node.storage.maximumLogSize, property: "storage.maximumLogSize",
        help: """
            The Raft log size above which the node drops entries that lagging members still need. While a member is \
            catching up, writes slow down instead.
            """)

    private static let storage: [Setting] = [
        Setting(
            "maximum-statement-duration", .positiveDuration, \.node.storage.maximumStatementDuration,
            property: "storage.maximumStatementDuration",
            help: "The time after which a running request is interrupted."),
        Setting(
            "slow-statement", .positiveDuration, \.node.storage.slowStatement, property: "storage.slowStatement",
            help: "The time after which a running statement appears in the log."),
        Setting(
            "maximum-transaction-duration", .positiveDuration, \.node.storage.maximumTransactionDuration,
            property: "storage.maximumTransactionDuration",
            help: "The time after which an open transaction is rolled back."),
        Setting(
            "transaction-idle-limit", .positiveDuration, \.node.storage.transactionIdleLimit,
            property: "storage.transactionIdleLimit",
            help: "The time without a request after which an open transaction is rolled back."),
        Setting(
            "early-responses", .yesOrNo, \.node.storage.earlyResponses, property: "storage.earlyResponses",
            form: .toggle,
            help: """
                Whether transactions from go-dqlite clients use group commit. Their statements can then return data \
                that is not committed until their COMMIT or ROLLBACK has succeeded.
                """),
        Setting(
            "maximum-transaction-size", .size.from(64 << 10, to: EngineConfiguration.largestTransaction),
            \.node.storage.maximumTransactionSize,
            property: "storage.maximumTransactionSize",
            help: "The largest amount of data that a transaction may change."),
        .memoryLimit,
        Setting(
            "soft-memory-limit", .size.from(1), \.node.storage.softMemoryLimit, property: "storage.softMemoryLimit",
            help: """
                The size of a database's pages in memory above which the node drops pages that are also in the \
                database file. It must not exceed --memory-limit.
                """
        ) { node in
            node.storage.softMemoryLimit <= node.storage.hardMemoryLimit
                ? nil : "at most \(node.name(of: .memoryLimit))"
        },
        Setting(
            "maximum-statement-memory", .size.from(1 << 20), \.node.storage.maximumStatementMemory,
            property: "storage.maximumStatementMemory", help: "The memory limit for compiling or running a statement."),
        Setting(
            "maximum-connection-memory", .size.from(1 << 20), \.node.storage.maximumConnectionMemory,
            property: "storage.maximumConnectionMemory",
            help: "The memory limit for a session, with its caches and its compiled statements."),
        Setting(
            "maximum-sql-memory", .size, \.node.storage.maximumSQLMemory, property: "storage.maximumSQLMemory",
            help: "The memory limit for all statements and sessions. Above it, statements that need much memory fail."),
        Setting(
            "maximum-temporary-size", .size.from(1 << 20), \.node.storage.maximumTemporarySize,
            property: "storage.maximumTemporarySize",
            help: """
                The largest total size of temporary files, which SQLite uses to sort rows and for TEMP tables. If it \
                is not set, a statement may exceed the default by twice the size of its database.
                """),
        Setting(
            "batches-in-flight", .count.from(1), \.node.storage.batchesInFlight, property: "storage.batchesInFlight",
            help: """
                The maximum number of group commits that a database replicates concurrently. If it is not set, the \
                limit rises to as many as 16 while commits are slow.
                """),
        Setting(
            "checkpoint-pages", .count.from(1, to: 1 << 30), \.node.storage.checkpointPages,
            property: "storage.checkpointPages",
            help: """
                The number of committed pages that can accumulate before a checkpoint writes them to the database \
                file. If it is not set, a database with scattered changes waits until they need 3/8 of the memory \
                limit.
                """),
        Setting(
            "checkpoint-idle-limit", .positiveDuration, \.node.storage.checkpointIdleLimit,
            property: "storage.checkpointIdleLimit",
            help: "The time after which a checkpoint runs regardless of the number of pages."),
        .logSize,
        Setting(
            "log-segment-size", .size.from(1 << 20, to: 1 << 30), \.node.storage.logSegmentSize,
            property: "storage.logSegmentSize", help: "The size of each log file. The log has at least two files."
        ) { node in
            let fits = node.storage.logSegmentSize <= node.storage.maximumLogSize / 2
            return fits ? nil : "at most half of \(node.name(of: .logSize))"
        },
    ]

    // MARK: Clients

    private static let clients: [Setting] = [
        Setting(
            "maximum-connections", .count.from(1), \.node.limits.connections, property: "limits.connections",
            help: "The maximum number of connections from clients. The node closes additional ones."),
        Setting(
            "maximum-peer-connections", .count.from(8), \.node.limits.peerConnections,
            property: "limits.peerConnections", help: "The maximum number of connections from other nodes."),
        Setting(
            "maximum-databases", .count.from(1), \.node.limits.databases, property: "limits.databases",
            help: "The maximum number of databases."),
        Setting(
            "maximum-dumps", .count.from(1), \.node.limits.dumps, property: "limits.dumps",
            help: "The maximum number of concurrent dumps. Each needs as much disk space as its database."),
        Setting(
            "maximum-frame-size", .size.from(4096, to: 64 << 20), \.node.limits.frameSize,
            property: "limits.frameSize", help: "The maximum size of a request, and of each part of a result."),
        Setting(
            "maximum-request-memory", .size.from(4096), \.node.limits.requestBytes, property: "limits.requestBytes",
            help: "The memory limit for all pending requests. Above it, connections that send more than 64 KiB close."),
        Setting(
            "connection-request-memory", .size.from(4096), \.node.limits.requestBytesPerConnection,
            property: "limits.requestBytesPerConnection",
            help: "The memory limit for the pending requests of a connection."),
        Setting(
            "connection-response-memory", .size.from(4096, to: .max / 8), \.node.limits.pendingBytesPerConnection,
            property: "limits.pendingBytesPerConnection",
            help: "The size of the unread responses of a connection at which its results pause."),
        Setting(
            "connection-queued-requests", .count.from(1), \.node.limits.queuedRequests,
            property: "limits.queuedRequests",
            help: "The maximum number of waiting requests on a connection in the dqlite encoding."),
        Setting(
            "connection-requests", .count.from(1), \.node.limits.requestsPerConnection,
            property: "limits.requestsPerConnection",
            help: "The maximum number of pending requests on a connection in the protobuf encoding."),
        Setting(
            "connection-sessions", .count.from(1), \.node.limits.sessionsPerConnection,
            property: "limits.sessionsPerConnection",
            help: "The maximum number of sessions on a connection in the protobuf encoding."),
        Setting(
            "connection-stateless-requests", .count.from(1), \.node.limits.statelessRequestsPerConnection,
            property: "limits.statelessRequestsPerConnection",
            help: "How many reads, and how many writes, a connection runs at once in one database without a session."),
        Setting(
            "handshake-timeout", .duration.from(.zero), \.node.timeouts.handshake, property: "timeouts.handshake",
            help: "How long the node waits for the TLS handshake and the first bytes of a connection."),
        Setting(
            "write-timeout", .duration.from(.zero), \.node.timeouts.write, property: "timeouts.write",
            help: "How long a request waits for the write lock of a database."),
        Setting(
            "dump-timeout", .duration.from(.zero), \.node.timeouts.dump, property: "timeouts.dump",
            help: "How long a client may take to receive each 256 KiB of a dump."),
        Setting(
            "shutdown-timeout", .duration.from(.zero), \.node.timeouts.shutdown, property: "timeouts.shutdown",
            help: "How long the node waits for running requests when it shuts down."),
    ]
}
