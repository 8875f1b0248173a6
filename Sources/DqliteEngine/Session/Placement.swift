internal import CDqliteSQLite
internal import DqliteProtocol

/// Chooses the thread for the next statement of a request.
///
/// | Statement | Thread |
/// | --- | --- |
/// | Any, in an open write transaction, from a closure in this process | The closure's, inside the lane (rule 96) |
/// | A brief one in an open write transaction | The caller's, inside the lane (rule 15) |
/// | Any other with the write lock | The lane's |
/// | Any without the write lock | One of the pool; short reads do not get here, see ``ImmediateRead`` |
struct Placement {
    private let execution: Execution
    private let runner: StatementRunner

    init(of execution: Execution, in runner: StatementRunner) {
        self.execution = execution
        self.runner = runner
    }

    /// Returns where the statement has to run, or `nil` if it can run on the current thread.
    func place(from thread: SliceThread) -> SlicePlace? {
        if self.runner.holdsWriteLock {
            switch thread {
            case .lane: return nil
            case .lentToLane: return self.isWritingInTransaction ? nil : .lane
            case .callerInLane:
                // Only a statement that has begun on this thread gets here with its rows.
                if case .rows = self.execution.stage { return nil }
                return self.isBriefInTransaction ? nil : .lane
            case .caller, .pool, .ending, .preparation, .completion: return .lane
            }
        }
        switch thread {
        case .pool, .ending: return nil
        case .preparation:
            return self.execution.run.statement?.traits.contains(.isTransactionControl) ?? true ? nil : .pool(.query)
        // Reads must not delay writers or the caller.
        case .lane, .callerInLane, .lentToLane, .completion, .caller: return .pool(.query)
        }
    }

    /// The role in which the caller's thread can run the next statement in the lane, or `nil` if it cannot.
    var callerInLane: SliceThread? {
        if self.isDirect { return .lentToLane }
        return self.isBriefInTransaction ? .callerInLane : nil
    }

    /// Whether the caller's thread may run the statement in the lane, whatever it does (rule 96).
    var isDirect: Bool {
        self.execution.context.lendsThread && self.runner.holdsWriteLock && self.isWritingInTransaction
    }

    /// Whether the lane has admitted the open transaction, whose statements then need not wait for anything there.
    private var isWritingInTransaction: Bool {
        self.runner.isInTransaction && self.runner.overlay?.connection.isWriting == true
    }

    /// Whether the next statement inserts, selects, or updates one row in an open transaction, so that the caller's
    /// thread can run it if it passes ``passesTrial()``.
    ///
    /// A write cannot be stopped and then run again, because SQLite rolls back the whole transaction after some errors.
    /// The caller's thread therefore runs only statements that are certain to be brief. Only the few pages to which a
    /// write adds data can delay it, if they are not in memory. After such a delay, the next run is in the lane.
    private var isBriefInTransaction: Bool {
        guard case .ready = self.execution.stage, self.execution.run.view == .overlay, self.runner.isInTransaction,
            self.execution.size <= Connection.maximumBriefValueSize, let connection = self.runner.overlay?.connection,
            connection.definitions?.allowsBriefWrites != false, connection.indexes?.areChecked == true,
            let statement = self.execution.run.statement,
            statement.isBrief, self.runner.overlay?.keys.drops.hasLosses == false
        else { return false }
        // A trial reads the database in advance, so it must run only if the transaction already has its snapshot.
        // Otherwise, it would open one for a statement that may never run.
        if self.execution.context.isBatch || !connection.isWriting { return false }
        switch self.execution.kind {
        case .exec, .execSQL, .query, .querySQL: return true
        default: return false
        }
    }

    /// Returns `true` if the row that the next statement selects or updates is small, in memory, and does not grow,
    /// and if the statement need not be compiled again. This changes nothing, and never waits for the disk.
    ///
    /// - Throws: The error of the trial, if SQLite has rolled back the transaction because of it.
    func passesTrial() throws(EngineError) -> Bool {
        guard let trial = self.execution.run.statement?.trial, let connection = self.runner.connection else {
            return false
        }
        // To read a page, SQLite may evict a changed one, which a large transaction writes to the disk.
        if trial.readsRow, connection.evictedPages() > self.runner.configuration.memoryPages / 2 { return false }
        var parameters = self.execution.script.parameters
        let query = trial.query
        defer { query.reset() }
        connection.isBrief = false
        guard (try? query.bind(&parameters, available: self.execution.script.parameterCount)) != nil else {
            return false
        }
        connection.beginMemory(valueSize: self.execution.size)
        connection.isBrief = true
        defer { connection.isBrief = false }
        connection.progress.begin(isBrief: true)
        var size = 0
        while size <= Connection.maximumBriefValueSize {
            switch connection.charged({ query.step() }) {
            case SQLITE_ROW where trial.rowGrows: return false
            case SQLITE_ROW: size += trial.rowSize
            case SQLITE_DONE: return true
            case let result where connection.isInAutocommit: throw self.runner.failure(ResultCode(result))
            default: return false
            }
        }
        return false
    }
}
