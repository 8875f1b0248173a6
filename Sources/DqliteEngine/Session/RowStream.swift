internal import CDqliteSQLite

/// Steps a statement, and passes its rows to an output.
///
/// While the output is paused, the current row stays in SQLite.
struct RowStream {
    enum End {
        /// The statement has ended, but the result has not.
        case statementEnded
        /// All rows were passed to the output, but the last part of the result has not ended.
        case done
        /// The output has paused the result. See ``ResumeCount``.
        case paused(resumes: Int)
        /// Nothing may be sent before the wait has ended.
        case waits(Wait)
        case stopped
        case failed(ResultCode)
        /// The encoding does not support a text value in this column.
        case unsupportedText(column: String)
    }

    private enum Next {
        case step
        /// Pass the current row of the statement to the output.
        case row
        /// End the result.
        case end
    }

    private var next = Next.step
    private(set) var hasStepped = false
    /// The number of rows that SQLite has returned.
    private(set) var rowCount = 0
    /// Whether the statement is a write that has nothing left to do but to return its rows.
    private(set) var hasMadeChanges = false
    /// Whether the number of columns has changed since the last run of the statement.
    private(set) var columnsHaveChanged = false
    /// Receives the rows too, if it is set before the first step.
    var digest: RowsDigest?

    /// Passes rows to the output until the statement ends, the output pauses the result, or the rest has to run later.
    ///
    /// - Parameter gate: Returns what has to happen before the client may learn anything about the rows so far. It is
    ///   called before each part but the last.
    mutating func run<Output: RowOutput>(
        _ statement: Statement, into output: inout Output, _ stopFlag: StopFlag, gate: () -> Wait?
    ) -> End {
        while true {
            if stopFlag.isSet, !self.isEnding { return .stopped }
            let outcome: RowOutcome
            switch self.next {
            case .step:
                let isFirst = !self.hasStepped
                let result = statement.step()
                guard result == SQLITE_ROW || result == SQLITE_DONE else { return .failed(ResultCode(result)) }
                if isFirst {
                    self.hasStepped = true
                    // SQLite makes all changes of a statement with RETURNING before its first row.
                    self.hasMadeChanges = result == SQLITE_ROW && statement.traits.contains(.changesRows)
                    if self.hasMadeChanges { stopFlag.stopOnlyBetweenRows() }
                    self.columnsHaveChanged = !statement.refreshColumns(withTypes: Output.hasColumnTypes)
                }
                self.next = result == SQLITE_ROW ? .row : .end
                if result == SQLITE_DONE {
                    self.digest?.addColumns(of: statement)
                    return .statementEnded
                }
                self.rowCount &+= 1
                if self.digest?.addRow(of: statement) == false { return .failed(ResultCode(SQLITE_NOMEM)) }
                continue
            case .row:
                outcome = output.add(statement)
                if case .accepted = outcome { self.next = .step }
            case .end:
                outcome = output.end(statement)
                if case .accepted = outcome { return .done }
            }
            switch outcome {
            // The output may have taken a long time, so check again whether to stop.
            case .accepted: break
            case .partIsFull:
                if let wait = gate() { return .waits(wait) }
                if let resumes = output.endPart() { return .paused(resumes: resumes) }
            case .lacksSpace(let bytes, let resumes):
                if let wait = gate() { return .waits(wait) }
                output.blocked(bytesNeeded: bytes)
                return .paused(resumes: resumes)
            case .noMemory: return .failed(ResultCode(SQLITE_NOMEM))
            case .unsupportedText(let column): return .unsupportedText(column: column)
            }
        }
    }

    /// Whether the statement has ended. If so, the end of the result is sent even if the operation is stopped.
    private var isEnding: Bool { if case .end = self.next { true } else { false } }
}

/// Consumes the rows of a ``RowStream``. The result consists of parts, after each of which the output can pause it.
protocol RowOutput {
    /// Whether the output needs the declared types of columns; see ``Statement/refreshColumns(withTypes:)``.
    static var hasColumnTypes: Bool { get }
    var parts: ResultParts { get }
    /// Adds the statement's current row.
    mutating func add(_ statement: Statement) -> RowOutcome
    /// Adds the end of the result, but does not end its last part.
    mutating func end(_ statement: Statement) -> RowOutcome
    /// Sends the current part. Returns the number of resumes if the result has to pause; see ``ResumeCount``.
    mutating func endPart() -> Int?
    /// Tells the client that the next part is larger than it accepts.
    func blocked(bytesNeeded: Int)
}

/// The result of passing a row, or the end of the result, to a ``RowOutput``.
enum RowOutcome {
    case accepted
    /// End the part, and try again.
    case partIsFull
    /// The output does not accept a part of this size. Pause the result, and try again later.
    case lacksSpace(bytes: Int, resumes: Int)
    case noMemory
    case unsupportedText(column: String)
}

/// The progress of a result that is sent in parts.
struct ResultParts {
    /// Whether a part has begun.
    var isOpen = false
    /// The size of the current part, in bytes.
    var size = 0
    /// The maximum size of the current part, in bytes.
    var limit = 0
    /// The number of parts that have begun.
    var begun = 0
    /// The number of parts that were passed on. If there are any, the statement cannot start again.
    var ended = 0
}
