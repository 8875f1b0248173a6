import ArgumentParser
import DqliteNode

/// `dqlite verify`, which looks for damage.
struct VerifyCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify",
        abstract: "Check all files of a stopped node.",
        discussion: """
            Checks the identity, the log, and every page of every database, and changes nothing. Prints one line for \
            each problem. The exit status is 0 only if there is none.
            """)

    @Option(help: "The directory of the node's data.", completion: .directory)
    var dataDir: String

    func run() async throws {
        let result = try DirectoryVerification(dataDirectory: self.dataDir)
        for problem in result.problems { print(problem) }
        for note in result.notes { print("note: \(note)") }
        guard result.problems.isEmpty else { throw ExitCode.failure }
        print("No damage found in \(self.dataDir) (databases: \(result.databaseCount), pages: \(result.pageCount)).")
    }
}
