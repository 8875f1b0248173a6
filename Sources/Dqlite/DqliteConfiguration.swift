public import DqliteClient
public import DqliteNode

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// The configuration of a ``DqliteDatabase``: where its node keeps data, and which other nodes have a copy.
///
/// ``environment()`` and ``file(_:)`` read the same variables as `dqlite node`. `docs/settings.md` lists all of
/// them. The main ones are:
/// - `DQLITE_DATA`: The directory for the node's data. The default is `data`.
/// - `DQLITE_MEMBERS`: The addresses of all nodes, as `HOST:PORT,HOST:PORT…`. The list must be the same on all nodes.
///   Without it, the node runs alone.
/// - `DQLITE_MEMBER_COUNT`: The number of nodes, if `DQLITE_MEMBERS` contains DNS names that several nodes share. See
///   ``DqliteNodeConfiguration/Start-swift.enum/membersNamed(_:count:)``.
/// - `DQLITE_ADDRESS`: The address of this node, which `DQLITE_MEMBERS` must include. Without it, the node opens no
///   port.
/// - `DQLITE_TLS_CERTIFICATE`, `DQLITE_TLS_KEY`, and `DQLITE_TLS_CA`: The files with which the node encrypts its
///   connections. An address that other machines can reach needs them. `dqlite certificates` creates them.
public struct DqliteConfiguration: Sendable {
    /// The configuration of the node.
    public var node: DqliteNodeConfiguration
    /// The time limit for a call, including all retries. ``DqliteCallOptions`` can override it for a single call.
    public var callTimeout: Duration = .seconds(5)
    /// How long a planned change of the leader, or a graceful shutdown, waits for running jobs, and for the closures
    /// of ``DqliteDatabase/whileLeading(_:)``. The cluster serves calls in the meantime.
    public var handoverTimeout: Duration = .seconds(4)
    /// The settings of the client. The database replaces the seeds and the name in them. A change of their
    /// `callTimeout` also changes ``callTimeout``. By default, the client accepts the largest row that a node can send,
    /// and connects with the node's ``DqliteNodeConfiguration/dial`` and ``DqliteNodeConfiguration/tls``.
    public var client: DqliteClientConfiguration = Self.defaultClient {
        didSet { if self.client.callTimeout != oldValue.callTimeout { self.callTimeout = self.client.callTimeout } }
    }
    /// How current the data of queries must be. By default, they are linearizable and run on the leader. With
    /// `.local`, they run on this instance. This is the same setting as in the connections of ``client``.
    public var readConsistency: DqliteCallOptions.ReadConsistency? {
        get { self.client.connection.readConsistency }
        set { self.client.connection.readConsistency = newValue }
    }
    /// The result of reading the variables, or `nil` if the program created the configuration.
    var settings: NodeSettings?
    /// The reason why the configuration could not be read, or `nil`.
    var problem: String?

    private static var defaultClient: DqliteClientConfiguration {
        var client = DqliteClientConfiguration(seeds: [], database: "")
        client.connection.maximumRowSize = client.connection.maximumFrameSize
        return client
    }

    /// Creates the configuration of a node that runs alone. It opens no port, unless you set an address in ``node``, or
    /// let the node join a cluster.
    public init(dataDirectory: String = "data") {
        self.node = DqliteNodeConfiguration(address: .hostname("127.0.0.1", port: 0), dataDirectory: dataDirectory)
        self.node.lacksAddress = true
    }

    /// Creates the configuration of one of several nodes.
    ///
    /// - Parameters:
    ///   - members: The addresses of all nodes, including this one. The list must be the same on all nodes. The
    ///     database becomes available when all of them are running.
    ///   - address: The address of this node.
    ///   - dataDirectory: The directory for the node's data. If the node ran alone before, it keeps its data, and the
    ///     others copy it.
    public init(members: [DqliteAddress], address: DqliteAddress, dataDirectory: String = "data") {
        self.node = DqliteNodeConfiguration(address: address, dataDirectory: dataDirectory)
        self.node.start = .members(members)
    }

    /// Returns the configuration that the environment variables of the process describe. See ``DqliteConfiguration``.
    ///
    /// If a variable is invalid, or if its name starts with `DQLITE_` and is unknown, ``DqliteDatabase/run()`` fails
    /// and says why.
    public static func environment() -> DqliteConfiguration { Self(variables: ProcessInfo.processInfo.environment) }

    /// Returns the configuration in a file, which has lines of the form `DQLITE_DATA=/var/lib/bookmarks`. Values can
    /// have quotes, and `#` starts a comment. See ``DqliteConfiguration`` for the variables.
    ///
    /// If the file is invalid, ``DqliteDatabase/run()`` fails and says why.
    public static func file(_ path: String) -> DqliteConfiguration { Self(variables: [:], file: path) }

    init(variables: [String: String], file: String? = nil) {
        self.init()
        do {
            let settings = try NodeSettings(self.node).reading(variables: variables, file: file)
            self.node = settings.node
            self.callTimeout = settings.callTimeout
            self.settings = settings
        } catch {
            self.problem = "\(error)"
        }
    }
}
