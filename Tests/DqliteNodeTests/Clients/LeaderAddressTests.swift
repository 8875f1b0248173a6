import DqliteClient
import DqliteTesting
import Logging
import TestTraits
import Testing

@Suite(.exclusive, .timeLimit(.minutes(2)))
struct LeaderAddressTests {
    /// The node itself rejects the linearizable read, and the engine rejects the write.
    @Test(arguments: [false, true])
    func followerNamesLeader(isWrite: Bool) async throws {
        var configuration = DqliteConnectionConfiguration()
        configuration.readConsistency = .stale(maximumLag: .seconds(3600))
        configuration.callTimeout = .seconds(30)
        let logger = Logger(label: "test")
        try await DqliteTestCluster.with { cluster in
            // The follower may not know the leader yet, and the leader may change.
            while true {
                let leader = try await cluster.leader()
                let follower = try #require(cluster.ids.first { $0 != leader })
                do {
                    try await DqliteConnection.withConnection(
                        to: cluster.addresses[Int(follower) - 1], database: "test", configuration: configuration,
                        logger: logger
                    ) { connection in
                        _ = try await connection.execute(
                            isWrite ? "CREATE TABLE IF NOT EXISTS t (a)" : "SELECT 1",
                            options: .init(readConsistency: isWrite ? nil : .linearizable))
                    }
                } catch let error as DqliteError {
                    if error.code == .notLeader, error.leaderHint == cluster.addresses[Int(leader) - 1] { return }
                }
                try await Task.sleep(for: .milliseconds(20))
            }
        }
    }
}
