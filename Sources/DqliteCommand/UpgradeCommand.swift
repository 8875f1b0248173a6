import ArgumentParser
import DqliteClient

/// `dqlite upgrade`, which raises the version of a running cluster.
struct UpgradeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "upgrade",
        abstract: "Let a cluster use the newest formats, after all nodes run a new program.",
        discussion: """
            Afterwards, no node can be rolled back to an older program. Without this command, the cluster does the \
            same after --upgrade-delay. All members must be running.
            """)

    @OptionGroup var cluster: ClusterOptions

    private struct OldLeader: Error, CustomStringConvertible {
        let address: String

        var description: String { "the leader at \(self.address) supports only version 2; upgrade all nodes first" }
    }

    func run() async throws {
        let version = try await self.cluster.withConnection { connection in
            if let version = try await connection.raiseClusterVersion() { return version }
            throw OldLeader(address: try await connection.leader()?.address.description ?? "an unknown address")
        }
        print("The cluster has version \(version).")
    }
}
