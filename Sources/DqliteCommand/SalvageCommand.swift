import ArgumentParser
import DqliteNode

/// `dqlite salvage`, which saves what is intact in a damaged data directory.
struct SalvageCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "salvage",
        abstract: "Save what is intact of a stopped node's databases as SQLite files.",
        discussion: """
            Use this if no healthy replica or backup exists. It combines the database files with the log, leaves out \
            rows on damaged pages, and reports what is missing or could not be verified. It does not change the data \
            directory. Check the files, and then pass their folder to "dqlite import --all".

            The exit status is 0 if nothing is known to be lost, 2 if something is, and 1 after an error.

            Rows whose table is not known go to the table lost_and_found. Rows with the same "root" belong together, \
            "id" is the rowid, and c1, c2, and so on are the stored values. Rows without an "id" come from a table \
            without rowids, or from an index.

            In a damaged database, a full-text index is built again from the remaining content. Other virtual tables, \
            and full-text tables without content, are left out, but the tables that stored their data remain. Run \
            ANALYZE again if you use it.
            """)

    @Option(help: "The directory of the node's data.", completion: .directory)
    var dataDir: String

    @Argument(
        help: "A new or empty directory, which receives a file NAME.db for each database.", completion: .directory)
    var outputDir: String

    @OptionGroup var extensions: SettingFlags<ExtensionSettings>

    func run() throws {
        let line = ProgressLine("Reading the log")
        defer { line.end() }
        let salvage = try DirectorySalvage(
            dataDirectory: self.dataDir, output: self.outputDir, definitions: try self.extensions.load(),
            work: line.work
        ) { line.print($0) }
        if salvage.hasLoss { throw ExitCode(2) }
    }
}
