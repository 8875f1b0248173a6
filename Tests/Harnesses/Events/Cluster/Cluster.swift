import DqliteLog
import DqliteNode
import DqliteRaft
import LogSimulation
import TestSupport

/// A cluster that runs in one process and in simulated time, with clients and with faults in its network, disks, and
/// processes. The same seed always produces the same run.
///
/// `@unchecked Sendable`: A simulation runs one event at a time.
final class Cluster: @unchecked Sendable {
    let seed: UInt64
    private(set) var plan: Plan
    let defect: Defect?
    var random: SeededRandom
    var now = VirtualTime.zero
    var queue = EventQueue()
    var network: Network
    private(set) var hosts: [Host] = []
    private var clients: [Client] = []
    private(set) var tenants: [Tenant] = []
    var checks: Checks
    var history = History()
    var counter: UInt64 = 0
    /// The exactly-once writes that nodes have received, by the IDs of their transactions.
    var writes: [UInt64: SentWrite] = [:]
    /// The newest database version in any response.
    private var newestVersion: UInt64 = 0
    private var lastElement: UInt64 = 0
    /// The secret of the cluster, or `nil` if it has none.
    let secret: [UInt8]?
    /// The bytes that attackers have recorded on connections between nodes.
    var recordings: [Recording] = []
    /// Whether the simulation injects faults.
    private(set) var injectsFaults = true
    var areClientsActive = true
    /// The drill that is running, or `nil` if there is none.
    var outage: Outage?
    /// The situations in which a node has waited for an operator, although no disk was restored.
    var waits: Set<Outage?> = []
    /// Whether clients send all requests to the leader, instead of searching for it.
    private(set) var directsClients = false
    /// Receives a description of each event.
    private let tracer: ((String) -> Void)?

    init(seed: UInt64, plan: Plan, defect: Defect? = nil, tracer: ((String) -> Void)? = nil) {
        self.seed = seed
        self.plan = plan
        self.defect = defect
        self.tracer = tracer
        // With this defect, nodes accept recorded greetings.
        self.secret = defect == .hasNoSecret ? nil : Array("the secret of the cluster".utf8)
        self.random = SeededRandom(seed: seed ^ 0x5eed)
        self.network = Network(count: plan.voters + plan.extraNodes)
        self.checks = Checks(plan: plan)
        for index in 0..<plan.voters + plan.extraNodes {
            let clock = DriftingClock(shown: self.random.below(1_000_000_000))
            let host = Host(index: index, seed: self.random.next(), plan: plan, clock: clock)
            host.logDisk.faults.ignoresSyncs = defect == .syncsNothing
            self.hosts.append(host)
        }
        let voters = self.hosts.prefix(plan.voters)
        let servers = voters.map { host in
            Configuration.Server(id: host.id, address: host.address, role: .voter, directory: host.identity)
        }
        let first = Entry(
            index: LogIndex(1), term: Term(1), kind: .configuration,
            data: Configuration(
                cluster: ClusterID(created: 1, number: 1), servers: servers,
                version: Self.firstVersion(seed: seed)
            ).encoded())
        self.checks.begin(with: first)
        for host in voters { Self.bootstrap(host, first, plan.log) }
        for host in self.hosts { self.start(host) }
        self.clients = (0..<plan.clients).map { Client(index: $0, cluster: self) }
        for client in self.clients { client.think() }
        self.tenants = Tenant.names.prefix(plan.usesEngine ? plan.tenants : 0).map { Tenant($0, in: self) }
        self.scheduleFaults()
    }

    /// Returns the stored version with which a cluster starts. In four of nine seeds, its leaders have to raise it.
    private static func firstVersion(seed: UInt64) -> ClusterVersion {
        min(ClusterVersion(rawValue: ClusterVersion.oldest.rawValue + UInt8(seed % 9)), .newest)
    }

    /// Writes the first entry of the cluster to the log of a machine.
    private static func bootstrap(_ host: Host, _ entry: Entry, _ configuration: LogConfiguration) {
        do {
            var log = try SteppedLog(
                fileSystem: host.logDisk, configuration: configuration, newLogID: UInt64(host.index) + 7)
            try log.save(HardState(term: entry.term))
            try log.offerNow { (log) throws(LogError) in try log.append([entry], ticket: 0) }
        } catch {
            preconditionFailure("a disk without faults failed: \(error)")
        }
    }

    /// The names of the databases of this run.
    var databases: [String] { [DatabaseFiles.database] + self.tenants.map(\.name) }

    var isTraced: Bool { self.tracer != nil }

    func trace(_ id: NodeID?, _ what: @autoclosure () -> String) {
        guard let tracer = self.tracer else { return }
        tracer("\(self.now) \(id.map { "node \($0)" } ?? "cluster"): \(what())")
    }

    /// Runs until the given time or until the first violation.
    func run(until end: VirtualTime) {
        while !self.checks.hasViolation, let (time, action) = self.queue.next(through: end) {
            self.now = time
            action()
        }
        if !self.checks.hasViolation { self.now = end }
    }

    func after(_ range: ClosedRange<VirtualTime>, _ action: @escaping () -> Void) {
        self.queue.add(at: self.now + self.random.time(in: range), action)
    }

    /// Ends all faults and prevents new ones.
    func stopFaults() {
        self.injectsFaults = false
        self.plan.disableFaults()
        self.network.heal()
        self.trace(nil, "all faults have stopped")
        for host in self.hosts {
            for disk in host.disks {
                disk.faults.capacity = .max
                disk.faults.writesToFailure = nil
                disk.faults.syncsToFailure = nil
            }
            if host.isPaused { host.resume(seed: self.random.next()) }
        }
    }

    // MARK: Messages

    func isOpen(from: Int, to: Int) -> Bool { self.network.isOpen(from: from, to: to, at: self.now) }

    /// Returns how long bytes on a connection take from one machine to another, or `nil` if they get lost.
    func transit(from: Int, to: Int) -> VirtualTime? {
        let plan = self.plan.network
        guard self.isOpen(from: from, to: to), !self.random.happens(onceIn: plan.loss) else { return nil }
        return Network.delay(plan, random: &self.random)
    }

    func send(_ message: PeerMessage, from: NodeID, to: NodeID) {
        let one = Int(from.rawValue) - 1
        var other = Int(to.rawValue) - 1
        // The threads of a real node can still take an earlier leader for the current one.
        if case .readIndex(.request) = message, self.injectsFaults, self.random.once(in: 2),
            let deposed = self.hosts.first(where: { $0.node?.leadingTerm != nil && $0 !== self.leader })
        {
            other = deposed.index
        }
        guard self.hosts.indices.contains(other), one != other else { return }
        let arrivals = self.network.arrivals(
            from: one, to: other, at: self.now, plan: self.plan.network, random: &self.random)
        let restores: Int = self.hosts[other].restores
        for arrival in arrivals {
            self.queue.add(at: arrival) { [unowned self, other] in
                let host = self.hosts[other]
                guard let node = host.node, host.restores == restores else { return }
                host.run(node) { node.driver.received(message, from: from) }
            }
        }
    }

    /// Sends a client's request to a node. Partitions do not block it, because they affect only the links between
    /// nodes.
    func sendRequest(_ request: Request, to target: Int) {
        if self.injectsFaults, self.random.once(in: 100) { return }
        self.after(self.plan.clientDelay) { [unowned self] in
            let host = self.hosts[target]
            guard let node = host.node else {
                return self.deliver(.notCommitted(leader: nil), to: request)
            }
            host.run(node) { [unowned self] in
                var request = request
                request.floor = self.newestVersion
                node.receive(request)
            }
        }
    }

    func respond(to request: Request, with response: Response, from host: Host) {
        if case .committed(_, let version) = response { self.checkOrder(of: request, version: version, on: host) }
        if self.injectsFaults, self.random.once(in: 100) { return }
        self.deliver(response, to: request)
    }

    /// Checks strict serializability: a response must reflect everything that any node returned before the request
    /// arrived.
    private func checkOrder(of request: Request, version: UInt64, on host: Host) {
        let transaction = request.transaction
        self.trace(host.id, "returns transaction \(transaction.id) at version \(version)")
        self.newestVersion = max(self.newestVersion, version)
        if !transaction.isReadOnly { self.checks.acknowledged(transaction.id) }
        if transaction.isReadOnly ? version < request.floor : version <= request.floor {
            self.checks.report(
                "node \(host.id) responded to transaction \(transaction.id) (\(request.reading)) with version "
                    + "\(version), but a node had returned version \(request.floor) before the request arrived")
        }
    }

    private func deliver(_ response: Response, to request: Request) {
        guard request.client >= 0 else { return self.finalReadCompleted(request, response) }
        if case .notCommitted = response, !request.transaction.isReadOnly {
            self.checks.rejected(request.transaction.id)
        }
        self.after(self.plan.clientDelay) { [unowned self] in
            self.clients[request.client].receive(response, to: request.transaction.id)
        }
    }

    /// Records the result of the final read, which has no client.
    private func finalReadCompleted(_ request: Request, _ response: Response) {
        if case .committed(let results, let version) = response {
            self.completed(request.transaction.id, .committed(results, version: version))
        }
    }

    func completed(_ id: UInt64, _ outcome: History.Outcome) {
        self.history.complete(id, outcome, at: self.now)
        switch outcome {
        case .committed: self.checks.count("requests committed")
        case .notCommitted: self.checks.count("requests not committed")
        case .unknown: self.checks.count("requests with an unknown outcome")
        }
    }

    /// Lets clients that have stopped send requests again.
    func resumeClients() {
        self.areClientsActive = true
        for client in self.clients { client.think() }
    }

    /// Runs a moment of a wait for responses. After half of its limit, clients are told the leader, because a slow one
    /// can miss it by chance for longer than that.
    ///
    /// - Returns: `false` if the wait has exceeded its limit.
    func serveClients(since start: VirtualTime, limit: VirtualTime) -> Bool {
        self.directsClients = (self.now - start) * 2 > limit
        defer { self.directsClients = false }
        self.run(until: self.now + .milliseconds(200))
        return self.now - start <= limit
    }

    var areClientsIdle: Bool { self.clients.allSatisfy(\.isIdle) && self.tenants.allSatisfy(\.isIdle) }

    func makeTransaction() -> Transaction {
        let shape = self.plan.shape
        let onlyReads = self.random.below(10) < self.plan.reads
        let steps = (0..<1 + self.random.below(4)).map { _ -> Step in
            let reads = onlyReads || self.random.once(in: 3)
            if self.random.once(in: 3) {
                let register = self.random.below(shape.registers)
                self.lastElement += 1
                return reads ? .readRegister(register) : .write(register: register, value: self.lastElement)
            }
            let list = self.random.below(shape.lists)
            self.lastElement += 1
            return reads ? .readList(list) : .append(list: list, element: self.lastElement)
        }
        return Transaction(id: self.history.nextID, steps: steps)
    }

    // MARK: Machines

    /// Starts the node of a machine. The machine may lose power during startup.
    func start(_ host: Host) {
        guard host.node == nil, host.lastingFault != .down else { return }
        let crashesDuringStart = self.injectsFaults && self.now > .zero && self.random.once(in: 4)
        if crashesDuringStart { self.random.pick(host.disks).faults.stepsToCrash = self.random.below(40) }
        do {
            let node = try Node(host, in: self)
            for disk in host.disks { disk.faults.stepsToCrash = nil }
            host.node = node
            host.waitsForLeaderSince = nil
            self.trace(host.id, "starts: \(node.summary)")
            node.pump()
        } catch {
            for disk in host.disks { disk.faults.stepsToCrash = nil }
            self.trace(host.id, "cannot start: \(error)")
            if host.disks.contains(where: \.isCrashed) {
                self.checks.count("crashes during startup")
                self.restart(host, power: true)
            } else if host.isDamaged, case LogError.damaged = error {
                self.awaitLeader(onDamaged: host)
                self.restart(host, power: false)
            } else if case LogError.noSpace = error {
                self.restart(host, power: false)
            } else {
                self.checks.report("node \(host.id) cannot start: \(error)")
            }
        }
    }

    /// Kills a process or cuts the power of its machine. The disk operations in progress are interrupted at a random
    /// step.
    ///
    /// - Parameter changeDisks: Changes the contents of the disks before the machine restarts.
    func crash(_ host: Host, power: Bool, changeDisks: () -> Void = {}) {
        guard let node = host.node else { return }
        self.trace(host.id, power ? "loses power" : "is killed")
        self.checks.count(power ? "power failures" : "kills")
        let operations = node.inProgress
        host.hasPower = !power
        host.end()
        for queue in Node.IOQueue.allCases.shuffled(using: &self.random) {
            guard let effect = operations[queue.rawValue] else { continue }
            for disk in host.disks { disk.faults.stepsToCrash = self.random.below(5) }
            effect()
        }
        changeDisks()
        self.restart(host, power: power)
        if !power { self.reportRefusals() }
    }

    /// Stops a process as SIGTERM does: it transfers its leadership, and waits for two pulses (rule 47).
    ///
    /// - Parameter stopped: Receives the time for which the node has waited for the pulses.
    func stop(_ host: Host, stopped: @escaping (VirtualTime) -> Void = { _ in }) {
        guard let node = host.node, !exchange(&node.isStopping, with: true) else { return }
        self.trace(host.id, "begins to stop")
        // The simulation runs one event at a time.
        nonisolated(unsafe) let stopped: (VirtualTime) -> Void = stopped
        @Sendable func leave() {
            let start: VirtualTime = self.now
            node.driver.append(
                .leave {
                    node.after(.zero) {
                        self.checks.count("clean stops")
                        node.inProgress[Node.IOQueue.witness.rawValue].take()?()
                        node.endsCleanly = true
                        self.crash(node.host, power: false)
                        stopped(self.now - start)
                    }
                })
        }
        host.run(node) {
            guard node.leadingTerm != nil else { return leave() }
            node.driver.append(.change(.transfer(nil)) { _ in node.after(.zero, leave) })
        }
    }

    func replaceDisks(of host: Host) {
        self.trace(host.id, "loses its disks")
        self.checks.count("lost disks")
        // With this defect, the new disks keep the identity of the lost ones.
        let identity = self.defect == .keepsIdentity ? host.identity : DirectoryID(rawValue: self.random.next())
        host.replaceDisks(identity: identity, plan: self.plan)
    }

    private func restart(_ host: Host, power: Bool) {
        for disk in host.disks { disk.failPower() }
        self.after(self.injectsFaults ? self.plan.crashes.downtime : .milliseconds(10)...(.milliseconds(100))) {
            [unowned self] in
            guard host.node == nil else { return }
            for disk in host.disks { disk.restart(killed: !power) }
            host.hasPower = true
            if self.random.happens(onceIn: self.plan.crashes.moves), self.mayMove(host) {
                self.counter += 1
                host.move(self.counter)
                self.trace(host.id, "moves to \(host.address)")
                self.checks.count("moves")
            }
            self.start(host)
        }
    }

    /// Returns `true` if a machine may get a new address. The node's log must contain the current configuration, and
    /// all members must still have the addresses in it. Otherwise, the nodes might never find each other again.
    private func mayMove(_ host: Host) -> Bool {
        guard let raft = self.leader?.node?.raft, raft.configurationIndex <= raft.commitIndex else { return false }
        // A node with empty disks knows no addresses.
        return host.promisedLog.lastIndex >= raft.configurationIndex && self.hosts.allSatisfy(\.isIntact)
            && raft.configuration.servers.allSatisfy { self.hosts[Int($0.id.rawValue) - 1].address == $0.address }
    }

    var leader: Host? {
        self.hosts.filter { $0.node?.leadingTerm != nil }.max { $0.node!.leadingTerm! < $1.node!.leadingTerm! }
    }

    /// Checks that no other node holds a lease when a leader is elected (rule 28).
    func checkLeases(against leader: Raft) {
        let term = leader.term
        // A lease outlasts its leader if the clock has stood still.
        for host in self.hosts where host.id != leader.id && !host.clock.hasStopped {
            guard let node = host.node, node.raft.term < term, let end = node.raft.leaseEnd, node.instant < end else {
                continue
            }
            self.checks.report(
                "node \(leader.id) is the leader in term \(term) while node \(host.id) holds a lease until \(end)")
        }
    }

    func changeClockDrift(of host: Host) {
        let drift = self.plan.crashes.clockDrift
        host.clock.drift(partsPerMillion: Int.random(in: -drift...drift, using: &self.random), from: self.now)
    }
}

extension Node {
    /// The state of the node, for debugging a failure.
    var summary: String {
        let raft = self.raft
        let checkpoints = self.storage.log.checkpoints.sorted { $0.key < $1.key }
            .map { "\($0.key) done \($0.value.done), intent \($0.value.intent)" }
        let members = raft.configuration.servers.map { "\($0.id) \($0.role)" }.joined(separator: ", ")
        let followers = raft.peers.map { peer in
            "\(peer.id) has \(peer.match)" + (peer.needsSnapshot ? " and needs a snapshot" : "")
                + (peer.isRecentlyActive ? "" : " (inactive)")
        }
        return "\(raft.role) in term \(raft.term), leader \(raft.leader.map(\.description) ?? "unknown"), log "
            + "\(self.storage.firstIndex)…\(raft.lastIndex), durable \(raft.durableIndex), "
            + "committed \(raft.commitIndex), applied \(self.database.applied)"
            + (self.driver.applier.obstacle.map { " (waits: \($0))" } ?? "")
            + (raft.isDamaged ? " (damaged)" : "") + (raft.isRestored ? " (restored)" : "")
            + ", pulse \(raft.durablePulse)" + (raft.awaitedVoters.isEmpty ? "" : ", awaits \(raft.awaitedVoters)")
            + (self.database.isOpen ? "" : " (not readable yet)")
            + ", checkpoints [\(checkpoints.joined(separator: "; "))], members [\(members)]"
            + (followers.isEmpty ? "" : ", followers [\(followers.joined(separator: ", "))]")
    }
}
