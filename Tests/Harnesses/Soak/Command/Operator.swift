import DqliteClient
import NodeProcess
import SoakChecks
import TestSupport

/// Lists the sessions of all clients, and now and then ends one. The checks of the clients show that they lose nothing.
struct Operator {
    let run: SoakRun

    /// Runs until the task is canceled.
    func watch() async throws {
        var random = self.run.random(for: "operator")
        let cluster = DqliteCluster(members: self.run.cluster.nodes.map(\.address), logger: SoakRun.logger)
        while true {
            try await Task.sleep(for: .seconds(1))
            let list = try await self.run.tally.retrying { try await cluster.sessions() }
            let locks = list.sessions.filter(\.holdsWriteLock).map { [$0.member, $0.database] }
            guard Set(locks).count == locks.count else {
                throw HarnessFailure("two sessions hold one write lock: \(list)")
            }
            self.run.tally.record(.sessionList)
            guard !list.sessions.isEmpty, random.once(in: 5) else { continue }
            let busy = list.sessions.filter { $0.isRunning || $0.isInTransaction }
            let candidates = busy.isEmpty || random.once(in: 4) ? list.sessions : busy
            let id = candidates[random.below(candidates.count)].id
            try await self.run.tally.retrying { _ = try await cluster.endSession(id) }
            let rest = try await self.run.tally.retrying { try await cluster.sessions() }
            if rest.sessions.contains(where: { $0.id == id }) {
                throw HarnessFailure("the session \(id) has not ended")
            }
        }
    }
}
