import ArgumentParser
import CDqliteSQLite
import DqliteNode

/// The command-line tool `dqlite`.
@main
struct DqliteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "dqlite", abstract: "SQLite, replicated with Raft.",
        version: """
            dqlite \(DqliteNode.programVersion)
            formats \(DqliteNode.formats.lowerBound) to \(DqliteNode.formats.upperBound)
            SQLite \(String(cString: sqlite3_libversion()))
            """,
        subcommands: [
            NodeCommand.self, CertificatesCommand.self, StatusCommand.self, MemberCommand.self, TransferCommand.self,
            ResumeCommand.self, DatabaseCommand.self, SessionCommand.self, TopCommand.self, ConsoleCommand.self,
            SQLCommand.self, BackupCommand.self, RestoreCommand.self, ImportCommand.self, InspectCommand.self,
            VerifyCommand.self, SalvageCommand.self, RecoverCommand.self, UpgradeCommand.self, QueriesCommand.self,
        ])

    static func main() async {
        // On Linux, Swift reads the arguments from /proc. Without it, not even the name of the program is there.
        guard !CommandLine.arguments.isEmpty else {
            StandardStreams.report("Error: cannot read the arguments in /proc/self/cmdline; mount /proc")
            Self.exit(withError: ExitCode.failure)
        }
        await self.main(SQLCommand.protectingComment(in: Array(CommandLine.arguments.dropFirst())))
    }
}
