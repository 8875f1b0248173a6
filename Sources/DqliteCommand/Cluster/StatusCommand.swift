import ArgumentParser
import DqliteClient

/// `dqlite status`, which shows the state of a running cluster.
struct StatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the members of a cluster, their health, and the databases.",
        discussion: """
            Works without a leader. The exit status is 0 only if the cluster has a leader and all voters are healthy.
            The command asks all IP addresses of each name, and fails if they belong to several clusters.

            JSON has the keys healthy, needs_attention (whether --strict fails), summary, cluster, leader, \
            tolerable_failures, version (of the cluster), members, databases, continuous_backup, removed_nodes, and \
            unjoined_nodes. A key is absent if its value is unknown, and IDs are strings.

            A member has id, address, role, leader, automatic, health, problem, lag, last_contact_seconds, version \
            (its release), disk_free_bytes, disk_size_bytes, backup_age_seconds, backup_error, tls_mode, \
            certificate_expiry, security_warning, definition_warnings, failure_domain, weight, sqlite_version, and \
            warnings.

            A database has name, size_bytes, free_bytes, and file_bytes, which lacks the changes since the last \
            checkpoint.

            The continuous backup has location, stored_milliseconds (the newest restore point, since 1970), \
            oldest_milliseconds, lag_seconds, behind, and error.
            """)

    @OptionGroup var cluster: ClusterOptions

    @Option(help: "The output format. JSON is one line for each status.")
    var format = StatusFormat.table

    @Flag(help: "Show the status every second, until you press Ctrl-C.")
    var watch = false

    @Flag(help: "Also fail after any warning, for example about a missing member, a backup, or a certificate.")
    var strict = false

    func run() async throws {
        guard self.watch else {
            do {
                let (status, text) = try await self.report(on: self.cluster)
                // The exit status must not depend on whether the reader stops early.
                do { try show(text) } catch is ExitCode {}
                if self.strict ? !status.needsAttention : status.isHealthy { return }
            } catch let refusal as Refusal where self.format == .json {
                try show(jsonLine(StatusJSON(failure: refusal.description)))
            }
            throw ExitCode.failure
        }
        try await self.cluster.watch(in: self.format) { options in
            let (status, text) = try await self.report(on: options)
            return (text, status.members.map(\.address))
        } failure: {
            try jsonLine(StatusJSON(failure: $0))
        }
    }

    private func report(on options: ClusterOptions) async throws -> (DqliteClusterStatus, text: String) {
        let status = try await options.withCluster { try await $0.status() }
        if self.format == .json { return (status, try jsonLine(StatusJSON(status))) }
        // A silent member would delay the status again, and not every client may list the sessions.
        let responds = status.members.allSatisfy { $0.health == .healthy }
        let sessions = responds ? try? await options.withCluster { try await $0.sessions() } : nil
        return (status, status.text(notes: sessions?.stallNotes ?? [], isTerminal: Terminal.isOutput))
    }
}
