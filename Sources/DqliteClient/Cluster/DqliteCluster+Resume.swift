import DqliteProtocol

extension DqliteCluster {
    /// Lets a cluster that waits for absent voters continue without them, and waits until it has a leader.
    ///
    /// This loses nothing unless a data directory was restored. **Otherwise, the writes that only the absent voters
    /// have are lost,** so start these voters instead if you can. It needs a majority of the voters, and the right to
    /// administer. See `docs/recovery.md`.
    ///
    /// If too many voters have started with `--restored`, this continues with the newest log once all voters respond.
    ///
    /// - Returns: The voters that the cluster has given up. If it already has a leader, there are none.
    /// - Throws: An error with the reason if the cluster has no leader for another reason, or if an awaited voter
    ///   responds to this call with its data.
    @discardableResult
    public func resume() async throws(DqliteError) -> [DqliteClusterStatus.Member] { try await self.endWait() ?? [] }

    /// Does the same as ``resume()``, but returns `nil` if the cluster already has a leader.
    package func endWait() async throws(DqliteError) -> [DqliteClusterStatus.Member]? {
        var (status, survey) = try await self.survey()
        guard status.leader == nil else { return nil }
        let absent: [DqliteClusterStatus.Member] = try Self.votersToGiveUp(status, survey)
        // Each of these starts again after its request, so it must not get a second one.
        var stranded = Set(absent.isEmpty ? survey.strandedVoters.map(\.report.serverID) : [])
        // They may then wait for a member that runs, but cannot answer as a voter.
        let dispensable = Set(absent.map(\.id)).union(survey.membersWithoutVote)
        let end: ContinuousClock.Instant = .now + .seconds(stranded.isEmpty ? 10 : 20)
        // Several nodes can wait, and one that has just started does not say so yet.
        while status.leader == nil {
            guard ContinuousClock.now < end else { throw DqliteError(.noLeader, reason: status.summary) }
            for answer in survey.answers {
                let waits: Bool = !answer.awaited.isEmpty && answer.awaited.isSubset(of: dispensable)
                guard stranded.remove(answer.report.serverID) != nil || waits else { continue }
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

    /// Returns the awaited voters, which are none if the cluster only lacks the votes of renewed directories.
    ///
    /// - Throws: An error if resuming would not help, or if the operator has a better way.
    private static func votersToGiveUp(_ status: DqliteClusterStatus, _ survey: ClusterSurvey) throws(DqliteError)
        -> [DqliteClusterStatus.Member]
    {
        let absent: [DqliteClusterStatus.Member] = survey.awaitedVoters
        guard !absent.isEmpty || !survey.strandedVoters.isEmpty else {
            throw DqliteError(.noLeader, reason: "no node waits for an absent voter. \(status.summary)")
        }
        if absent.isEmpty, let down = status.members.first(where: { $0.role == .voter && $0.health == .down }) {
            throw DqliteError(
                .noLeader,
                reason: "node \(down.id) at \(down.address) may have the newest log, so start it first; if it is "
                    + #"lost forever, see "A majority is lost" in docs/recovery.md"#)
        }
        let others = absent.filter { !survey.membersWithoutVote.contains($0.id) }
        if let present = others.first(where: { $0.health != .down && $0.health != .failing }) {
            throw DqliteError(
                .noLeader,
                reason: "node \(present.id) at \(present.address) is running, so no write has to be lost; check that "
                    + "the other nodes reach it, or stop it if you want to continue without it")
        }
        return absent
    }
}
