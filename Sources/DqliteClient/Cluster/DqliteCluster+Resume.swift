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
        var (status, survey) = try await self.survey()
        guard status.leader == nil else { return [] }
        let absent: [DqliteClusterStatus.Member] = survey.awaitedVoters
        let awaited = Set(absent.map(\.id))
        guard !absent.isEmpty else {
            throw DqliteError(.noLeader, reason: "no node waits for an absent voter. \(status.summary)")
        }
        if let present = absent.first(where: { $0.health != .down && $0.health != .failing }) {
            throw DqliteError(
                .noLeader,
                reason: "node \(present.id) at \(present.address) is running, so no write has to be lost; check that "
                    + "the other nodes reach it, or stop it if you want to continue without it")
        }
        let end: ContinuousClock.Instant = .now + .seconds(10)
        // Several nodes can wait, and one that has just started does not say so yet.
        while status.leader == nil {
            guard ContinuousClock.now < end else { throw DqliteError(.noLeader, reason: status.summary) }
            for answer in survey.answers where !answer.awaited.isEmpty && answer.awaited.isSubset(of: awaited) {
                // Without a leader, the configuration can have old addresses, so use the one that has answered.
                try await self.withConnection(to: answer.address) { connection throws(DqliteError) in
                    _ = try await connection.ask(ResumeClusterRequest(), .defaults)
                }
            }
            do { try await Task.sleep(for: .milliseconds(100)) } catch { throw DqliteError(.cancelled) }
            (status, survey) = try await self.survey()
        }
        return absent
    }
}
