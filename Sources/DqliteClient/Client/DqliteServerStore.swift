import Synchronization

/// Keeps the members of a cluster for a client.
///
/// A client with a store finds its cluster after a restart, even if all nodes that it was configured with have been
/// replaced. The product `DqliteServerStores` has stores that use a SQLite table or a YAML file.
/// ```swift
/// let store = DqliteYAMLServerStore(path: directory + "/cluster.yaml")
/// let settings = DqliteClientConfiguration(seeds: seeds, database: "notes")
/// let client = DqliteClient(configuration: settings, store: store, logger: logger)
/// ```
/// The client looks at the seeds and at the stored servers, so the seeds may be empty. If a store fails, the client
/// logs a warning and continues. The built-in stores never overwrite a file that has another format. A `DqliteDatabase`
/// needs no store, because its node knows the members.
public protocol DqliteServerStore: Sendable {
    /// Returns the stored servers. The client uses only their addresses.
    func servers() async throws -> [DqliteServer]
    /// Replaces the stored servers.
    func setServers(_ servers: [DqliteServer]) async throws
}

/// A store in memory, which several clients can share.
public final class DqliteMemoryServerStore: DqliteServerStore {
    private let stored: Mutex<[DqliteServer]>

    /// Creates a store with these servers.
    public init(_ servers: [DqliteServer] = []) { self.stored = Mutex(servers) }

    public func servers() -> [DqliteServer] { self.stored.withLock { $0 } }
    public func setServers(_ servers: [DqliteServer]) { self.stored.withLock { $0 = servers } }
}
