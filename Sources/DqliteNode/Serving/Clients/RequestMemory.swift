import Synchronization

/// Limits the total size of the requests on all connections of a node, from their first byte to their response.
/// Otherwise, clients could exhaust the node's memory with large requests that never end.
final class RequestMemory: Sendable {
    private let limit: Int
    private let total = Atomic<Int>(0)

    init(limit: Int) { self.limit = limit }

    /// The size of the requests on all connections, in bytes. Connections with few bytes do not count.
    var bytes: Int { self.total.load(ordering: .relaxed) }

    /// The part of the total size that belongs to one connection.
    struct Share: ~Copyable {
        /// The size, in bytes, up to which a connection may always keep requests.
        static let harmless = 64 << 10

        private let all: RequestMemory
        private var bytes = 0

        init(of all: RequestMemory) { self.all = all }

        /// Sets the size of the connection's requests, in bytes.
        ///
        /// - Returns: `true` if the connection may keep the requests in memory.
        mutating func update(_ bytes: Int) -> Bool {
            let bytes = bytes <= Self.harmless ? 0 : bytes
            if bytes == self.bytes { return bytes == 0 || self.all.bytes <= self.all.limit }
            let total = self.all.total.add(bytes - self.bytes, ordering: .relaxed).newValue
            self.bytes = bytes
            return total <= self.all.limit || bytes == 0
        }
    }
}
