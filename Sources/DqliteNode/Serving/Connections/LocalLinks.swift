import Synchronization

/// The links of clients in the node's own process. Like sockets, they end with the member that has accepted them, so
/// that their clients connect to the next one (rule 72).
package final class LocalLinks: Sendable {
    /// The function that closes each link, or `nil` after the member has ended. The numbers give them an order that
    /// does not depend on addresses.
    private let links: Mutex<[ObjectIdentifier: (number: Int, close: @Sendable () -> Void)]?> = Mutex([:])
    private let count = Atomic<Int>(0)

    /// Calls `close` when the member ends, or now if it has ended.
    package func add(_ link: ObjectIdentifier, close: @escaping @Sendable () -> Void) {
        let isAdded: Bool = self.links.withLock { links in
            links?[link] = (self.count.add(1, ordering: .relaxed).newValue, close)
            return links != nil
        }
        if !isAdded { close() }
    }

    package func remove(_ link: ObjectIdentifier) { self.links.withLock { $0?[link] = nil } }

    func closeAll() {
        let links = self.links.withLock { $0.take() ?? [:] }.values.sorted { $0.number < $1.number }
        for link in links { link.close() }
    }
}
