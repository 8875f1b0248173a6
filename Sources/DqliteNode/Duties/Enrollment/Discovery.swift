import DqliteRaft
import DqliteTransport
import NIOCore
import NIOPosix

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// Finds the nodes that form a cluster with DNS names, which together have the addresses of all of them.
///
/// DNS can return different addresses to different nodes while they start. Two nodes whose lists differ must not form
/// two clusters (rule 39). Therefore, a node does not report a new list until it has stayed the same for
/// ``DiscoverySettings/settlingTime``, and it forms a cluster only with lists that it received in the last half
/// of that time.
struct Discovery: Sendable {
    private let names: [DqliteAddress]
    /// The number of nodes.
    let count: Int
    /// The address of this node.
    private let own: DqliteAddress
    private let settings: DiscoverySettings
    /// The last addresses, and when they changed.
    private var last: (addresses: [String], since: ContinuousClock.Instant)?

    /// - Parameter count: The number of nodes, which must be the same on all nodes.
    init(names: [DqliteAddress], count: Int, own: DqliteAddress, settings: DiscoverySettings) {
        self.names = names
        self.count = count
        self.own = own
        self.settings = settings
    }

    /// Whether lists that this node received after `start` are recent enough to form a cluster.
    func isRecent(since start: ContinuousClock.Instant, now: ContinuousClock.Instant) -> Bool {
        now - start <= self.settings.settlingTime / 2
    }

    /// Returns the nodes at the current addresses. Blocks until DNS responds.
    func founders(now: ContinuousClock.Instant) -> Founders {
        let addresses = self.addresses(self.names.map { (self.settings.resolve ?? Self.resolve)($0.host ?? "") })
        var next = self
        let since = self.last.flatMap { $0.addresses == addresses ? $0.since : nil } ?? now
        next.last = (addresses, since)
        return Founders(
            addresses.map { Founders.Founder(address: $0, role: .voter) }, discovery: next,
            obstacle: self.obstacle(addresses, for: now - since))
    }

    /// Returns the nodes at the current addresses, or at the last known ones if DNS fails. They cannot form a cluster.
    /// A slow DNS neither blocks a thread of the node nor delays its shutdown.
    func knownFounders() async -> Founders {
        var hosts: [[String]] = []
        for name in self.names.map({ $0.host ?? "" }) {
            if let resolve = self.settings.resolve {
                hosts.append(resolve(name))
            } else {
                let found = HostResolver.shared.addresses(
                    of: name, waitingAtMost: .seconds(2), on: PeerEventLoop.group.next())
                hosts.append((try? await found.getUnlessCanceled())?.compactMap(\.ipAddress) ?? [])
            }
        }
        let list = self.addresses(hosts).map { Founders.Founder(address: $0, role: .voter) }
        return Founders(list, discovery: self, obstacle: "the addresses may be old")
    }

    /// - Parameter hosts: The IP addresses of each name.
    private func addresses(_ hosts: [[String]]) -> [String] {
        // If the nodes have both IPv4 and IPv6 addresses, use those of one kind, so that each node appears only once.
        let isIPv6 = self.own.host?.contains(":") ?? false
        let found = zip(self.names, hosts).flatMap { name, hosts in
            hosts.filter { $0.contains(":") == isIPv6 }
                .map { DqliteAddress.hostname($0, port: name.port ?? 0).description }
        }
        return Set(found).sorted()
    }

    private func obstacle(_ addresses: [String], for duration: Duration) -> String? {
        let names = self.names.map(\.description).joined(separator: ", ")
        let list = addresses.isEmpty ? "no address" : addresses.joined(separator: ", ")
        if addresses.count != self.count { return "DNS returns \(list) for \(names), but there must be \(self.count)" }
        if !addresses.contains(self.own.description) {
            return "DNS returns \(list) for \(names), but not the address of this node, \(self.own)"
        }
        return duration < self.settings.settlingTime ? "the addresses of \(names) have just changed" : nil
    }

    /// The ID of a new node, which depends on the name of its machine, because its address can change. A node that has
    /// lost its data therefore returns to its cluster as the same member. If that had another ID, see ``Vacancy``.
    static var id: UInt64 {
        withUnsafeTemporaryAllocation(of: CChar.self, capacity: 256) { name in
            name.initialize(repeating: 0)
            gethostname(name.baseAddress!, name.count - 1)
            return Founders.id(for: String(cString: name.baseAddress!))
        }
    }

    /// Asks the system's resolver. Remembered addresses would not be recent enough to form a cluster.
    static func resolve(_ host: String) -> [String] {
        (try? HostResolver.systemLookup(host))?.compactMap(\.ipAddress) ?? []
    }
}
