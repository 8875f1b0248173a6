import DqliteProtocol
import DqliteRaft
import Logging
import Synchronization

/// Keeps a node that restarts as the only voter from electing itself if its cluster has gained further voters
/// (rule 39). Its directory is then a copy from before that, and would acknowledge writes that the cluster never gets.
final class OnlyVoter: Sendable {
    /// How long the node listens. A leader pauses at most half as long between its attempts to connect.
    private static let patience = Duration.seconds(2)

    private let member: Membership
    /// The term and the last entry with which the node has started.
    private let term: Term
    private let last: (term: Term, index: LogIndex)
    /// Whether members may run that the node has no address of.
    private let listens: Bool
    private let isUndecided = Atomic(true)
    /// A node that has shown a newer state of the cluster.
    private let witness = Watchers<NodeID?>(nil)

    /// Call this before Raft starts.
    init(_ member: Membership, listens: Bool) {
        let state = member.driver.inspect { ($0.raft.term, $0.raft.lastIndex, $0.raft.term(at: $0.raft.lastIndex)) }
        self.member = member
        self.term = state.0
        self.last = (state.2 ?? state.0, state.1)
        self.listens = listens
        member.driver.setMayElectItself(false)
    }

    /// Notes a message that shows a newer state of the cluster.
    func received(_ message: Message, from node: NodeID) {
        guard self.isUndecided.load(ordering: .relaxed), Self.showsGrowth(message, term: self.term, last: self.last)
        else { return }
        self.witness.change { $0 = node }
    }

    /// Returns `true` if only a cluster with further voters sends such a message to a node with this term and log.
    /// A former member has an older term or an older log, because the node has led since its removal.
    static func showsGrowth(_ message: Message, term: Term, last: (term: Term, index: LogIndex)) -> Bool {
        switch message {
        case .appendEntries(let append): return append.term > term
        case .requestVote(let request):
            // A leader sends entries while it stores them, so a standby can have more after the leader's crash.
            let mayBeVoter: Bool = request.report.isVoter || request.report.pulse == nil
            return request.lastLogTerm > term || (mayBeVoter && (request.lastLogTerm, request.lastLogIndex) > last)
        default: return false
        }
    }

    /// Returns when the node may elect itself, or has received a configuration in which it is not the only voter.
    ///
    /// - Parameters:
    ///   - responses: The greetings of the nodes in its list, by address.
    ///   - obstacle: Has the reason while the node waits for that configuration.
    func decide(after responses: [String: PeerHello], obstacle: Watchers<String?>) async throws {
        let addresses: [String] = responses.filter { $0.value.cluster == self.member.greeter.cluster }.keys.sorted()
        let isInDoubt: Bool = await self.ask(addresses)
        if isInDoubt || self.listens {
            try await self.witness.wait(until: { $0 != nil }, atMost: Self.patience)
            // Voters that have just started know what is committed only after their election.
            if isInDoubt, self.witness.current == nil { _ = await self.ask(addresses) }
        }
        try Task.checkCancellation()
        self.isUndecided.store(false, ordering: .relaxed)
        if let witness = self.witness.current {
            let reason =
                "its data directory is an old copy from when it was the only voter, and node \(witness) has newer "
                + "data; it waits for a leader, so start the other voters"
            self.member.logger.warning("This node does not elect itself", metadata: ["reason": "\(reason)"])
            obstacle.change { $0 = reason }
            try await self.member.state.wait(until: { _ in !self.member.isAlone })
            obstacle.change { $0 = nil }
        }
        try await blocking { self.member.driver.setMayElectItself(true) }
    }

    /// Looks for a node that knows further voters, and committed entries that this node lacks.
    ///
    /// - Returns: `true` if any node knows further voters. Its configuration can also be an older one.
    private func ask(_ addresses: [String]) async -> Bool {
        let reports: [NodeReport] = await self.member.peers.reports(of: addresses).filter { report in
            report.members.contains { $0.role == .voter && $0.serverID != self.member.id.rawValue }
        }
        if let newer = reports.first(where: { $0.commitIndex > self.last.index.rawValue }) {
            self.witness.change { $0 = NodeID(newer.serverID) }
        }
        return !reports.isEmpty
    }
}
