import DqliteClient
import DqliteNode
import NIOCore

/// Runs the input of `dqlite sql` in one session, and prints the results.
actor ScriptRunner {
    /// The node has its own limit for the duration of statements.
    private static let options = DqliteCallOptions(timeout: .seconds(24 * 3600))
    private static let savepoint = "\"dqlite sql\""
    /// Fewer statements are not worth a batch.
    private static let minimumBatch = 8

    private let connection: DqliteConnection
    private let database: String
    private let splitsTransactions: Bool
    private(set) var formatter: CellFormatter
    private var splitter = StatementSplitter()
    private var transaction = TransactionSplitter()
    private var batch = InsertBatch()
    /// The statement that has run last, which is the one that failed if there is an error.
    private var last: ScriptStatement?
    /// Whether the input has contained a statement.
    private(set) var hasStatements = false
    /// Whether no statement has succeeded or returned rows yet, so that a new session can begin the input again.
    private(set) var isUntouched = true
    /// Whether the input has begun a transaction and not ended it, even if its statements failed or were skipped.
    private(set) var expectsTransaction = false

    init(connection: DqliteConnection, database: String, formatter: CellFormatter, splitsTransactions: Bool) {
        self.connection = connection
        self.database = database
        self.formatter = formatter
        self.splitsTransactions = splitsTransactions
    }

    var isInStatement: Bool { self.splitter.isIncomplete }
    var isInTransaction: Bool { self.transaction.begin != nil }
    var absence: String { "the database \"\(self.database)\" does not exist" }

    /// Runs all statements that the bytes complete.
    ///
    /// - Parameter isLast: Whether the input ends here. It is an error if it leaves a transaction open.
    func run(_ bytes: [UInt8], isLast: Bool = false) async throws(ScriptFailure) {
        do throws(ScriptFailure) {
            self.splitter.append(bytes)
            while let statement = try self.splitter.next() { try await self.run(statement) }
            if isLast, let statement = try self.splitter.finish() { try await self.run(statement) }
            // More input may take long to arrive.
            try await self.sendBatch()
            if isLast, let begin = self.transaction.begin {
                throw ScriptFailure(
                    "the input ends before the COMMIT of this transaction, so it was rolled back", at: begin.location)
            }
        } catch var failure {
            if let line = self.transaction.committedLine {
                failure.notes.append("--split-transactions has already committed the statements up to line \(line)")
            }
            if failure.message.hasPrefix("no such table"), await !self.databaseExists() {
                failure.notes.append(self.absence)
            }
            throw failure
        }
    }

    /// Forgets the input that has not run.
    func discardInput() { (self.splitter, self.batch) = (StatementSplitter(), InsertBatch()) }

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
            (self.expectsTransaction, hasSkipped) = (true, true)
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
        (self.hasStatements, self.last) = (true, statement)
        guard try self.admit(statement) else { return }
        // Outside of a transaction, each statement is a commit of its own.
        if self.isInTransaction, self.batch.add(statement) {
            if self.batch.isFull { try await self.sendBatch() }
        } else {
            try await self.sendBatch()
            try await self.check(statement)
            try await self.send(statement)
        }
        self.transaction.note(statement)
        if statement.keyword == "RELEASE", self.transaction.begin?.keyword == "SAVEPOINT" {
            do { try await self.checkTransaction() } catch { throw ScriptFailure(error, at: statement.location) }
            self.expectsTransaction = self.isInTransaction
        }
        guard self.splitsTransactions, self.transaction.needsSplit, let begin = self.transaction.begin else { return }
        try await self.sendBatch()
        try await self.send(ScriptStatement("COMMIT", line: statement.line))
        self.transaction.noteSplit(after: statement)
        try await self.send(begin)
    }

    /// Rejects a statement that was meant for a transaction that has failed, because it would be committed on its own.
    ///
    /// - Returns: `false` for the ROLLBACK of such a transaction, which has nothing to do.
    private func admit(_ statement: ScriptStatement) throws(ScriptFailure) -> Bool {
        let hasFailed = self.expectsTransaction && !self.isInTransaction
        self.expectsTransaction = TransactionSplitter.isOpen(after: statement) ?? (hasFailed || self.isInTransaction)
        let isCommand = statement.text.utf8.first == UInt8(ascii: ".")
        guard hasFailed, !isCommand, !["BEGIN", "SELECT", "VALUES"].contains(statement.keyword) else { return true }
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
        // SQLite takes the word for the alias of a table or column, if the statement is complete without it.
        if let text = TransactionSplitter.textBeforeBegin(in: statement),
            (try? await self.connection.withPreparedStatement(text) { _ in }) != nil
        {
            throw ScriptFailure("a semicolon is missing before BEGIN", at: statement.location)
        }
        let checks = ["integrity_check", "quick_check", "foreign_key_check"]
        // An open transaction may be about to create the database.
        if statement.keyword == "PRAGMA", !self.isInTransaction,
            SQLScanner.tokens(of: statement.text).contains(where: checks.contains), await !self.databaseExists()
        {
            throw ScriptFailure(self.absence, at: statement.location)
        }
    }

    private func send(_ statement: ScriptStatement) async throws(ScriptFailure) {
        var printer: ResultPrinter?
        do {
            if statement.text.utf8.first == UInt8(ascii: ".") {
                self.isUntouched = false
                return try await self.runCommand(statement)
            }
            let rows = try await self.connection.query(DqliteQuery(unsafeSQL: statement.text), options: Self.options)
            self.isUntouched = false
            if rows.columns.count > 0 {
                printer = ResultPrinter(columns: rows.columns.names, formatter: self.formatter)
            }
            for try await row in rows {
                // A terminal can take many seconds for the rows that have already arrived.
                if Task.isCancelled { throw DqliteError(.cancelled) }
                try printer?.print(row)
            }
            try printer?.finish(isComplete: true)
        } catch let error as DqliteError {
            try? printer?.finish(isComplete: false)
            var failure = ScriptFailure(error, at: statement.location)
            if failure.message.unicodeScalars.contains("\u{a0}") {
                failure.notes.append("the text contains a no-break space, which does not separate words in SQL")
            }
            throw failure
        } catch {
            throw error as? ScriptFailure ?? ScriptFailure("\(error)", at: statement.location)
        }
    }

    private func sendBatch() async throws(ScriptFailure) {
        let batch = self.batch
        guard let first = batch.statements.first, let last = batch.statements.last else { return }
        self.batch = InsertBatch()
        guard batch.statements.count >= Self.minimumBatch else {
            for statement in batch.statements { try await self.send(statement) }
            return
        }
        do throws(DqliteError) {
            try await self.execute("SAVEPOINT \(Self.savepoint);\(batch.sql);RELEASE \(Self.savepoint)")
        } catch {
            // To find the line, undo the batch and run its statements one by one. This is impossible if the error has
            // ended the transaction, and with it the savepoint.
            let undo = "ROLLBACK TO \(Self.savepoint);RELEASE \(Self.savepoint)"
            guard error.code == .sqlite, !error.isBusy, (try? await self.execute(undo)) != nil else {
                throw ScriptFailure(error, at: "lines \(first.line) to \(last.line)")
            }
            for statement in batch.statements { try await self.send(statement) }
        }
    }

    private func execute(_ sql: String) async throws(DqliteError) {
        _ = try await self.connection.execute(DqliteQuery(unsafeSQL: sql), options: Self.options)
    }

    // MARK: Commands

    /// The commands that begin with a dot.
    private static let help = """
        .tables [PATTERN]  List the tables and views. The pattern is that of LIKE.
        .schema [PATTERN]  Show the statements that create them, with their indexes and triggers.
        .format FORMAT     Print rows as table, tsv, json, or csv.
        .help              Show this text.
        .quit              Leave the shell, like Ctrl-D. Ctrl-C interrupts a statement.

        """

    private func runCommand(_ command: ScriptStatement) async throws {
        let words = command.text.split(maxSplits: 1) { $0.isWhitespace || $0 == ";" }
        var argument = words.dropFirst().first?.drop { $0.isWhitespace } ?? ""
        while let last = argument.last, last.isWhitespace || last == ";" { argument.removeLast() }
        if let quote = argument.first, "'\"".contains(quote), argument.dropFirst().last == quote {
            argument = argument.dropFirst().dropLast()
        }
        let pattern = argument.isEmpty ? "%" : String(argument)
        switch words.first {
        case ".tables":
            try await self.printLines(
                """
                SELECT name FROM (SELECT * FROM sqlite_schema UNION ALL SELECT * FROM sqlite_temp_schema)
                WHERE type IN ('table', 'view') AND name LIKE \(pattern) AND name NOT GLOB 'sqlite_*' ORDER BY name
                """)
        case ".schema":
            try await self.printLines(
                """
                SELECT sql || ';' FROM (SELECT * FROM sqlite_schema UNION ALL SELECT * FROM sqlite_temp_schema)
                WHERE (tbl_name LIKE \(pattern) OR name LIKE \(pattern)) AND name NOT GLOB 'sqlite_*'
                """)
        case ".format":
            guard let format = OutputFormat(rawValue: String(argument)) else {
                throw ScriptFailure("the format must be table, tsv, json, or csv", at: command.location)
            }
            self.formatter.format = format
        case ".help": try StandardStreams.output(Array(Self.help.utf8))
        default: throw ScriptFailure("unknown command; .help lists the commands of the shell", at: command.location)
        }
    }

    /// Prints the first column as plain text. On a terminal, only its line breaks and tabs take effect.
    private func printLines(_ query: DqliteQuery) async throws {
        for try await row in try await self.connection.query(query, options: Self.options) {
            var text = Array(row.first?.bytes?.readableBytesView ?? ByteBufferView())
            if self.formatter.isTerminal {
                let scalars = CellFormatter.readable(text).replacing("\r\n", with: "\n").unicodeScalars
                text = scalars.flatMap { ($0 == "\n" || $0 == "\t" ? String($0) : Terminal.safe(String($0))).utf8 }
            }
            try StandardStreams.output(text + [UInt8(ascii: "\n")])
        }
    }
}
