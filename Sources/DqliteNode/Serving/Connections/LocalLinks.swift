import Synchronization

/// The links of clients in the node's own process. Like sockets, they end with the member that has accepted them, so
/// that their clients connect to the next one (rule 72).
package final class LocalLinks: Sendable {
    /// The function that closes each link, or `nil` after the member has ended.
    private let links: Mutex<[ObjectIdentifier: @Sendable () -> Void]?> = Mutex([:])

    /// Calls `close` when the member ends, or now if it has ended.
    package func add(_ link: ObjectIdentifier, close: @escaping @Sendable () -> Void) {
        let isAdded: Bool = self.links.withLock { links in
            links?[link] = close
            return links != nil
        }
        if !isAdded { close() }
    }

    package func remove(_ link: ObjectIdentifier) { self.links.withLock { $0?[link] = nil } }

    func closeAll() { for close in self.links.withLock({ $0.take() ?? [:] }).values { close() } }
}
