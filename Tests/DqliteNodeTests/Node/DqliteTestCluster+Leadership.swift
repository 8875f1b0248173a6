import DqliteNode
import DqliteTesting

extension DqliteTestCluster {
    /// Lets a node lead. A single transfer may fail, because its target has only one election timeout to take over.
    func makeLeader(_ id: UInt64) async throws {
        while self.node(id)?.status?.isServing != true {
            try? await self.node(self.leader())?.transferLeadership(to: id)
            try await Task.sleep(for: .milliseconds(10))
        }
    }
}
