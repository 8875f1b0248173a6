import DqliteMembership
import DqliteRaft
import DqliteTransport
import Logging

/// Makes this node a member of its cluster, and keeps its identity and the addresses of the members current.
struct Enrollment: Sendable {
    let member: Membership
    let directory: DataDirectory
    /// The nodes with which this node forms a cluster, or `nil` if there is no such list.
    let founders: Founders?
    let start: DqliteNodeConfiguration.Start
    /// The time for which the node promises a leader not to vote for another node.
    let promise: Duration
    /// Whether the node connects to the members by their host names, rather than with a function of the program.
    let resolvesHosts: Bool
    /// Whether the node creates a cluster of its own if it has none.
    let bootstraps: Bool
    /// The backup locations, or `nil` if the node has none, or has started as a member of a cluster.
    let backups: EarlierBackups?
    /// The decision of a node that has restarted as the only voter, or `nil` if it needs none.
    let onlyVoter: OnlyVoter?
    /// The reason why the node waits for an operator before it creates or leads a cluster.
    let obstacle = Watchers<String?>(nil)

    private var joining: Joining { Joining(member: self.member, directory: self.directory, founders: self.founders) }

    /// Returns addresses of members. If all members have new addresses, they find each other there.
    func seeds() async -> [String] {
        await self.founders?.refreshed().list.map(\.address) ?? self.start.addressesToJoin
    }

    /// Forms or joins a cluster if the configuration says so, and waits until the node is a member.
    func enter() async throws {
        if let onlyVoter {
            let responses = await self.greet(Set(await self.seeds()))
            try self.checkRunsAloneRightly(beside: responses)
            try await onlyVoter.decide(after: responses, obstacle: self.obstacle)
        }
        if self.founders != nil || self.bootstraps {
            try await withThrowingTaskGroup(of: Void.self) { group in
                if let backups { group.addTask { try await backups.watch() } }
                defer { group.cancelAll() }
                guard let founders else { return try await self.bootstrap() }
                try await Forming(
                    founders: founders, joining: self.joining, backups: self.backups, report: self.report
                ).run()
            }
        } else if case .join(_, let role) = self.start, try await self.joining.isNeeded {
            try await self.joining.enter(as: role.server) { self.start.addressesToJoin }
        }
        // The only voter becomes the leader in almost no time. In a larger cluster, the node is ready without a leader.
        try await self.member.state.wait(until: { $0.isServing || !self.member.isAlone })
    }

    /// Creates a cluster of this node alone once its backup locations allow that. A leader that still has the node as a
    /// member can contact it first.
    private func bootstrap() async throws {
        guard let backups else { return }
        defer { self.report(.nothing) }
        while self.member.greeter.cluster == nil {
            let finding: EarlierBackups.Finding = backups.finding.current
            self.report(finding)
            let cluster = ClusterID.newEmpty()
            guard finding == .nothing, self.member.greeter.found(cluster) else {
                try await backups.finding.wait(until: { $0 != finding }, atMost: .seconds(1))
                continue
            }
            self.member.driver.append(.form(self.member.greeter.node.firstConfiguration(of: cluster)))
        }
        try await self.member.waitForConfiguration(as: .voter)
    }

    /// Shows what the backup locations have in the status, and logs when that changes.
    private func report(_ finding: EarlierBackups.Finding) {
        let reason: String? = if case .obstacle(let reason) = finding { reason } else { nil }
        var former: String?
        self.obstacle.change { former = exchange(&$0, with: reason) }
        guard let reason, reason != former else { return }
        self.member.logger.error("This node creates no cluster", metadata: ["reason": "\(reason)"])
    }

    /// Whether the node is a member that would join its cluster again after a removal.
    var mayReturn: Bool {
        self.member.isMember && (self.founders != nil || !self.start.addressesToJoin.isEmpty)
    }

    func returnAfterRemoval() async throws {
        let role = self.founders?.role(of: self.member.address) ?? self.start.roleToJoin
        try await self.joining.returnAfterRemoval({ await self.seeds() }, as: role)
    }

    /// Removes this node from the cluster, unless it is the only member.
    func leave() async throws {
        let others = self.member.driver.view.configuration.servers.filter { $0.id != self.member.id }
        if !others.isEmpty { try await self.joining.leave(others.map(\.address)) }
    }

    /// Keeps the members' addresses in the cluster's configuration up to date. Runs until the task is canceled.
    func keepAddresses() async throws {
        while true {
            let view = self.member.driver.view
            // Followers connect to each other only for an election, and DNS may have failed together with the leader.
            for server in view.configuration.servers where self.resolvesHosts {
                if let host = DqliteAddress(server.address)?.host { HostResolver.shared.remember(host) }
            }
            for change in self.member.transport.keepAddresses(in: view.configuration, isLeader: view.role == .leader) {
                // A change that fails is proposed again later.
                self.member.driver.change(.member(change)) { _ in }
            }
            if view.configuration.servers.contains(where: { $0.lastMove != nil }) {
                let driver: RaftDriver = self.member.driver
                self.member.greeter.confirm(try await blocking { driver.inspect { $0.raft.confirmedConfiguration } })
            }
            if view.role != .leader, let own = view.configuration[self.member.id], own.address != self.member.address {
                for seed in await self.seeds() where seed != self.member.address {
                    _ = try? await self.member.introduce(to: seed)
                }
            }
            // A single node becomes the leader immediately, and should have its address before others join it.
            let hasMoved = self.member.isAlone && view.configuration[self.member.id]?.address != self.member.address
            try await Task.sleep(for: hasMoved ? .milliseconds(10) : .seconds(1))
        }
    }

    /// Waits until a longer promise from before this start has expired, and saves the current one. Otherwise, the next
    /// start would also wait for the longer promise.
    func shortenPromise(from former: Duration) async throws {
        guard former > self.promise else { return }
        try await Task.sleep(for: former)
        _ = try await blocking {
            try self.directory.setIdentity(
                nodeID: self.member.id.rawValue, address: self.member.address, promise: self.promise)
        }
    }
}

extension Greeter.Node {
    /// Returns the configuration of a new cluster whose only member is this node.
    func firstConfiguration(of cluster: ClusterID) -> Configuration {
        let server = Configuration.Server(
            id: NodeID(self.id), address: self.address, role: .voter, directory: self.directory)
        return Configuration(cluster: cluster, servers: [server], version: self.version).withAutomaticRoles
    }
}
