import ArgumentParser
import DqliteClient
import DqliteNode

/// `dqlite sql`, which runs statements in a database of a running cluster.
struct SQLCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sql",
        abstract: "Run SQL statements in a database of a running cluster.",
        discussion: """
            On a terminal and without statements, this is a shell; enter .help there. Its commands, such as .import \
            for CSV files and .dump, also work in scripts and as the argument.

            The format tsv prints rows as tab-separated text, after a line with the names of the columns. NULL is \
            printed as NULL, and a BLOB as x'…'. In text, \\t, \\n, \\r, and \\\\ stand for a tab, a line feed, a \
            carriage return, and a backslash. Only json distinguishes all values.

            A script must be UTF-8, and must end its transactions. It stops at the first error. Earlier statements \
            remain committed, unless they belong to a transaction that you have started with BEGIN.

            With --watch, an empty line follows each result, except in JSON, which has one line for each result.

            With --at or --moment, the command needs no cluster. It restores the database from a continuous backup \
            into a private folder in TMPDIR, and can only read it.
            """)

    /// The most input that the command keeps, to begin again if the leader rejects the first statement.
    private static let maximumRepeatedInput = 16 << 20

    @OptionGroup var cluster: ClusterFlags<UndecidedMembers>

    @Argument(help: "The name of the database.")
    var name: String

    @Argument(help: "The statements, separated by semicolons. Without them, the command reads standard input.")
    var sql: String?

    @Option(help: "How to print rows. The default is table on a terminal, and tsv elsewhere.")
    var format: OutputFormat?

    @Flag(help: "Omit the line with the names of the columns.")
    var noHeader = false

    @Flag(
        help: """
            Print CSV without the apostrophe that keeps a spreadsheet from running text as a formula, and let .import \
            remove none.
            """)
    var raw = false

    @Flag(help: "Print all text of CSV in quotes, so that a spreadsheet can tell it from numbers and dates.")
    var quoteText = false

    @Flag(
        help: """
            Commit an open transaction after each 512 KiB of statements, and begin another one. Use this to import \
            more data than a single transaction can change.
            """)
    var splitTransactions = false

    @Flag(help: "Print the result of one query, and each new result, until you press Ctrl-C.")
    var watch = false

    @Option(
        help: ArgumentHelp(
            #"Read the database as it was at this time, such as 2026-03-01T02:15:00Z or "10 minutes ago"."#,
            valueName: "time"), transform: DqliteBackupTime.parse)
    var at: DqliteBackupTime?

    @OptionGroup(title: "The backup for --at") var backup: BackupFlags

    private var readsPast: Bool { self.at != nil || self.backup.moment != nil }
    /// The name with which a session opens the database.
    private var database: String { self.readsPast ? Self.copy.uri : self.name }

    var formatter: CellFormatter {
        let isTerminal = Terminal.isOutput
        return CellFormatter(
            format: self.format ?? (self.raw ? .csv : isTerminal ? .table : .tsv), isRaw: self.raw,
            isTerminal: isTerminal,
            quotesText: self.quoteText, showsHeader: !self.noHeader)
    }

    mutating func validate() throws {
        if self.readsPast {
            if self.at != nil, self.backup.moment != nil { throw ValidationError("give either --at or --moment") }
            guard !self.watch, self.cluster.members.isEmpty else {
                throw ValidationError("--at and --moment read a backup, so leave out --members and --watch")
            }
        } else {
            // The statements would otherwise run in the cluster.
            guard self.backup.isEmpty else { throw ValidationError("the flags for a backup need --at or --moment") }
            try self.cluster.findMembers(isRequired: true)
        }
        if self.raw, self.format ?? .csv != .csv { throw ValidationError("--raw needs --format csv") }
        if self.watch, self.sql == nil { throw ValidationError("--watch needs a query after the name of the database") }
        if self.watch, self.splitTransactions {
            throw ValidationError("--watch cannot be used with --split-transactions")
        }
    }

    func run() async throws { try await self.readsPast ? self.runOnPast() : self.runInCluster() }

    func runInCluster() async throws {
        if self.watch, let sql = self.sql {
            let watch = try QueryWatch(Self.bytes(ofArgument: sql), formatter: self.formatter)
            return try await self.cluster.withClient(of: self.name) { try await watch.run(with: $0) }
        }
        if self.sql == nil, Keyboard.isPresent, Terminal.isOutput {
            var shell = Shell(self)
            return try await shell.run()
        }
        var last: ScriptRunner?
        var input: [UInt8]? = []
        try await DatabaseFailure.repeatingOnce {
            await last?.isUntouched == true && input != nil
        } _: {
            try await self.withRunner(formatter: self.formatter) { runner in
                last = runner
                do { try await self.runScript(with: runner, after: &input) } catch {
                    await runner.reportChangedCells()
                    throw error
                }
                await runner.reportChangedCells()
            }
        }
    }

    /// - Parameter input: The bytes of standard input that were read before any statement had an effect, or `nil` if
    ///   they are not kept.
    private func runScript(with runner: ScriptRunner, after input: inout [UInt8]?) async throws {
        if let sql = self.sql {
            try await Self.run(argument: sql, with: runner)
        } else {
            if let input, !input.isEmpty { try await runner.run(input) }
            while await !runner.hasQuit, case let bytes = try await StandardStreams.input(), !bytes.isEmpty {
                let isKept = await runner.isUntouched && (input?.count ?? 0) + bytes.count <= Self.maximumRepeatedInput
                if isKept { input? += bytes } else { input = nil }
                try await runner.run(bytes)
            }
            try await runner.run([], isLast: true)
        }
        guard await !runner.databaseExists() else { return }
        // Scripts use statements such as SELECT 1 to wait for a cluster, so they must succeed without a database.
        let absence = await runner.absence
        guard await runner.hasStatements else {
            throw ScriptFailure("\(absence), and the input has no statements; pass the name first, and then the SQL")
        }
        StandardStreams.report("Warning: \(Terminal.safe(absence))")
    }

    /// Opens a session with the leader for the duration of `body`.
    func withRunner<Value: Sendable>(
        formatter: CellFormatter, _ body: (ScriptRunner) async throws -> Value
    ) async throws -> Value {
        try await self.cluster.withConnection(to: self.database) { connection in
            let value: Value = try await body(
                ScriptRunner(
                    connection: connection, database: self.database, formatter: formatter,
                    splitsTransactions: self.splitTransactions))
            // The runner itself reports a transaction that its input has left open.
            await connection.close()
            return value
        }
    }

    /// Moves SQL that begins with a comment behind `--`, where it is not taken for an option.
    static func protectingComment(in arguments: [String]) -> [String] {
        func isSQL(_ argument: String) -> Bool {
            let hasSpace = argument.prefix { $0 != "=" }.contains(where: \.isWhitespace)
            return argument.hasPrefix("-- ")
                || (argument.hasPrefix("--") && hasSpace && argument.contains(where: \.isNewline))
        }
        guard arguments.first == "sql", !arguments.contains("--"), let index = arguments.firstIndex(where: isSQL) else {
            return arguments
        }
        var others = arguments
        let sql = others.remove(at: index)
        return others + ["--", sql]
    }

    /// Returns the original bytes of an argument, in which Swift has replaced invalid UTF-8.
    private static func bytes(ofArgument sql: String) -> [UInt8] {
        let arguments = (0..<Int(CommandLine.argc)).compactMap { CommandLine.unsafeArgv[$0] }.map { start in
            (0...).prefix { start[$0] != 0 }.map { UInt8(truncatingIfNeeded: start[$0]) }
        }
        let bytes = arguments.last { String(decoding: $0, as: UTF8.self).utf8.elementsEqual(sql.utf8) }
        return bytes ?? Array(sql.utf8)
    }

    private static func run(argument sql: String, with runner: ScriptRunner) async throws {
        do throws(ScriptFailure) {
            try await runner.run(self.bytes(ofArgument: sql), isLast: true)
        } catch var failure {
            if failure.file == nil, !sql.utf8.contains(UInt8(ascii: "\n")) { failure.location = nil }
            throw failure
        }
    }
}
