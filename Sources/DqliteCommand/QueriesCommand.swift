import ArgumentParser
import QueryGeneration

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// `dqlite queries`, which generates typed Swift functions from SQL files without the build-tool plugin.
struct QueriesCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "queries",
        abstract: "Generate typed Swift functions from SQL files.",
        discussion: """
            A folder contains migrations (in Migrations), named statements (in Queries), and optionally \
            queries.conf. DqliteQueriesPlugin does the same while SwiftPM builds a target.
            """,
        subcommands: [GenerateQueriesCommand.self, CheckQueriesCommand.self, NewMigrationCommand.self])
}

/// The folder arguments that `generate` and `check` share.
struct QueryFolders: ParsableArguments {
    @Argument(help: "The folder that contains Migrations and Queries.")
    var folder = "."

    @Option(help: "The folder for generated files. The default is <folder>/Generated.")
    var output: String?

    var outputFolder: String { self.output ?? self.folder + "/Generated" }

    /// Generates code, and prints errors and warnings.
    func generate() throws -> QueryGeneration {
        ErrorOutput.reportCrashes()
        let result = try QueryFolder(self.folder).generate()
        for diagnostic in result.diagnostics { ErrorOutput.report(diagnostic) }
        if result.hasErrors { throw ExitCode.failure }
        return result
    }
}

struct GenerateQueriesCommand: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "generate", abstract: "Write the generated files.")

    @OptionGroup var folders: QueryFolders

    func run() throws {
        try QueryFolder.write(try self.folders.generate().files, to: self.folders.outputFolder)
    }
}

struct CheckQueriesCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check", abstract: "Check the SQL files, and fail if the generated files are stale.")

    @OptionGroup var folders: QueryFolders

    @Option(
        help: ArgumentHelp(
            "Also fail if the migrations would harm this release, which is a folder or a Git revision.",
            valueName: "deployed"))
    var against: String?

    func run() throws {
        let release: QueryGeneration = try self.folders.generate()
        if let deployed = self.against {
            guard try QueryFolder(self.folders.folder).check(release, against: deployed) else { throw ExitCode.failure }
            // A target that uses the plugin has no generated files.
            if self.folders.output == nil, !FileManager.default.fileExists(atPath: self.folders.outputFolder) { return }
        }
        let stale = try QueryFolder.staleFiles(release.files, in: self.folders.outputFolder)
        for path in stale { ErrorOutput.report("\(path): error: this file is stale; run \"dqlite queries generate\"") }
        if !stale.isEmpty { throw ExitCode.failure }
    }
}

struct NewMigrationCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "new-migration", abstract: "Create an empty migration with the next number.")

    @Argument(help: "The name of the migration, such as add_year.")
    var name: String

    @Option(help: "The folder that contains Migrations and Queries.")
    var folder = "."

    func run() throws {
        let names: [String] = (try? FileManager.default.contentsOfDirectory(atPath: self.folder)) ?? []
        let path: String = try QueryFolder(self.folder).createMigration(self.name)
        print(path)
        // This is no error, because a package without the plugin can keep its SQL files anywhere.
        if names.contains("Package.swift"), !names.contains(where: { $0.lowercased() == "migrations" }) {
            ErrorOutput.report(
                "\(path): warning: the plugin reads only the migrations inside a target; "
                    + "to create one there, add --folder Sources/TARGET")
        }
    }
}
