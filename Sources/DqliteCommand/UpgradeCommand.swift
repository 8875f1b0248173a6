import ArgumentParser
import DqliteClient
import DqliteNode

/// `dqlite upgrade`, which raises the version of a running cluster.
struct UpgradeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "upgrade",
        abstract: "Let a cluster use the newest formats, after all nodes run a new release.",
        discussion: """
            Afterwards, no node can be rolled back to an older release. Without this command, the cluster does the \
            same after --upgrade-delay. All members must be running.
            """)

    @OptionGroup var cluster: ClusterOptions

    private struct OldLeader: Error, CustomStringConvertible {
        let address: String
        let version: Int

        var description: String {
            "the leader at \(self.address) supports only version \(self.version); upgrade all nodes first"
        }
    }

    func run() async throws {
        let version = try await self.cluster.withConnection { connection in
            // An older leader succeeds if the cluster has the newest version that it knows.
            let version = try await connection.raiseClusterVersion()
            if version >= DqliteNode.formats.upperBound { return version }
            let address = try await connection.leader()?.address.description
            throw OldLeader(address: address ?? "an unknown address", version: version)
        }
        print("The cluster has version \(version).")
    }
}
