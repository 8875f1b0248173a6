import DqliteProtocol
import DqliteRaft
import Logging

extension MemberChanges {
    /// Warns about faulty, missing, and unlisted members, and replaces absent voters. Runs until the task is canceled.
    func watchMembers(listedIn founders: Founders?) async throws {
        let (consensus, logger) = (self.consensus, self.member.logger)
        var silent = FaultyMembers(.silence, electionTimeout: consensus.electionTimeout)
        var stalled = FaultyMembers(.stall, electionTimeout: consensus.electionTimeout)
        var unlisted = Lasting<[String]>([])
        var missing = Lasting(0)
        while true {
            try await Task.sleep(for: max(.milliseconds(100), min(.seconds(1), consensus.replacementDelay / 4)))
            let report = try await self.member.reportOfRaft()
            silent.log(report, to: logger)
            stalled.log(report, to: logger)
            await self.replaceAbsentVoter(report)

            guard let founders else { continue }
            let addresses = founders.unlistedVoters(in: self.member.driver.view.configuration, own: self.member.id)
            if unlisted.hasJustLasted(addresses), !addresses.isEmpty {
                logger.warning(
                    """
                    The cluster has voters that this node's list of members lacks; add them to the list, or remove \
                    them with "dqlite member remove"
                    """, metadata: ["dqlite.members": "\(addresses.joined(separator: ", "))"])
            }
            // A node that is not a member yet logs what it waits for.
            let count = self.member.isMember ? founders.missingMembers(of: self.member) : 0
            if missing.hasJustLasted(count), count > 0 {
                logger.warning(
                    "Fewer nodes than configured have the data; start the others",
                    metadata: ["dqlite.members": "\(founders.copies - count) of \(founders.copies)"])
            }
        }
    }
}

/// Tells a difference that lasts from one that passes. A node that catches up goes through old configurations, and the
/// cluster needs a moment to record a new member or a new address.
private struct Lasting<Value: Equatable> {
    private var value: Value
    private var since: ContinuousClock.Instant?

    init(_ value: Value) { self.value = value }

    /// Returns `true` once for each new value, when it has stayed the same for 5 seconds.
    mutating func hasJustLasted(_ value: Value) -> Bool {
        if exchange(&self.value, with: value) != value { self.since = .now }
        guard let since, .now - since >= .seconds(5) else { return false }
        self.since = nil
        return true
    }
}

extension Founders {
    /// Returns how many fewer nodes have the data than this list demands. For example, a node that ran alone before
    /// accepts writes immediately, although no other node has a copy yet. A listed spare is not missing.
    func missingMembers(of member: Membership) -> Int {
        // A spare and a removed node receive no configuration.
        guard self.role(of: member.address) != .spare, member.state.current.removal == nil else { return 0 }
        let present = member.driver.view.configuration.servers.count { server in
            guard server.role == .spare else { return !server.awaitsVote }
            // A node that joins is a spare at first too. Only that node knows that it wants a vote.
            let isJoining = server.id == member.id && server.directory == nil
            return !isJoining && (self.discovery != nil || self.list.contains { $0.address == server.address })
        }
        return max(0, self.copies - present)
    }

    /// Returns the addresses of the voters that this list lacks. If the list comes from DNS, only the number of members
    /// is reliable, so the result contains all voters if there are too many, and none otherwise.
    func unlistedVoters(in configuration: Configuration, own: NodeID) -> [String] {
        let voters = configuration.servers.filter { $0.role == .voter }
        if let discovery { return voters.count > discovery.count ? voters.map(\.address) : [] }
        return voters.filter { voter in voter.id != own && !self.list.contains { $0.address == voter.address } }
            .map(\.address)
    }
}
