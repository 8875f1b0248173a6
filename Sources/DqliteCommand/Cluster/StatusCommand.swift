import ArgumentParser
import DqliteClient

/// `dqlite status`, which shows the state of a running cluster.
struct StatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the members of a cluster, their health, and the databases.",
        discussion: """
            Works without a leader. The exit status is 0 only if the cluster has a leader and all voters are healthy.
            """)

    @OptionGroup var cluster: ClusterOptions

    @Option(help: "The form of the output. JSON is one line for each status.")
    var format = StatusFormat.table

    @Flag(help: "Show the status every second, until you press Ctrl-C.")
    var watch = false

    func run() async throws {
        guard self.watch else {
            do {
                let status = try await self.cluster.withCluster { try await $0.status() }
                // The exit status must not depend on whether the reader stops early.
                do { try show(self.text(status)) } catch is ExitCode {}
                if status.isHealthy { return }
            } catch let refusal as Refusal where self.format == .json {
                try show(jsonLine(StatusJSON(failure: refusal.description)))
            }
            throw ExitCode.failure
        }
        var options = self.cluster
        while true {
            var text: String
            do {
                let status = try await options.withCluster { try await $0.status() }
                text = try self.text(status)
                // The nodes on the command line may be the next ones to fail.
                options.members = self.cluster.members + status.members.compactMap { Addresses(argument: $0.address) }
            } catch let refusal as Refusal {
                text = self.format == .json ? try jsonLine(StatusJSON(failure: refusal.description)) : "\(refusal)\n"
            }
            if self.format == .table { text = Terminal.isOutput ? "\u{1b}[H\u{1b}[2J" + text : text + "\n" }
            try show(text)
            try await Task.sleep(for: .seconds(1))
        }
    }

    private func text(_ status: DqliteClusterStatus) throws -> String {
        self.format == .json ? try jsonLine(StatusJSON(status)) : status.text
    }
}

extension DqliteClusterStatus {
    /// The most databases that the table names.
    private static let listedDatabases = 8

    fileprivate var text: String {
        let hasBackups = self.members.contains { $0.backupAge != nil }
        let header = ["ID", "ADDRESS", "ROLE", "HEALTH", "LAG", "CONTACT", "VERSION", "DISK FREE"]
        let rows = self.members.map { member in
            let cells: [String?] = [
                "\(member.id)", member.address, self.role(of: member), "\(member.health)", member.lag.map { "\($0)" },
                member.lastContact.map(Self.age), member.version, member.freeDiskSpace.map(Self.size),
            ]
            return (cells + (hasBackups ? [member.backupAge.map(Self.age)] : [])).map { $0 ?? "-" }
        }
        var names = self.databases.prefix(Self.listedDatabases).map(\.name).joined(separator: ", ")
        if self.databases.count > Self.listedDatabases {
            names += ", and \(self.databases.count - Self.listedDatabases) more"
        }
        var lines: [String] = []
        for member in self.members {
            if let problem = member.problem { lines.append("\(member.address) is \(member.health): \(problem).") }
            if let warning = member.securityWarning { lines.append("\(member.address) warns: \(warning).") }
            if let mode = member.tlsMode, mode != "require" {
                lines.append("\(member.address) still accepts plain text (--tls-mode \(mode)).")
            }
            if let error = member.backupError {
                lines.append("\(member.address) has failed to save a backup: \(error).")
            }
        }
        // A node lists no databases until it has applied its log.
        if names.isEmpty { names = self.leader == nil ? "not known" : "none" }
        lines += ["Databases: \(names)", self.summary]
        return Terminal.table(header + (hasBackups ? ["BACKUP"] : []), rows) + "\n"
            + lines.map { Terminal.safe($0) + "\n" }.joined()
    }

    func role(of member: Member) -> String { member.id == self.leader ? "leader" : member.role.rawValue }

    private static func age(_ duration: Duration) -> String {
        let units: [(Duration, String)] = [
            (.seconds(86400), "days"), (.seconds(3600), "h"), (.seconds(60), "min"), (.seconds(1), "s"),
        ]
        let (unit, name) = units.first { duration >= $0.0 * 2 } ?? (.milliseconds(1), "ms")
        return "\(Int(duration / unit)) \(name) ago"
    }

    static func size(_ bytes: UInt64) -> String {
        let units = [(40, "TiB"), (30, "GiB"), (20, "MiB")]
        let (shift, name) = units.first { bytes >> $0.0 > 0 } ?? (10, "KiB")
        return "\((Double(bytes) / Double(1 << shift) * 10).rounded() / 10) \(name)"
    }
}
