import DqliteProtocol

extension DqliteCluster {
    /// Lets a cluster that waits for absent voters continue without them, and waits until it has a leader.
    ///
    /// **The writes that only the absent voters have are lost,** so start these voters instead if you can. This needs
    /// a majority of the voters, and the right to administer. See `docs/recovery.md`.
    ///
    /// - Returns: The voters that the cluster has given up. If it already has a leader, there are none.
    /// - Throws: An error with the reason if the cluster has no leader for another reason, or if an awaited voter
    ///   responds to this call with its data.
    @discardableResult
    public func resume() async throws(DqliteError) -> [DqliteClusterStatus.Member] {
        let (status, answers) = try await self.survey()
        guard status.leader == nil else { return [] }
        let waiting: [ClusterSurvey.Answer] = answers.filter { $0.report.members.contains(where: \.awaited) }
        let awaited: [UInt64] = waiting.flatMap { $0.report.members.filter(\.awaited).map(\.serverID) }
        let absent: [DqliteClusterStatus.Member] = status.members.filter { awaited.contains($0.id) }
        guard !absent.isEmpty else {
            throw DqliteError(.noLeader, reason: "no node waits for an absent voter. \(status.summary)")
        }
        if let present = absent.first(where: { $0.health != .down && $0.health != .failing }) {
            throw DqliteError(
                .noLeader,
                reason: "node \(present.id) at \(present.address) is running, so no write has to be lost; check that "
                    + "the other nodes reach it, or stop it if you want to continue without it")
        }
        // Without a leader, the configuration can have old addresses, so use those that have answered.
        for address in waiting.map(\.address) {
            do throws(DqliteError) {
                try await self.withConnection(to: address) { connection throws(DqliteError) in
                    _ = try await connection.ask(ResumeClusterRequest(), .defaults)
                }
            } catch {
                if error.isDenied || error.code == .cancelled { throw error }
                throw DqliteError(.noLeader, reason: "\(address) does not resume, because \(Self.reason(for: error))")
            }
        }
        _ = try await self.statusWithLeader()
        return absent
    }
}
