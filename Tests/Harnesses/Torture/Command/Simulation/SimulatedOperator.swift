import DqliteClient
import TestSupport
import TortureChecks

/// Lists the sessions of all clients, and now and then ends one. The histories show that the clients learn the right
/// outcomes.
struct SimulatedOperator {
    let client: DqliteClient
    let cluster: SimulatedCluster

    func run(seed: UInt64) async throws {
        var random = SeededRandom(seed: seed)
        let calm = Duration.seconds(random.pick([1, 4, 15]))
        while !self.cluster.run.isOver {
            try await self.cluster.run.rest(random.duration(upTo: calm))
            // All members can be down.
            guard let sessions = try? await self.client.cluster.sessions().sessions, !sessions.isEmpty else { continue }
            let locks = sessions.filter(\.holdsWriteLock).map { [$0.member, $0.database] }
            if Set(locks).count != locks.count || Set(sessions.map(\.id)).count != sessions.count {
                self.cluster.report(.node, "sessions share a write lock or an ID: \(sessions)")
            }
            let busy = sessions.filter { $0.isRunning || $0.isInTransaction }
            let candidates = random.once(in: 4) ? sessions : busy
            if !candidates.isEmpty { await self.end(random.pick(candidates)) }
        }
    }

    private func end(_ session: DqliteSessionList.Session) async {
        self.cluster.trace("the operator ends \(session)")
        guard (try? await self.client.cluster.endSession(session.id)) == true else { return }
        await self.cluster.count(session.holdsWriteLock ? .endedWriter : .endedSession)
        if (try? await self.client.cluster.sessions())?.sessions.contains(where: { $0.id == session.id }) == true {
            self.cluster.report(.node, "the session \(session.id) has not ended")
        }
    }
}

extension SimulatedCluster {
    /// Removes a node that keeps running, and gives it time to notice. It may join again if a fault restarts it.
    func removeWhileRunning(_ number: Int) async throws {
        guard (try? await self.administration.remove(UInt64(number))) != nil else { return }
        try await Task.sleep(for: .seconds(6))
    }
}
