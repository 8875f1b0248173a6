import DqliteEngine
import DqliteProtocol
import DqliteRaft
import Logging
import NIOCore

/// Keeps a cluster within the formats that all of its members support (rule 43). It decides only about versions above
/// the minimum, to which Raft raises a cluster by itself.
struct VersionRaiser: Sendable {
    let member: Membership
    /// How long all members must support a version before the cluster raises it by itself.
    let delay: Duration

    /// The versions that the members of a configuration support, as they have just reported them.
    struct Survey: Sendable {
        var configuration: Configuration
        /// Lacks the members that have not responded.
        var versions: [NodeID: ClusterVersion]

        /// The newest version that all members which have responded support.
        var common: ClusterVersion { self.versions.values.min() ?? .minimum }

        var isComplete: Bool { self.versions.count == self.configuration.servers.count }

        /// Returns why the cluster cannot have a version, or `nil` if it can.
        func obstacle(to version: ClusterVersion) -> String? {
            let obstacles = self.configuration.servers.compactMap { server -> String? in
                let name = "node \(server.id) at \(server.address)"
                guard let supported = self.versions[server.id] else { return "\(name) does not respond" }
                return supported < version ? "\(name) supports only version \(supported)" : nil
            }
            return obstacles.isEmpty ? nil : obstacles.joined(separator: ", ")
        }
    }

    /// Asks all members, including spares. An earlier greeting is not enough, because the member may have been stopped
    /// for a rollback since then.
    private func survey() -> EventLoopFuture<Survey> {
        let (configuration, loop) = (self.member.driver.view.configuration, self.member.peers.eventLoops.next())
        let others = configuration.servers.filter { $0.id != self.member.id }
        let greetings = others.map {
            self.member.greeting(at: self.member.transport.address(of: $0.id) ?? $0.address, on: loop)
        }
        return EventLoopFuture.whenAllComplete(greetings, on: loop).map { results in
            var survey = Survey(
                configuration: configuration, versions: [self.member.id: self.member.greeter.node.version])
            for case (let server, .success(let hello)) in zip(others, results)
            where hello.serverID == server.id.rawValue {
                // A spare receives no configuration, so it does not know its cluster.
                if hello.cluster == nil || hello.cluster == configuration.cluster {
                    survey.versions[server.id] = hello.supported
                }
            }
            return survey
        }
    }

    /// Raises the cluster to the version of this node, which must be the leader.
    func raise() async throws(EngineError) {
        let version = self.member.greeter.node.version
        guard self.member.driver.isServing else { throw .notLeader }
        guard self.member.driver.view.configuration.version < version else { return }
        guard let survey = try? await self.survey().get() else { throw .isStopping }
        if let obstacle = survey.obstacle(to: version) {
            let message = "cannot raise the cluster to version \(version): \(obstacle)"
            throw .rejected(FailureCode.error, message + "; upgrade, start, or remove such nodes")
        }
        try await self.member.driver.make(.member(.raise(version, supportedBy: Set(survey.versions.keys))))
    }

    /// Raises the version once all members have supported it for the configured time. Runs until the task is canceled.
    /// Followers keep the time too, so that a new leader does not begin again.
    func raiseWhenDue() async throws {
        var ready: (version: ClusterVersion, since: ContinuousClock.Instant)?
        while true {
            try await Task.sleep(for: min(.seconds(60), max(self.delay / 4, .milliseconds(100))))
            guard self.member.isMember, self.member.driver.view.configuration.version < self.member.greeter.node.version
            else { continue }
            let survey = try await self.survey().get()
            if let known = ready, survey.common < known.version { ready = nil }
            guard survey.isComplete, survey.common > survey.configuration.version else { continue }
            guard let (version, since) = ready else {
                ready = (survey.common, .now)
                self.member.logger.notice(
                    "All members support a newer version; the cluster will use it after the upgrade delay",
                    metadata: [
                        "dqlite.version": "\(survey.common)", "dqlite.delay": "\(Quantity.description(self.delay))",
                    ])
                continue
            }
            guard .now - since >= self.delay, self.member.driver.isServing else { continue }
            // A change that fails is proposed again later.
            self.member.driver.change(.member(.raise(version, supportedBy: Set(survey.versions.keys)))) { _ in }
        }
    }

    /// Returns `false` for a message with an entry that this node could not apply. If it stored such an entry, the
    /// leader would count on it, and the node could never start again.
    func supports(_ message: DqliteRaft.Message, from node: NodeID) -> Bool {
        guard case .appendEntries(let append) = message else { return true }
        let entry = append.entries.first { entry in
            guard entry.kind == .configuration else { return !entry.isApplicable }
            return ClusterVersion(rawValue: entry.data.first ?? 0) > self.member.greeter.node.version
        }
        guard let entry else { return true }
        self.member.greeter.log(
            PeerError.newerEntry(entry.index), about: self.member.transport.address(of: node) ?? "\(node)")
        return false
    }
}
