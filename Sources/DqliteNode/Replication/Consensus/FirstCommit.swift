import DqliteRaft

/// The first entry of a leader's term, which is not committed yet. Until it is, the cluster serves no clients.
struct FirstCommit: Sendable {
    /// How long the commit may take before the leader reports it.
    private static let patience = Duration.seconds(10)

    let index: LogIndex
    private let start: MonotonicInstant
    private var isReported = false

    init(index: LogIndex, start: MonotonicInstant) {
        self.index = index
        self.start = start
    }

    /// Returns the voters that have not stored the entry, or `nil` if no report is due. There is one report per term.
    ///
    /// - Parameter contacts: When each other member last sent a message.
    mutating func report(
        by raft: Raft, contacts: [NodeID: MonotonicInstant], electionTimeout: Duration, now: MonotonicInstant
    ) -> MissingVoters? {
        guard !self.isReported, now - self.start >= Self.patience else { return nil }
        self.isReported = true
        var missing = MissingVoters()
        for server in raft.configuration.servers where server.role == .voter {
            let stored = server.id == raft.id ? raft.durableIndex : raft.peers.first { $0.id == server.id }?.match
            guard stored ?? .zero < self.index else { continue }
            let silence = server.id == raft.id ? .zero : now - (contacts[server.id] ?? self.start)
            if silence > electionTimeout * LeaderlessPeriod.timeoutsUntilSilent {
                missing.silent.append((server, silence))
            } else {
                missing.withoutEntry.append(server)
            }
        }
        return missing
    }
}
