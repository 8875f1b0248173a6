import DqliteProtocol
import DqliteSQL
import Synchronization

/// Transactions that the program begins with its own SQL (rule 71).
extension DqliteConnection {
    /// Changes what is known about the transaction, and sends heartbeats for as long as it may be open.
    func changeManualTransaction<Value: Sendable>(_ body: (inout ManualTransaction) -> Value) -> Value {
        self.manualTransaction.withLock { transaction in
            let wasOpen: Bool = transaction.mayBeOpen
            let value: Value = body(&transaction)
            if transaction.mayBeOpen != wasOpen, let interval = self.heartbeatInterval {
                if wasOpen { self.link.heartbeats.end() } else { self.link.heartbeats.begin(every: interval) }
            }
            return value
        }
    }

    var mayHaveManualTransaction: Bool { self.manualTransaction.withLock { $0.mayBeOpen } }

    /// Throws if the client cannot begin a transaction for the parts of an INSERT.
    func requireNoManualTransaction(_ file: String, _ line: Int) throws(DqliteError) {
        guard self.mayHaveManualTransaction else { return }
        throw DqliteError(
            .transactionInProgress,
            reason: "the rows need several statements, which the client cannot undo together after your own BEGIN; "
                + "use write or withTransaction instead", file: file, line: line)
    }

    func finish(_ call: ManualTransaction.Call, _ sql: String, _ end: StatementEnd?) {
        self.changeManualTransaction { transaction in
            transaction.succeeded(sql)
            transaction.end(call, isOpen: end?.inTransaction)
        }
    }

    /// Records a failed call. If it was stopped, the program cannot know whether it has begun a transaction, which
    /// would swallow the next writes. Such a transaction is therefore rolled back.
    func finish(_ call: ManualTransaction.Call, _ sql: String, after error: DqliteError) async {
        var isOpen: Bool? = error.end?.inTransaction ?? (error.server?.reportsRollback == true ? false : nil)
        var isClosed = false
        if isOpen != false, error.wasStoppedOnNode {
            if self.manualTransaction.withLock({ $0.belongs(to: call) }) {
                await self.rollBack(file: error.file, line: error.line)
                isOpen = false
            } else if SQLText.mayBegin(sql), ManualTransaction.mayEnd(sql) {
                // After "COMMIT; BEGIN", the open transaction can be the old one or the new one.
                await self.close()
                (isOpen, isClosed) = (false, true)
            }
        }
        let wasSent: Bool = error.server != nil || error.outcome != .notCommitted
        self.changeManualTransaction { transaction in
            transaction.failed(
                sql, mayHaveRun: error.wasStoppedOnNode || wasSent && SQLText.hasSeveralStatements(sql),
                hasCommitted: error.end?.hasCommitted)
            if isClosed, transaction.hasWrites { transaction.hasLostWrites = true }
            transaction.end(call, isOpen: isOpen)
        }
    }

    /// Closes the connection after the closure of `withConnection`, and returns the closure's result. Throws instead if
    /// the closure has succeeded, but has left writes in an open transaction.
    func close<Value>(after result: Result<Value, any Error>, _ file: String, _ line: Int) async throws -> Value {
        var result: Result<Value, any Error> = result
        if case .success = result, let error = await self.discardWrites(file, line) { result = .failure(error) }
        await self.close()
        return try result.get()
    }

    /// Rolls back writes that the program has not tried to commit. Returns `nil` if there are none.
    private func discardWrites(_ file: String, _ line: Int) async -> DqliteError? {
        let transaction = self.manualTransaction.withLock { $0 }
        var failure: DqliteError?
        if !transaction.hasLostWrites {
            guard transaction.hasWrites, (try? self.checkOpen()) != nil else { return nil }
            failure = await self.rollBack(file: file, line: line)
            // ROLLBACK has this error if no transaction is open.
            if failure?.server?.extendedResultCode == FailureCode.error { return nil }
        }
        let isInDoubt = transaction.hasLostWrites || transaction.mayHaveCommitted
        return DqliteError(
            .transactionEnded, outcome: failure == nil && !isInDoubt ? .notCommitted : .unknown,
            reason: "the closure has left writes in an open transaction, which is now rolled back"
                + (isInDoubt ? " unless a script that failed had committed it" : "")
                + "; run COMMIT or ROLLBACK before it returns, or use write", underlyingError: failure, file: file,
            line: line)
    }
}

extension DqliteError {
    /// Whether a timeout or a cancellation has ended a request that was already sent.
    var wasStoppedOnNode: Bool {
        guard let server = self.server else {
            return (self.code == .cancelled || self.code == .deadlineExceeded) && self.outcome != .notCommitted
        }
        return server.extendedResultCode == FailureCode.interrupted
    }
}
