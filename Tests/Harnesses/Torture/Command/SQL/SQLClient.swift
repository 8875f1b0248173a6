import DqliteClient
import NodeProcess
import TestSupport
import TortureChecks

/// Decides when and where a client of ``SQLWorkload`` sends its units.
struct SQLClient {
    enum Role {
        case writer
        /// It sends all kinds of requests, but hardly ever changes the database.
        case reader
        /// It asks for the newest state, which exposes responses that were ahead of their commit.
        case poller
        /// It keeps an idle session on its node, even if that is no longer the leader, and wakes before a fault ends.
        case sleeper
    }

    let role: Role
    let round: SQLRound
    let end: Duration
    var random: SeededRandom

    private var now: Duration { self.round.run.clock.now }
    private var isOver: Bool { self.now > self.end || self.round.run.isOver || self.round.isFull || Task.isCancelled }

    mutating func run() async {
        while !self.isOver {
            let client = self.role == .poller ? 0 : self.random.below(self.round.clients.count)
            let encoding: DqliteConnectionConfiguration.Encoding =
                client == self.round.clients.count - 1 ? .dqlite : .protobuf
            if self.role == .poller || self.role != .sleeper && self.random.once(in: 3) {
                await self.use(
                    SQLSender(round: self.round, source: self.round.clients[client], encoding: encoding, client: client)
                )
            } else if let connection = try? await self.connect(encoding) {
                await self.use(SQLSender(round: self.round, source: connection, encoding: encoding, client: nil))
                await connection.close()
            } else {
                await pause(.milliseconds(200))
            }
        }
    }

    /// Opens a connection that stays with its node.
    private func connect(_ encoding: DqliteConnectionConfiguration.Encoding) async throws -> DqliteConnection {
        let address = try await self.round.clients[0].withConnection { $0.address }
        var configuration = self.round.workload.configuration(encoding).connection
        configuration.connectTimeout = .seconds(1)
        return try await DqliteConnection.connect(
            to: address, database: self.round.database, configuration: configuration, logger: self.round.workload.logger
        )
    }

    /// Sends some units through a session, or through a client without one.
    private mutating func use(_ sender: SQLSender) async {
        let hasSession = sender.client == nil
        var generator = SQLGenerator(
            seed: self.random.next(), changes: self.role == .writer ? 90 : 4, hasSession: hasSession,
            hasBatches: sender.encoding == .protobuf)
        // A session with settings or TEMP objects runs everything on its own connection.
        var plans = (0..<(hasSession ? self.random.pick([0, 0, 1, 3]) : 0)).map { _ in
            SQLPlan(.single, [generator.sessionChange()])
        }
        var refusals = self.role == .writer ? 1 : self.random.pick([1, 1, 2, 20])
        for _ in 0..<(self.role == .sleeper ? 200 : self.random.pick([5, 20, 60])) {
            if plans.isEmpty { await self.rest() }
            guard !self.isOver else { return }
            generator.knownVersion = self.round.knownVersion
            if plans.isEmpty, self.role == .sleeper, self.random.once(in: 2) { plans = [generator.trap()] }
            let plan = self.role == .poller ? SQLGenerator.poll : plans.popLast() ?? generator.next()
            let units = await sender.send(plan, self.manner(for: plan, of: sender))
            if hasSession, units.contains(where: \.leavesSessionInDoubt) || sender.isBroken { return }
            if sender.hasLostLeader { refusals -= 1 }
            if refusals == 0 { return }
            if self.role == .writer ? self.random.once(in: 3) : self.role == .reader && self.random.once(in: 12) {
                await self.sendOptimistically()
            }
            // The next read shows whether the response was ahead of its commit.
            if self.role == .reader, self.random.chance(75) {
                let poller = SQLSender(round: self.round, source: self.round.clients[0], encoding: .protobuf, client: 0)
                _ = await poller.send(SQLGenerator.poll, SQLSender.Manner(timeout: .milliseconds(500)))
            }
        }
    }

    private mutating func sendOptimistically() async {
        let client = self.random.below(2)
        let sender = SQLSender(
            round: self.round, source: self.round.clients[client], encoding: .protobuf, client: client)
        var generator = SQLGenerator(
            seed: self.random.next(), changes: self.role == .writer ? 90 : 4, hasSession: false, hasBatches: true)
        generator.knownVersion = self.round.knownVersion
        let plan = generator.optimistic()
        _ = await sender.send(plan, self.manner(for: plan, of: sender))
    }

    private mutating func rest() async {
        guard self.role == .sleeper else {
            // All clients wake at about the same times, so that even few requests meet the commits of others.
            let beat = Duration.milliseconds(min(50 + self.round.run.pace, 200))
            let next = beat * (Int(self.now / beat) + 1) + self.random.duration(upTo: .milliseconds(20))
            return await pause(self.random.once(in: 3) ? .zero : next - self.now)
        }
        let end = self.now + self.random.duration(upTo: .seconds(6))
        while !self.isOver {
            let faultEnd = self.round.run.faultEnd
            if faultEnd > self.now + .milliseconds(400) {
                return await pause(faultEnd - self.now - self.random.duration(upTo: .milliseconds(400)))
            }
            guard self.now < end else { return }
            await pause(min(end - self.now, .milliseconds(700)))
        }
    }

    private mutating func manner(for plan: SQLPlan, of sender: SQLSender) -> SQLSender.Manner {
        // Others must soon move on to a new leader.
        var manner = SQLSender.Manner(timeout: self.role == .sleeper ? .seconds(5) : .seconds(1))
        guard self.role != .poller else { return manner }
        if self.random.once(in: self.role == .writer && plan.form != .single ? 2 : 5) {
            manner.disturbances = self.random.next()
        }
        (manner.sharesCommits, manner.retries) = (self.random.once(in: 3), self.random.once(in: 2))
        guard plan.form == .single, case .query(let statement) = plan.requests[0], statement.kind == .read,
            sender.encoding == .protobuf, self.random.once(in: 4)
        else { return manner }
        manner.maximumLag = self.random.pick([.milliseconds(20), .seconds(1), .seconds(86_400)])
        manner.takesToken = self.random.once(in: 2)
        return manner
    }
}
