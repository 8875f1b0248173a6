import DqliteProtocol
import DqliteSQL

/// Asks a cluster again and again for its status, its sessions, and its costs, and keeps figures for plots.
package struct ClusterWatch: Sendable {
    /// The figures between two updates. Each is `nil` if no member has reported it.
    package struct Sample: Sendable {
        package let time = ContinuousClock.now
        /// The statements per second that change rows, and the queries.
        package var writes, reads: Double?
        /// The mean times of a statement, and of the replication of a log entry, in seconds.
        package var statementTime, commitTime: Double?
        /// The highest lag of a member, in entries.
        package var lag: Double?
        package var elections: Double?
    }

    private typealias Answer = (sessions: ListSessionsResponse, costs: ListCostsResponse)

    /// The time that the samples cover, and their highest number.
    package static let span = Duration.seconds(15 * 60)
    private static let maximumSamples = 1000
    /// The costs cover one or two such periods. A node remembers its longest calls for two.
    private static let periodOfCosts = Duration.seconds(30)
    /// How often the nodes list their databases, unless the leader changes.
    private static let periodOfDatabases = Duration.seconds(60)

    /// The status, or `nil` if no member has responded to the last update.
    package private(set) var status: DqliteClusterStatus?
    package private(set) var sessions = DqliteSessionList()
    package private(set) var costs = ClusterCosts()
    /// Why the status is missing, or else the sessions and the costs.
    package private(set) var problem: String?
    package private(set) var samples: [Sample] = []

    private var databases: (time: ContinuousClock.Instant, ofNodes: [UInt64: [DatabaseReport]])?
    private var term: UInt64?
    private var commits: [UInt64: (count: UInt64, nanoseconds: UInt64)] = [:]
    private var lastCosts: [String: ListCostsResponse] = [:]
    /// The costs of each member at the starts of the last two periods.
    private var periods: [(start: ContinuousClock.Instant, costs: [String: ListCostsResponse])] = []

    package init() {}

    /// Asks all members once, and adds a sample.
    package mutating func update(from cluster: DqliteCluster) async {
        var sample = Sample()
        (self.sessions, self.costs, self.problem) = (DqliteSessionList(), ClusterCosts(), nil)
        do throws(DqliteError) {
            let status: DqliteClusterStatus = try await self.survey(cluster, &sample)
            try await self.askForActivity(cluster, status, &sample)
        } catch {
            self.problem = error.server?.message ?? error.message ?? "\(error.code)"
        }
        self.samples = self.samples.suffix(Self.maximumSamples - 1).filter { sample.time - $0.time < Self.span }
        self.samples.append(sample)
    }

    private mutating func survey(_ cluster: DqliteCluster, _ sample: inout Sample) async throws(DqliteError)
        -> DqliteClusterStatus
    {
        var cluster: DqliteCluster = cluster
        if let (time, known) = self.databases, sample.time < time + Self.periodOfDatabases {
            cluster.knownDatabases = known
        }
        let earlier: DqliteClusterStatus? = self.status.take()
        let (status, survey) = try await cluster.survey()
        let reports: [NodeReport] = survey.answers.map(\.report)
        if cluster.knownDatabases == nil {
            self.databases = (sample.time, Dictionary(reports.map { ($0.serverID, $0.databases) }) { $1 })
        }
        // A few databases cost nothing to list.
        if status.leader != earlier?.leader ?? status.leader || status.databases.count < 100 { self.databases = nil }
        self.status = status
        sample.lag = status.members.compactMap(\.lag).max().map { Double($0) }
        let term: UInt64 = reports.map(\.term).max() ?? 0
        sample.elections = self.term.map { Double(term - min(term, $0)) }
        self.term = max(term, self.term ?? 0)
        let known = exchange(
            &self.commits, with: Dictionary(reports.map { ($0.serverID, ($0.commits, $0.commitNanoseconds)) }) { $1 })
        if let leader = status.leader, let old = known[leader], let new = self.commits[leader], new.count > old.count,
            new.nanoseconds >= old.nanoseconds
        {
            sample.commitTime = Double(new.nanoseconds - old.nanoseconds) / 1e9 / Double(new.count - old.count)
        }
        return status
    }

    private mutating func askForActivity(
        _ cluster: DqliteCluster, _ status: DqliteClusterStatus, _ sample: inout Sample
    ) async throws(DqliteError) {
        if let last = self.periods.last, sample.time >= last.start + Self.periodOfCosts {
            self.periods = [last, (self.samples.last?.time ?? sample.time, self.lastCosts)]
        }
        let recent: Duration = self.periods.first.map { sample.time - $0.start } ?? .zero
        let request = ListCostsRequest(databases: false, recentMilliseconds: UInt64(recent / .milliseconds(1)))
        let answers = try await cluster.withMembers(of: status) { connection throws(DqliteError) -> Answer in
            (try await connection.ask(ListSessionsRequest(), .defaults), try await connection.ask(request, .defaults))
        }
        self.sessions = DqliteSessionList(answers.map { ($0, $1.map(\.sessions)) })
        let earlier: [String: ListCostsResponse] = exchange(&self.lastCosts, with: [:])
        var total = StatementCosts()
        for (address, result) in answers {
            let start: ListCostsResponse? = self.periods.first?.costs[address]
            self.costs.add(result.map { start.map($0.costs.since) ?? $0.costs }, of: address)
            guard let costs = try? result.get().costs else { continue }
            self.lastCosts[address] = costs
            guard let gain = earlier[address].map(costs.since), gain.ageMilliseconds > 0 else { continue }
            total.add(gain.total)
            sample.count(gain)
        }
        if total.calls > 0 { sample.statementTime = Double(total.timeNanoseconds) / 1e9 / Double(total.calls) }
        if self.periods.isEmpty { self.periods = [(sample.time, self.lastCosts)] }
    }
}

extension ClusterWatch.Sample {
    /// Adds the statements of one member. Others than queries and changes of rows, such as COMMIT, do not count.
    fileprivate mutating func count(_ gain: ListCostsResponse) {
        var (reads, writes): (Double, Double) = (self.reads ?? 0, self.writes ?? 0)
        for account in gain.accounts {
            let rate = Double(account.costs.calls) * 1000 / Double(gain.ageMilliseconds)
            switch SQLText.words(of: account.text).first {
            case "select", "values": reads += rate
            case "with" where SQLText.onlyReads(account.text): reads += rate
            case "with", "insert", "replace", "update", "delete": writes += rate
            default: break
            }
        }
        (self.reads, self.writes) = (reads, writes)
    }
}
