import Synchronization

/// Keeps the members of a cluster for a client.
///
/// A client with a store finds its cluster after a restart, even if all nodes that it was configured with have been
/// replaced. The product `DqliteServerStores` has stores that use a SQLite table or a YAML file.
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
