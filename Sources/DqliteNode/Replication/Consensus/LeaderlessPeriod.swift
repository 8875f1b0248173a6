package import DqliteRaft

/// The time since a voter last knew a leader, and the voters that have responded since then.
struct LeaderlessPeriod: Sendable {
    /// How long a cluster may have no leader before the node reports it.
    private static let patience = Duration.seconds(10)
    private static let interval = Duration.seconds(600)
    /// The number of election timeouts after which a voter that sends no message counts as silent. Without a leader,
    /// voters exchange messages in each election timeout.
    static let timeoutsUntilSilent = 5

    private let start: MonotonicInstant
    private var nextReport: MonotonicInstant
    /// When each voter last sent a message.
    private var contacts: [NodeID: MonotonicInstant] = [:]
    /// The voters that have another data directory than the one in the configuration.
    private var replaced: Set<NodeID> = []

    init(start: MonotonicInstant) {
        self.start = start
        self.nextReport = start + Self.patience
    }

    mutating func received(
        _ message: Message, from sender: NodeID, _ configuration: Configuration, now: MonotonicInstant
    ) {
        guard let server = configuration[sender] else { return }
        self.contacts[sender] = now
        if message.report.hasLostLog { self.record(sender, hasData: false) }
        guard case .requestVoteResult(let result) = message else { return }
        self.record(sender, hasData: server.accepts(result.directory))
    }

    mutating func record(_ voter: NodeID, hasData: Bool) {
        if hasData {
            self.replaced.remove(voter)
        } else {
            self.replaced.insert(voter)
        }
    }

    /// Returns the voters that cannot help to elect a leader, or `nil` if no report is due or the other voters form
    /// a majority.
    mutating func report(
        by id: NodeID, _ configuration: Configuration, electionTimeout: Duration, now: MonotonicInstant
    ) -> MissingVoters? {
        guard now >= self.nextReport else { return nil }
        let limit = electionTimeout * Self.timeoutsUntilSilent
        var missing = MissingVoters()
        for server in configuration.servers where server.role == .voter {
            let silence = now - (self.contacts[server.id] ?? self.start)
            if server.id != id, silence > limit {
                missing.silent.append((server, silence))
            } else if self.replaced.contains(server.id) {
                missing.replaced.append(server)
            }
        }
        let count = configuration.voters.count
        guard count - missing.silent.count - missing.replaced.count <= count / 2 else { return nil }
        self.nextReport = now + Self.interval
        return missing
    }
}

/// The voters without which a cluster cannot elect a leader or commit an entry.
package struct MissingVoters: Sendable {
    /// The voters that do not respond, and for how long.
    package var silent: [(server: Configuration.Server, duration: Duration)] = []
    /// The voters that respond, but have lost their data.
    package var replaced: [Configuration.Server] = []
    /// The voters that respond, but have not stored the entry that the leader must commit.
    package var withoutEntry: [Configuration.Server] = []
}
