import ArgumentParser
import DqliteClient
import DqliteNode

/// `dqlite verify`, which looks for damage.
struct VerifyCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify",
        abstract: "Check all files of a stopped node, or compare all replicas of a running cluster.",
        discussion: """
            With --data-dir, checks the identity, the log, and every page of every database, and changes nothing. With \
            --members, all members check their own files, and one that finds damage begins its repair. Prints one \
            line for each problem. The exit status is 0 only if there is none.

            A line that starts with "note:" is no problem, but says what could not be checked. After a crash, \
            --data-dir can miss that the newest log segment or the term files were replaced with older versions.
            """)

    @Option(help: "The directory of a stopped node's data.", completion: .directory)
    var dataDir: String?

    @OptionGroup var cluster: ClusterFlags<OptionalMembers>

    @OptionGroup var extensions: SettingFlags<ExtensionSettings>

    func validate() throws {
        guard self.cluster.isAlternative(to: self.dataDir) else {
            throw ValidationError("give either --data-dir or --members")
        }
        guard self.dataDir != nil || self.extensions.values.isEmpty else {
            throw ValidationError("--extension needs --data-dir, because running members have their own extensions")
        }
    }

    func run() async throws {
        if let dataDir { return try self.verify(directory: dataDir) }
        let line = ProgressLine("Waiting for the members to read their files")
        defer { line.end() }
        let result = try await line.following(self.cluster) { status in
            let slowest = status.members.compactMap(\.verification).max { $0.total - $0.done < $1.total - $1.done }
            return slowest.map { ("The members read their files", $0) }
        } during: {
            try await ClusterVerification(
                members: self.cluster.members.flatMap(\.list).map(\.description), tls: try self.cluster.certificates())
        }
        line.end()
        for problem in result.problems { print(problem) }
        guard result.problems.isEmpty else { throw ExitCode.failure }
        print(result.summary)
    }

    private func verify(directory: String) throws {
        let line = ProgressLine("Reading the log")
        defer { line.end() }
        let result = try DirectoryVerification(
            dataDirectory: directory, definitions: try self.extensions.load(), work: line.work)
        line.end()
        for problem in result.problems { print(problem) }
        for note in result.notes { print("note: \(note)") }
        guard result.problems.isEmpty else { throw ExitCode.failure }
        print("No damage found in \(directory) (databases: \(result.databaseCount), pages: \(result.pageCount)).")
    }
}
