import DqliteProtocol
package import DqliteRaft
package import Logging
package import NIOCore
import Synchronization

/// Sends messages to other nodes, over one ``PeerLink`` for each node.
package final class PeerTransport: RaftTransport {
    /// The address and the data directory that a node has reported in a greeting.
    private struct Report {
        var address: String
        var directory: DirectoryID?
        var moves = Moves()
    }

    private struct State {
        var links: [NodeID: PeerLink] = [:]
        /// The members in the configuration.
        var members: [NodeID: Configuration.Server] = [:]
        /// The last report of each member and of other nodes. For a removed member without a report, this contains its
        /// last address, because it still needs the messages about its removal.
        ///
        /// If the last report comes from another data directory than the member's, the last report from the member's
        /// own directory precedes it. The other node may replace the member, but it can also have the same ID by
        /// mistake.
        var reports: [NodeID: [Report]] = [:]
        /// The address at which each node last accepted a connection.
        var reached: [NodeID: String] = [:]
        var isStopped = false
        var unreachable: (@Sendable (NodeID) -> Void)?

        /// Returns the addresses at which a node may be: the configured one, followed by the reported ones.
        ///
        /// A node that catches up has an old configuration. It still reaches the leader, because the leader has
        /// reported its address.
        func addresses(of node: NodeID) -> [String] {
            var addresses = [self.members[node]?.address].compactMap(\.self)
            for report in self.reports[node] ?? [] where !addresses.contains(report.address) {
                addresses.append(report.address)
            }
            return addresses
        }

        /// Returns `true` if a report comes from the data directory to which a member is bound, or if the node is not
        /// bound to one.
        private func isOwn(_ report: Report, of node: NodeID) -> Bool {
            self.members[node]?.owns(report.directory, with: report.moves) ?? true
        }

        mutating func report(_ node: NodeID, _ report: Report) {
            let isOwn = self.isOwn(report, of: node)
            // A node that has missed a move must not forget the new address when the old directory greets it.
            let kept = self.reports[node]?.first {
                self.isOwn($0, of: node) && (!isOwn || $0.moves.last.map(report.moves.lacks) == true)
            }
            self.reports[node] = [kept, report].compactMap(\.self)
        }

        /// Forgets nodes that are not members, except for `recent` ones, while there are too many of them.
        mutating func forgetNonmembers(except recent: [NodeID]) {
            let others = self.reports.keys.filter { self.members[$0] == nil }
            let surplus = max(0, others.count - PeerTransport.maximumNonmembers)
            for node in others.filter({ !recent.contains($0) }).sorted().prefix(surplus) {
                self.reports[node] = nil
                self.reached[node] = nil
                self.links.removeValue(forKey: node)?.stop()
            }
        }
    }

    let greeter: Greeter
    private let group: any EventLoopGroup
    private let dial: DqliteNodeConfiguration.Dial
    private let logger: Logger
    private let state = Mutex(State())

    /// The maximum number of addresses of nodes that are not members.
    private static let maximumNonmembers = 64

    package init(
        greeter: Greeter, group: any EventLoopGroup, dial: @escaping DqliteNodeConfiguration.Dial, logger: Logger
    ) {
        self.greeter = greeter
        self.group = group
        self.dial = dial
        self.logger = logger
    }

    package func send(_ envelopes: [Envelope]) {
        var rest = envelopes[...]
        while let first = rest.first {
            // Pass consecutive messages for the same node to its link together.
            let count = rest.prefix { $0.to == first.to }.count
            self.link(to: first.to)?.send(rest.prefix(count).map(\.message))
            rest = rest.dropFirst(count)
        }
    }

    package func send(_ message: ReadIndexMessage, to node: NodeID) { self.link(to: node)?.send(message) }

    package func onSendingThread(_ body: @escaping @Sendable () -> Void) { self.group.next().execute(body) }

    package func onSendingThread(after delay: Duration, _ body: @escaping @Sendable () -> Void) {
        self.group.next().scheduleTask(in: TimeAmount(delay), body)
    }

    package func update(_ configuration: Configuration) {
        self.greeter.update(configuration)
        self.state.withLock { state in
            let old = state.members
            state.members = Dictionary(configuration.servers.map { ($0.id, $0) }) { $1 }
            for (id, member) in old where state.members[id] == nil && state.reports[id] == nil {
                state.report(id, Report(address: member.address))
            }
            state.forgetNonmembers(except: Array(old.keys))
            for (id, link) in state.links { link.update(addresses: state.addresses(of: id)) }
        }
    }

    /// Remembers the address that a node has reported.
    package func learned(_ node: NodeID, address: String, directory: DirectoryID, moves: Moves = Moves()) {
        guard !address.isEmpty else { return }
        self.state.withLock { state in
            state.report(node, Report(address: address, directory: directory, moves: moves))
            state.forgetNonmembers(except: [node])
            state.links[node]?.update(addresses: state.addresses(of: node))
        }
    }

    /// Forgets a reported address, so that the link to the node tries the others again.
    package func forget(_ node: NodeID, at address: String) {
        self.state.withLock { state in
            state.reports[node]?.removeAll { $0.address == address }
            state.links[node]?.update(addresses: state.addresses(of: node))
        }
    }

    /// Returns the changes that record the members' new addresses if this node is the leader. Otherwise, returns an
    /// empty array, and reports the address of this node to the other members if the configuration contains an old one.
    package func keepAddresses(in configuration: Configuration, isLeader: Bool) -> [ConfigurationChange] {
        let node = self.greeter.node
        let own: Place = (NodeID(node.id), node.address, node.directory, node.moves)
        if isLeader {
            self.seekMovedMembers(of: configuration)
            // A member can have a move to record at its configured address too, for example after an upgrade.
            return (self.places + [own]).compactMap { Self.change(of: configuration, for: $0) }
        }
        guard let member = configuration[own.member], member.address != own.address else { return [] }
        // The greeting contains the address.
        for server in configuration.servers where server.id != own.member { self.greet(server.id) }
        return []
    }

    /// Tries to reach the members at their new addresses, if the messages of a leader alone would not lead there.
    private func seekMovedMembers(of configuration: Configuration) {
        for server in configuration.servers where server.id.rawValue != self.greeter.node.id {
            let (link, addresses) = self.state.withLock { ($0.links[server.id], $0.addresses(of: server.id)) }
            link?.checkNamedAddress()
            if server.role == .spare, addresses.count > 1 { self.greet(server.id) }
        }
    }

    /// Returns the change that records a place, or `nil` if it would change nothing.
    private static func change(of configuration: Configuration, for place: Place) -> ConfigurationChange? {
        let change = ConfigurationChange.move(place.member, address: place.address, place.directory, place.moves)
        return (try? configuration.applying(change)) ?? configuration == configuration ? nil : change
    }

    /// Returns the places that connected members have named after a move, and that a configuration lacks.
    func unrecordedPlaces(in configuration: Configuration) -> [Place] {
        configuration.servers.compactMap { server -> Place? in
            guard let node = self.state.withLock({ $0.links[server.id] })?.greeting else { return nil }
            let place: Place = (
                server.id, node.address, DirectoryID(rawValue: node.directoryID), Moves(bytes: node.moves)
            )
            let hasMoved: Bool = node.address != server.address || !node.moves.isEmpty
            return hasMoved && Self.change(of: configuration, for: place) != nil ? place : nil
        }
    }

    typealias Place = (member: NodeID, address: String, directory: DirectoryID?, moves: Moves)

    /// Where the members have last accepted a connection, and what they have reported from there, sorted by ID.
    var places: [Place] {
        self.state.withLock { state in
            state.members.keys.sorted().compactMap { node -> Place? in
                guard let report = state.reports[node]?.last(where: { $0.address == state.reached[node] }) else {
                    return nil
                }
                return (node, report.address, report.directory, report.moves)
            }
        }
    }

    /// Returns the address of a node, or `nil` if it is unknown.
    package func address(of node: NodeID) -> String? {
        self.state.withLock { state in
            let addresses = state.addresses(of: node)
            return addresses.first { $0 == state.reached[node] } ?? addresses.first
        }
    }

    package func failure(of node: NodeID) -> String? { self.state.withLock { $0.links[node] }?.failure }

    package func whenUnreachable(_ body: @escaping @Sendable (NodeID) -> Void) {
        self.state.withLock { $0.unreachable = body }
    }

    package func stop() {
        let links = self.state.withLock { state in
            defer { state.links = [:] }
            state.isStopped = true
            return Array(state.links.values)
        }
        for link in links { link.stop() }
    }

    private func link(to node: NodeID) -> PeerLink? {
        self.state.withLock { state in
            if let link = state.links[node] { return link }
            let addresses = state.addresses(of: node)
            guard !state.isStopped, !addresses.isEmpty else { return nil }
            let link = PeerLink(
                id: node, addresses: addresses, greeter: self.greeter, eventLoop: self.group.next(), dial: self.dial,
                logger: self.logger
            ) { [weak self] node, address in
                guard let self else { return }
                if let address { return self.state.withLock { $0.reached[node] = address } }
                self.state.withLock { $0.unreachable }?(node)
            }
            state.links[node] = link
            return link
        }
    }
}
