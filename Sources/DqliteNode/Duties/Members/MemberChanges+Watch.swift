import DqliteProtocol
import DqliteRaft
import Logging

extension MemberChanges {
    /// Warns about silent members and unlisted voters, and replaces absent voters. Runs until the task is canceled.
    func watchMembers(listedIn founders: Founders?) async throws {
        let consensus = self.consensus
        var silent = SilentMembers(electionTimeout: consensus.electionTimeout)
        var unlisted: (addresses: [String], since: ContinuousClock.Instant?) = ([], nil)
        while true {
            try await Task.sleep(for: max(.milliseconds(100), min(.seconds(1), consensus.replacementDelay / 4)))
            let report = try await self.member.reportOfRaft()
            silent.log(report, to: self.member.logger)
            await self.replaceAbsentVoter(report)

            // Warn only about a difference that lasts. A node that catches up passes through old configurations, and
            // the cluster needs a moment to record a member's new address.
            let addresses =
                founders?.unlistedVoters(in: self.member.driver.view.configuration, own: self.member.id) ?? []
            if addresses != unlisted.addresses { unlisted = (addresses, .now) }
            guard !addresses.isEmpty, let since = unlisted.since, .now - since >= .seconds(5) else { continue }
            unlisted.since = nil
            self.member.logger.warning(
                """
                The cluster has voters that this node's list of members lacks; add them to the list, or remove them \
                with "dqlite member remove"
                """, metadata: ["dqlite.members": "\(addresses.joined(separator: ", "))"])
        }
    }
}

extension Founders {
    /// Returns the addresses of the voters that this list lacks. If the list comes from DNS, only the number of members
    /// is reliable, so the result contains all voters if there are too many, and none otherwise.
    func unlistedVoters(in configuration: Configuration, own: NodeID) -> [String] {
        let voters = configuration.servers.filter { $0.role == .voter }
        if let discovery { return voters.count > discovery.count ? voters.map(\.address) : [] }
        return voters.filter { voter in voter.id != own && !self.list.contains { $0.address == voter.address } }
            .map(\.address)
    }
}
