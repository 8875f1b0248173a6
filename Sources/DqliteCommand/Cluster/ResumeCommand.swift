import ArgumentParser
import DqliteClient

/// `dqlite resume`, which ends the wait of a cluster for absent voters.
struct ResumeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "resume", abstract: "Let a cluster that waits for an absent voter continue without it.",
        discussion: """
            A cluster waits if an absent voter may have newer data than those that run, and "dqlite status" then names \
            it. Start that voter if you can. This command loses nothing unless a data directory was restored. \
            Otherwise, it loses the writes that only that voter has. If the voter returns with such writes, it stops \
            and keeps them.

            A majority of the voters must be running. If the cluster has a leader, nothing changes.

            If too many voters have started with --restored, all voters must be running. The cluster then continues \
            with the newest of their logs.
            """)

    @OptionGroup var cluster: ClusterOptions

    func run() async throws {
        guard let absent = try await self.cluster.withCluster({ try await $0.endWait() }) else {
            return try show("The cluster has a leader, and waits for no node.\n")
        }
        guard !absent.isEmpty else {
            return try show("The cluster continues with the newest log. Restart its nodes without --restored.\n")
        }
        try show("The cluster continues without \(absent.map { "node " + $0.name }.joined(separator: " and ")).\n")
    }
}
