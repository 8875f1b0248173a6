import Dqlite
import TestTraits
import Testing

@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct FirstLeaderClusterTests {
    /// The other copies may still be joining, and may have heard of the cluster only from its first leader.
    @Test(arguments: sized([20, 100], full: [0, 20, 50, 100, 200, 400]))
    func copiesBecomeReadyAlthoughTheFirstLeaderIsGone(milliseconds: Int) async throws {
        try await Copies.with(awaitsAll: false) { copies async throws in
            let (leader, followers) = try await copies.roles()
            try await copies[leader].addEvent()
            try await Task.sleep(for: .milliseconds(milliseconds))
            await copies.stop(leader)
            for follower in followers { #expect(try await copies[follower].eventCount() == 1) }
        }
    }
}
