import DqliteClient
import DqliteNode
import DqliteSQL
import NIOCore

/// Runs the input of `dqlite sql` in one session, and prints the results.
actor ScriptRunner {
    private static let options = ShellSession.options
    /// The most files that `.read` can have open.
    private static let maximumDepth = 16
    /// The smallest number of inserts that is worth combining.
    private static let minimumBatch = 8

    private let connection: DqliteConnection
    private let database: String
    private let splitsTransactions: Bool
    private(set) var formatter: CellFormatter
    private var splitter = StatementSplitter()
    private var transaction = TransactionSplitter()
    /// The statements that have not been sent. Those of the first batch come first.
    private var changeBatch = ChangeBatch()
    private var insertBatch = InsertBatch()
    /// The statement that has run last, which is the one that failed if there is an error.
    private var last: ScriptStatement?
    /// Whether the input has contained a statement.
    private(set) var hasStatements = false
    /// Whether no statement has succeeded or returned rows yet, so that a new session can begin the input again.
    private(set) var isUntouched = true
    /// Whether the input has begun a transaction and not ended it, even if its statements failed or were skipped.
    private(set) var expectsTransaction = false
    /// Whether `.quit` has ended the input.
    private(set) var hasQuit = false
    /// The number of files that `.read` has open.
    private var depth = 0
    private var changes = CSVChanges()
    /// The progress of the outermost command that runs.
    private var progress: ProgressLine?

    init(connection: DqliteConnection, database: String, formatter: CellFormatter, splitsTransactions: Bool) {
        self.connection = connection
        self.database = database
        self.formatter = formatter
        self.splitsTransactions = splitsTransactions
    }

    var isInStatement: Bool { self.splitter.isIncomplete }
    var isInTransaction: Bool { self.transaction.begin != nil }
    private var session: ShellSession {
        ShellSession(connection: self.connection, isInTransaction: self.isInTransaction)
    }
    var absence: String { "the database \"\(self.database)\" does not exist" }

    /// Runs all statements that the bytes complete.
    ///
    /// - Parameter isLast: Whether the input ends here. It is an error if it leaves a transaction open.
    func run(_ bytes: [UInt8], isLast: Bool = false) async throws(ScriptFailure) {
        do throws(ScriptFailure) {
            try await self.runStatements(in: bytes, isLast: isLast)
            if isLast || self.hasQuit, let begin = self.transaction.begin {
                throw ScriptFailure(
                    "the input ends before the COMMIT of this transaction, so it was rolled back", at: begin.location)
            }
        } catch var failure {
            if let line = self.transaction.committedLine {
                failure.notes.append("--split-transactions has already committed the statements up to line \(line)")
            }
            if failure.cause?.isTableMissing == true, await !self.databaseExists() {
                failure.notes.append(self.absence)
            }
            throw failure
        }
    }

    private func runStatements(in bytes: [UInt8], isLast: Bool) async throws(ScriptFailure) {
        self.splitter.append(bytes)
        while !self.hasQuit, let statement = try await self.nextStatement() { try await self.run(statement) }
        // Do not keep statements for a larger batch, because more input may take long to arrive.
        try await self.sendBatches()
        guard isLast, !self.hasQuit, let statement = try self.splitter.finish() else { return }
        try await self.run(statement)
        try await self.sendBatches()
    }

    private func nextStatement() async throws(ScriptFailure) -> ScriptStatement? {
        do throws(ScriptFailure) { return try self.splitter.next() } catch {
            // Run the statements before the error, because the user of the shell can still commit them.
            try await self.sendBatches()
            throw error
        }
    }

    /// Says how many cells of CSV the results have changed since the last call.
    func reportChangedCells() {
        self.changes.report()
        self.changes = CSVChanges()
    }

    /// Forgets the input that has not run.
    func discardInput() {
        self.splitter = StatementSplitter()
        self.changeBatch = ChangeBatch()
        self.insertBatch = InsertBatch()
    }

    /// Continues the input for a transaction of an earlier session.
    func expectTransaction() { self.expectsTransaction = true }

    /// Reads the input after an error, and more bytes, without running them. Returns `true` if they have a statement.
    func skip(_ bytes: [UInt8]) -> Bool {
        var hasSkipped = false
        if self.last.take().map(TransactionSplitter.hidesBegin) == true { self.expectsTransaction = true }
        // The line editor's mode of the terminal turns line feeds into carriage returns.
        self.splitter.append(bytes.map { $0 == UInt8(ascii: "\r") ? UInt8(ascii: "\n") : $0 })
        do {
            while let statement = try self.splitter.next() {
                self.expectsTransaction =
                    TransactionSplitter.isOpen(after: statement)
                    ?? (self.expectsTransaction || TransactionSplitter.hidesBegin(statement))
                hasSkipped = true
            }
        } catch {
            // The input that cannot be read may begin a transaction.
            self.expectsTransaction = true
            hasSkipped = true
        }
        return hasSkipped || self.splitter.isIncomplete
    }

    /// Asks the node whether the transaction is still open, which is uncertain after an error or RELEASE.
    func checkTransaction() async throws(DqliteError) {
        guard self.isInTransaction else { return }
        do throws(DqliteError) {
            try await self.execute("BEGIN; ROLLBACK")
        } catch {
            guard error.code == .sqlite else { throw error }
            if error.server?.resultCodeName != "SQLITE_ABORT_ROLLBACK" { return }
        }
        self.transaction = TransactionSplitter()
    }

    /// Returns `false` if the node says that the database does not exist.
    func databaseExists() async -> Bool {
        // Only the mode `rwc` opens a missing database. The last mode in a URI counts.
        var uri = String(self.database.prefix { $0 != "#" })
        if !uri.hasPrefix("file:") { uri = "file:" + self.database.percentEncoded }
        do throws(DqliteError) {
            try await self.connection.openSession(database: uri + (uri.contains("?") ? "&" : "?") + "mode=ro").close()
            return true
        } catch {
            return error.server?.resultCodeName != "SQLITE_CANTOPEN"
        }
    }

    // MARK: Statements

    private func run(_ statement: ScriptStatement) async throws(ScriptFailure) {
        self.hasStatements = true
        self.last = statement
        if statement.isCommand { return try await self.runCommand(statement) }
        guard try self.admit(statement) else { return }
        if try await !self.collect(statement) {
            try await self.sendBatches()
            try await self.check(statement)
            try await self.timed { () async throws(ScriptFailure) in try await self.send(statement) }
        }
        self.transaction.note(statement)
        if statement.keyword == "RELEASE", self.transaction.begin?.keyword == "SAVEPOINT" {
            do { try await self.checkTransaction() } catch { throw ScriptFailure(error, at: statement.location) }
            self.expectsTransaction = self.isInTransaction
        }
        guard self.splitsTransactions, self.transaction.needsSplit, let begin = self.transaction.begin else { return }
        try await self.sendBatches()
        let hasKeys: Bool = try await self.session.hasForeignKeys()
        try await self.send(ScriptStatement("COMMIT", line: statement.line))
        self.transaction.noteSplit(after: statement)
        try await self.send(begin)
        // If the transaction has turned the keys off, its end turns them on, and their actions would then delete rows.
        if !hasKeys { try await self.send(ScriptStatement("PRAGMA foreign_keys = OFF", line: statement.line)) }
    }

    /// Adds a statement to a batch and returns `true`, unless it needs a request of its own.
    private func collect(_ statement: ScriptStatement) async throws(ScriptFailure) -> Bool {
        // Outside a transaction, each statement must be a commit of its own.
        guard self.isInTransaction, !self.formatter.showsTime else { return false }
        if self.insertBatch.add(statement) {
            if self.insertBatch.isFull { try await self.sendBatches() }
            return true
        }
        // A terminal shows the effect of each statement, and its user can commit those before an error.
        guard !self.formatter.isTerminal, self.connection.runsBatches, ChangeBatch.accepts(statement) else {
            return false
        }
        if self.insertBatch.statements.count >= Self.minimumBatch { try await self.sendBatches() }
        for insert in self.insertBatch.statements { self.changeBatch.add(insert) }
        self.insertBatch = InsertBatch()
        self.changeBatch.add(statement)
        if self.changeBatch.isFull { try await self.sendChanges() }
        return true
    }

    /// Rejects a statement that was meant for a transaction that has failed, because it would be committed on its own.
    ///
    /// - Returns: `false` for the ROLLBACK of such a transaction, which has nothing to do.
    private func admit(_ statement: ScriptStatement) throws(ScriptFailure) -> Bool {
        let hasFailed = self.expectsTransaction && !self.isInTransaction
        self.expectsTransaction = TransactionSplitter.isOpen(after: statement) ?? (hasFailed || self.isInTransaction)
        guard hasFailed, !["BEGIN", "SELECT", "VALUES"].contains(statement.keyword) else { return true }
        if TransactionSplitter.rollsBack(statement) { return false }
        throw ScriptFailure(
            self.expectsTransaction
                ? "the statement did not run, because its transaction has failed"
                : "the transaction has failed, so nothing was committed")
    }

    /// Rejects a statement whose success would be misleading.
    private func check(_ statement: ScriptStatement) async throws(ScriptFailure) {
        if self.transaction.committedLine != nil, TransactionSplitter.rollsBack(statement) {
            throw ScriptFailure("cannot roll back all of a transaction that was split", at: statement.location)
        }
        // If the semicolon before BEGIN is missing, SQLite can take that word for the alias of a table or column, and
        // the following statements would run without a transaction. That is the case if the text before the word
        // compiles.
        if let text = TransactionSplitter.textBeforeBegin(in: statement),
            (try? await self.connection.withPreparedStatement(text) { _ in }) != nil
        {
            throw ScriptFailure("a semicolon is missing before BEGIN", at: statement.location)
        }
        let checks = ["integrity_check", "quick_check", "foreign_key_check"]
        // A check of a missing database would report no problem. Allow it in an open transaction, which may be about to
        // create the database.
        if statement.keyword == "PRAGMA", !self.isInTransaction,
            SQLText.words(of: statement.text).contains(where: checks.contains), await !self.databaseExists()
        {
            throw ScriptFailure(self.absence, at: statement.location)
        }
    }

    private func send(_ statement: ScriptStatement) async throws(ScriptFailure) {
        var printer: ResultPrinter?
        defer { if let printer { self.changes = printer.changes } }
        do {
            let rows = try await self.connection.query(DqliteQuery(script: statement.text), options: Self.options)
            self.isUntouched = false
            if rows.columns.count > 0 {
                printer = ResultPrinter(columns: rows.columns.names, formatter: self.formatter, after: self.changes)
            }
            for try await row in rows {
                // A terminal can take many seconds for the rows that have already arrived.
                if Task.isCancelled { throw DqliteError(.cancelled) }
                try printer?.print(row)
            }
            try printer?.finish(isComplete: true)
            if printer == nil, self.formatter.isTerminal, ["UPDATE", "DELETE", "WITH"].contains(statement.keyword) {
                await self.reportChanges()
            }
        } catch let error as DqliteError {
            try? printer?.finish(isComplete: false)
            throw Self.failure(error, in: statement)
        } catch {
            throw error as? ScriptFailure ?? ScriptFailure("\(error)", at: statement.location)
        }
    }

    private static func failure(_ error: DqliteError, in statement: ScriptStatement) -> ScriptFailure {
        var failure = ScriptFailure(error, at: statement.location)
        if failure.message.unicodeScalars.contains("\u{a0}") {
            failure.notes.append("the text contains a no-break space, which does not separate words in SQL")
        }
        return failure
    }

    /// An error also undoes the statements before it, but it ends the script and its transaction anyway.
    private func sendChanges() async throws(ScriptFailure) {
        let statements = self.changeBatch.take()
        guard let first = statements.first, let last = statements.last else { return }
        let start = ContinuousClock.now
        defer { self.changeBatch.note(ContinuousClock.now - start, for: statements.count) }
        guard statements.count > 1 else { return try await self.send(first) }
        var batch = DqliteBatch()
        for statement in statements { batch.add(DqliteQuery(unsafeSQL: statement.text)) }
        do throws(DqliteError) { _ = try await self.connection.execute(batch, options: Self.options) } catch {
            guard let index = error.failedStatement, statements.indices.contains(index) else {
                throw ScriptFailure(error, at: ScriptFailure.lines(first.line, last.line))
            }
            throw Self.failure(error, in: statements[index])
        }
    }

    private func sendBatches() async throws(ScriptFailure) {
        try await self.sendChanges()
        let batch = self.insertBatch
        guard let first = batch.statements.first, let last = batch.statements.last else { return }
        self.insertBatch = InsertBatch()
        guard batch.statements.count >= Self.minimumBatch else {
            for statement in batch.statements { try await self.send(statement) }
            return
        }
        let query = DqliteQuery(script: batch.sql)
        if try await self.session.attempt(query, at: "lines \(first.line) to \(last.line)") { return }
        for statement in batch.statements { try await self.send(statement) }
    }

    /// Shows how many rows the last statement has changed, which reveals a missing WHERE.
    private func reportChanges() async {
        // An error here must not suggest that the statement has failed.
        guard let count = try? await self.session.texts("SELECT CAST(changes() AS TEXT)").first?.first else { return }
        StandardStreams.report("\(count) \(count == "1" ? "row" : "rows") changed")
    }

    private func timed(_ body: () async throws(ScriptFailure) -> Void) async throws(ScriptFailure) {
        let start = ContinuousClock.now
        try await body()
        guard self.formatter.showsTime else { return }
        StandardStreams.report("Time: \(((ContinuousClock.now - start) / .microseconds(100)).rounded() / 10) ms")
    }

    private func execute(_ sql: String) async throws(DqliteError) {
        _ = try await self.connection.execute(DqliteQuery(script: sql), options: Self.options)
    }

    // MARK: Commands

    private func runCommand(_ statement: ScriptStatement) async throws(ScriptFailure) {
        try await self.sendBatches()
        self.isUntouched = false
        do throws(ScriptFailure) {
            let command = try ShellCommand(statement.text)
            if command.name == .import { _ = try self.admit(statement) }
            try await self.run(command)
        } catch var failure {
            if failure.file == nil { failure.location = statement.location }
            throw failure
        }
    }

    private func run(_ command: ShellCommand) async throws(ScriptFailure) {
        let (arguments, pattern) = (command.arguments, command.pattern)
        let outer: ProgressLine? = self.progress
        let line: ProgressLine = outer ?? ProgressLine("Running .\(command.name)", after: .seconds(1))
        self.progress = line
        defer {
            self.progress = outer
            if outer == nil { line.end() }
        }
        switch command.name {
        case .tables:
            try await self.printLines(
                """
                SELECT name FROM (SELECT * FROM sqlite_schema UNION ALL SELECT * FROM sqlite_temp_schema)
                WHERE type IN ('table', 'view') AND name LIKE \(pattern) AND name NOT GLOB 'sqlite_*' ORDER BY name
                """)
        case .schema:
            try await self.printLines(
                """
                SELECT sql || ';' FROM (SELECT * FROM sqlite_schema UNION ALL SELECT * FROM sqlite_temp_schema)
                WHERE (tbl_name LIKE \(pattern) OR name LIKE \(pattern)) AND name NOT GLOB 'sqlite_*'
                """)
        case .indexes:
            try await self.printLines(
                """
                SELECT name FROM (SELECT * FROM sqlite_schema UNION ALL SELECT * FROM sqlite_temp_schema)
                WHERE type = 'index' AND tbl_name LIKE \(pattern) ORDER BY name
                """)
        case .mode where arguments.isEmpty: try StandardStreams.output(Array("\(self.formatter.format)\n".utf8))
        case .mode:
            guard arguments.count == 1, let format = OutputFormat(mode: arguments[0]) else {
                throw ScriptFailure("the format must be table, tsv, csv, json, list, or line")
            }
            self.formatter.format = format
            self.formatter.separator = nil
        case .headers: self.formatter.showsHeader = try command.isOn(current: self.formatter.showsHeader)
        case .timer: self.formatter.showsTime = try command.isOn(current: self.formatter.showsTime)
        case .separator:
            self.formatter.separator = try ShellCommand.separator(arguments.count == 1 ? arguments[0] : nil)
        case .read:
            guard arguments.count == 1 else { throw ScriptFailure("write .read FILE, with quotes if it has spaces") }
            try await self.read(arguments[0], work: line.work)
        case .dump:
            // An empty dump would pass for a backup.
            if !self.isInTransaction, await !self.databaseExists() { throw ScriptFailure(self.absence) }
            try await DatabaseDump(arguments: arguments, formatter: self.formatter, work: line.work)
                .run(in: self.session)
        case .import:
            let file = try CSVImport(arguments: arguments, formatter: self.formatter)
            try await self.timed { () async throws(ScriptFailure) in
                try await file.run(in: self.session, work: line.work)
            }
        case .help: try StandardStreams.output(Array(ShellCommand.help.utf8))
        case .quit, .exit:
            self.hasQuit = true
            guard arguments.allSatisfy({ $0 == "0" }) else { throw ScriptFailure("the input ends with a failure") }
        }
    }

    /// Runs a file up to its end, its `.quit`, or its first error.
    private func read(_ path: String, work: WorkProgress) async throws(ScriptFailure) {
        guard self.depth < Self.maximumDepth else {
            throw ScriptFailure("more than \(Self.maximumDepth) files read each other")
        }
        let outer = self.splitter
        self.splitter = StatementSplitter()
        self.depth += 1
        defer {
            self.splitter = outer
            self.depth -= 1
            self.hasQuit = false
        }
        do throws(ScriptFailure) {
            let file = try await InputFile(path: path, work: work)
            var isLast = false
            while !isLast, !self.hasQuit {
                let bytes = try await file.read()
                isLast = bytes.isEmpty
                try await self.runStatements(in: bytes, isLast: isLast)
            }
        } catch var failure {
            failure.file = failure.file ?? path
            throw failure
        }
    }

    /// Prints the first column as plain text.
    private func printLines(_ query: DqliteQuery) async throws(ScriptFailure) {
        let formatter = self.formatter
        try await self.session.forEachRow(of: query) { @Sendable row throws(ScriptFailure) in
            let text = Array(row.first?.bytes?.readableBytesView ?? ByteBufferView())
            try StandardStreams.output(formatter.lines(text + [UInt8(ascii: "\n")]))
        }
    }
}
