/// The configuration of a client, which determines how it finds the leader of a cluster and how it retries calls.
public struct DqliteClientConfiguration: Hashable, Sendable {
    /// The pauses between attempts. They grow exponentially, and each is shortened by up to half at random.
    public struct RetryPolicy: Hashable, Sendable {
        /// The first pause.
        public var initialBackoff: Duration = .milliseconds(50)
        /// The longest pause.
        public var maximumBackoff: Duration = .seconds(1)
        /// The factor by which the pause grows after each attempt.
        public var backoffMultiplier = 2.0

        /// Creates a policy with the default values.
        public init() {}
    }

    /// The addresses of some nodes of the cluster. The client learns the others from the leader.
    public var seeds: [DqliteAddress]
    /// The name of the database. The first committed write creates the database.
    public var database: String
    /// The configuration of the connections. The client ignores the `callTimeout` in it, and uses ``callTimeout``
    /// instead. Its `connectTimeout` limits how far ``probeTimeout`` grows.
    public var connection = DqliteConnectionConfiguration()
    /// The time limit for a call, including all retries. ``DqliteCallOptions`` can override it for a single call.
    public var callTimeout: Duration = .seconds(5)
    /// The time limit for connecting to a node, and for asking it for the leader. The client asks all nodes
    /// concurrently, so a node that does not respond does not delay the search. Each time that a node exceeds the
    /// limit, it gets twice as long, up to the `connectTimeout` of ``connection``.
    ///
    /// The client thus adapts to a slow or distant link. If you reach the cluster through port forwarding, forward a
    /// port for each voter, list all of them in ``seeds``, and keep the default encoding.
    public var probeTimeout: Duration = .milliseconds(500)
    /// The interval at which the client asks the nodes for the leader while there is none. Each interval is shortened
    /// by up to half at random.
    public var pollInterval: Duration = .milliseconds(50)
    /// The interval at which the client checks whether the leader still responds while requests are in flight, and the
    /// time limit for each check. If a check fails, the client closes its connections to the leader. While the other
    /// voters still follow the leader, a check may take ten times as long. It never fails while bytes arrive, and gets
    /// at least four round trips.
    public var livenessTimeout: Duration = .seconds(1)
    /// The interval at which the client asks the leader for the members of the cluster. While it has no leader, it
    /// reads its store again at this interval.
    public var refreshInterval: Duration = .seconds(5)
    /// The pauses between attempts.
    public var retry = RetryPolicy()
    /// The largest number of idle connections that the client keeps open with the dqlite encoding. With the protobuf
    /// encoding, the client uses a single connection.
    public var maximumIdleConnections = 16
    /// The member that runs reads and live queries, for example the nearest one. The leader runs them while that member
    /// cannot. By default, the leader runs linearizable reads, and a random follower runs the others.
    public var preferredReader: DqliteAddress?

    /// Creates a configuration with the default values.
    ///
    /// - Parameters:
    ///   - seeds: The addresses of some nodes of the cluster.
    ///   - database: The name of the database.
    public init(seeds: [DqliteAddress], database: String) {
        self.seeds = seeds
        self.database = database
    }

    /// Returns a description of the first invalid setting, or `nil` if the configuration is valid.
    func problem(hasStore: Bool) -> String? {
        if self.seeds.isEmpty, !hasStore { return "seeds is empty; add the address of at least one node" }
        let durations: [(String, Duration)] = [
            ("callTimeout", self.callTimeout), ("probeTimeout", self.probeTimeout),
            ("pollInterval", self.pollInterval), ("livenessTimeout", self.livenessTimeout),
            ("retry.initialBackoff", self.retry.initialBackoff), ("refreshInterval", self.refreshInterval),
        ]
        for (name, duration) in durations where duration <= .zero { return "\(name) is not positive" }
        if self.retry.maximumBackoff < self.retry.initialBackoff {
            return "retry.maximumBackoff is below retry.initialBackoff"
        }
        if !(self.retry.backoffMultiplier >= 1) { return "retry.backoffMultiplier is below 1" }
        if self.maximumIdleConnections < 0 { return "maximumIdleConnections is negative" }
        return self.connection.problem
    }
}
