internal import DqliteProtocol
internal import DqliteRaft
internal import DqliteThreads

/// Turns responses into receipts, and receipts into responses.
extension StatementRunner {
    /// The size of the largest result that a receipt contains, in bytes.
    static let maximumReceiptSize = 1 << 20

    /// Throws if the request is an exactly-once write that must not run anymore. Call this before each statement that
    /// holds the write lock.
    func beginWrite() throws(EngineError) {
        let execution = self.running
        guard let write = execution.context.write else { return }
        execution.effects.isWriting = true
        if !self.database.beginWrite(write) { throw self.writeSessionHasEnded }
        guard execution.effects.commits == nil, self.database.parts.writeSessions.withLock({ $0.hasWritten(write) })
        else { return }
        execution.effects.repeatsWrite = true
        throw EngineError(
            code: FailureCode.misuse,
            message: "an earlier write had this exactly_once_sequence; ask for its response with ResolveRequest")
    }

    /// Lets BEGIN fail if the exactly-once session that it names has ended, because the COMMIT would fail.
    func checkWriteSession() throws(EngineError) {
        guard !self.isStateless, !self.isInTransaction, let write = self.running.context.write,
            !self.database.parts.writeSessions.withLock({ $0.isOpen(write.session) })
        else { return }
        throw self.writeSessionHasEnded
    }

    private var writeSessionHasEnded: EngineError {
        EngineError(
            code: FailureCode.notLeader,
            message: "not leader: the exactly-once session has ended; open the database on the leader again")
    }

    /// Leaves a receipt if the request is an exactly-once write, and has committed something in this slice.
    ///
    /// - Parameter response: The response, or `nil` if the request continues in another slice.
    func endWrite(with response: Execution.Response?) {
        let execution = self.running
        guard execution.effects.isWriting, let write = execution.context.write else { return }
        let receipt = execution.effects.needsReceipt ? self.receipt(of: write, response) : nil
        execution.effects.isWriting = false
        execution.effects.needsReceipt = false
        if receipt != nil { self.database.parts.writeSessions.withLock { $0.noteWritten(write) } }
        self.database.endWrite(receipt, generation: self.overlay?.generation)
    }

    private func receipt(of write: WriteID, _ response: Execution.Response?) -> Receipt {
        var receipt = Receipt(session: write.session, sequence: write.sequence)
        switch response {
        case .result(let result): receipt.response = .result(result)
        case .failure(let error), .rejection(let error): receipt.response = self.receipt(of: error)
        case .stopped(let reason, _): receipt.response = self.receipt(of: EngineError(reason))
        // The rows of a write are held, unless it has no columns.
        case .rows: receipt.rows = [self.running.context.wantsSessionState ? self.trailerOfStatement : []]
        case .heldRows(let held): if held.size <= Self.maximumReceiptSize { receipt.rows = held.parts }
        case .statement, .empty, .lost, nil: break
        }
        return receipt
    }

    private var trailerOfStatement: [UInt8] { self.running.run.statement.map(self.trailer(of:)) ?? [] }

    private func receipt(of error: EngineError) -> Receipt.Response {
        // RAISE(FAIL) can produce a message of any length.
        let message = String(decoding: error.message.utf8.prefix(4096), as: UTF8.self)
        var failure = FailureResponse(code: error.code, message: message, outcome: .committed)
        if self.running.context.wantsSessionState { failure.end = self.end }
        return .failure(failure)
    }

    /// Returns the response of an earlier write.
    func resolve(_ write: WriteID, after floor: LogIndex) throws(EngineError) -> Execution.Response {
        let receipt = try self.database.resolve(write, after: floor)
        let wantsRows = self.running.kind == .query || self.running.kind == .querySQL
        switch receipt.response {
        case .result(let result) where !wantsRows: return .result(result)
        case .failure(let failure):
            var error = EngineError(code: failure.code, quoting: failure.message, outcome: .committed)
            error.end = failure.end
            throw error
        case nil where wantsRows && !receipt.rows.isEmpty:
            return .heldRows(HeldResult(parts: receipt.rows, memory: self.database.parts.sessionMemory))
        default:
            throw EngineError(
                code: FailureCode.responseLost,
                message: "the write is committed, but its response is lost; a batch is complete, but if one SQL text "
                    + "had several statements, the last ones may not have run", outcome: .committed)
        }
    }
}
