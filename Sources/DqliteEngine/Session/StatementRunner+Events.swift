internal import DqliteProtocol

/// Tells operators what the session does, and what the engine does to it.
extension StatementRunner {
    /// Records the statement that an operation runs next. Call this only while no other thread runs a slice.
    func noteStatement(of execution: Execution) {
        if let replacement = execution.replacement {
            var text = replacement.text
            text.withUTF8 { self.statementText.set(UnsafeRawBufferPointer($0)) }
        } else if let sql = execution.script.sql {
            self.statementText.set(UnsafeRawBufferPointer(rebasing: sql[execution.script.offset...]))
        } else {
            self.registry[execution.script.statementID]?.sql.withUnsafeBytes { self.statementText.set($0) }
        }
    }

    /// Reports a stop that an operator may want to know about. Call this before releasing the write lock.
    func reportStop(_ reason: StopReason) {
        if reason.isLimit { return self.database.reportLimit(EngineError(reason).message, of: self.number) }
        guard case .awaitsWriteLock? = self.execution?.stage else { return }
        switch reason {
        case .tooManyWriters: self.database.parts.events(.session(.overload(database: self.database.name)))
        // A holder that has only just got the lock is not the cause.
        case .writeTimeout(let waited, _), .timedOut(let waited):
            self.database.reportLockTimeout(of: self.number, ifHeldFor: waited / 8)
        // Clients also enforce their timeouts by interrupting their requests.
        case .interrupted:
            self.database.reportLockTimeout(of: self.number, ifHeldFor: self.configuration.slowStatement)
        default: break
        }
    }

    /// Reports that the current statement has failed at a limit, and returns the message for its client.
    func reportingLimit(_ message: String) -> String {
        self.database.reportLimit(message, of: self.number)
        return message
    }
}
