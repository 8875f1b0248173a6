import ArgumentParser
import DqliteClient

/// The interactive form of `dqlite sql`, which continues after errors and after a change of the leader.
struct Shell {
    let command: SQLCommand
    private let editor = LineEditor()
    private var formatter: CellFormatter
    private var hasFailed = false
    /// Whether the last session ended in the middle of the input for a transaction.
    private var expectsTransaction = false

    init(_ command: SQLCommand) {
        self.command = command
        self.formatter = command.formatter
    }

    /// - Throws: The exit status 1 if a statement has failed.
    mutating func run() async throws {
        StandardStreams.report("End statements with a semicolon. Enter .help for help, and .quit to leave.")
        if !self.editor.hasLibrary { StandardStreams.report("Line editing and history need the library libedit.") }
        let command = self.command
        while try await !command.withRunner(formatter: self.formatter, { await self.converse(with: $0) }) {
            StandardStreams.report(
                "The session has ended, and with it any transaction, TEMP objects, and PRAGMAs. Connecting again.")
        }
        if self.hasFailed { throw ExitCode.failure }
    }

    /// Reads and runs lines. Returns `true` when the user leaves, and `false` if the session is lost.
    private mutating func converse(with runner: ScriptRunner) async -> Bool {
        Keyboard.trapInterrupts()
        if self.expectsTransaction { await runner.expectTransaction() }
        if await !runner.databaseExists() {
            StandardStreams.report("Warning: \(Terminal.safe(await runner.absence)); the first write creates it")
        }
        while true {
            let (isInStatement, wasInTransaction) = (await runner.isInStatement, await runner.isInTransaction)
            let name = Terminal.safe(self.command.name) + (wasInTransaction ? "*" : "")
            let prompt = (isInStatement ? String(repeating: " ", count: max(0, name.count - 3)) + "..." : name) + "> "
            var line: [UInt8]?
            switch await StandardStreams.blocking({ [editor] in editor.read(prompt: prompt) }) {
            case .line(let bytes):
                // Users of psql type these words without a dot.
                let word = String(decoding: bytes.filter { !$0.isSpace && $0 != UInt8(ascii: ";") }, as: UTF8.self)
                let isCommand = !isInStatement && ["quit", "exit", "help"].contains(word)
                line = (isCommand ? Array(".\(word)".utf8) : bytes) + [UInt8(ascii: "\n")]
            case .end:
                StandardStreams.report("")
                // The rest of the statement could have been its WHERE clause.
                if isInStatement { self.report(ScriptFailure("the last statement has no semicolon, and did not run")) }
                await runner.discardInput()
            case .interrupt:
                StandardStreams.report("")
                await runner.discardInput()
                continue
            }
            do {
                try await Keyboard.interruptible { [line] in try await runner.run(line ?? [], isLast: line == nil) }
                await runner.reportChangedCells()
            } catch {
                await runner.reportChangedCells()
                self.report(error)
                self.formatter = await runner.formatter
                guard line != nil, await !runner.hasQuit else { return true }
                var hasDropped = await runner.skip([])
                let hasSession = await Self.recover(runner, from: error)
                if await !runner.isInTransaction || !hasSession {
                    // The remaining statements of a pasted transaction would each be committed on their own.
                    while let bytes = await StandardStreams.blocking({ Keyboard.takePending() }) {
                        if await runner.skip(bytes) { hasDropped = true }
                    }
                    self.expectsTransaction = await runner.expectsTransaction
                } else {
                    self.expectsTransaction = false
                }
                await runner.discardInput()
                if hasDropped { StandardStreams.report("The input after the error was dropped.") }
                if self.expectsTransaction {
                    StandardStreams.report("No transaction is open. Enter ROLLBACK or BEGIN before you write again.")
                }
                if !hasSession { return false }
            }
            if await runner.hasQuit || line == nil { return true }
        }
    }

    private mutating func report(_ error: any Error) {
        self.hasFailed = true
        var failure = error as? ScriptFailure ?? ScriptFailure("\(error)")
        if failure.file == nil { failure.location = nil }
        if failure.cause?.code == .cancelled {
            failure.message =
                "interrupted" + (failure.isUndone ? "" : "; if the statement writes, it may have finished")
        }
        StandardStreams.report("Error: \(failure)")
    }

    /// Prepares for the next line after an error. Returns `false` if the session is lost.
    private static func recover(_ runner: ScriptRunner, from error: any Error) async -> Bool {
        if (error as? ScriptFailure)?.endsSession == true { return false }
        if let code = (error as? ScriptFailure)?.cause?.code, ![.sqlite, .cancelled, .rowTooLarge].contains(code) {
            return false
        }
        if (error as? ScriptFailure)?.cause?.endsSession == true { return false }
        guard await runner.isInTransaction else { return true }
        do { try await runner.checkTransaction() } catch { return false }
        if await !runner.isInTransaction { StandardStreams.report("The transaction has ended.") }
        return true
    }
}
