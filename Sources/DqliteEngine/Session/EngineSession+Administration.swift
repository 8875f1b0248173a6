internal import DqliteProtocol
internal import DqliteRaft
internal import Synchronization

/// Lets an administrator list and end the session.
extension EngineSession {
    /// The time between two attempts to close an ended session that is still busy.
    private static let endInterval = Duration.milliseconds(10)

    var isStateless: Bool { self.runner.isStateless }

    /// Names the client in reports.
    package func identify(as client: SessionClient) { self.state.withLock { $0.client = client } }

    /// Whether the session is over because an administrator has ended it.
    package var isEnded: Bool { self.state.withLock { $0.tenure.endCheck != nil } }

    /// See ``Engine/endSession(_:completion:)``.
    func end(completion: @escaping @Sendable () -> Void) {
        self.whenClosed(completion)
        self.continueEnding(now: self.clock.now)
    }

    func continueEnding(now: Instant) {
        self.state.withLock { $0.tenure = .ended(nextCheck: now + Self.endInterval) }
        self.act { $0.end() }
        self.endWait(because: .ended)
    }

    func report(now: Instant, statement form: StatementText.Form?) -> SessionReport {
        var (hasJustRead, transactionStart) = (false, self.runner.snapshot.start)
        var report = self.state.withLock { state in
            if form != nil, let operation = state.machine.unbegunOperation, operation.kind != .finalize {
                self.runner.noteStatement(of: operation)
            }
            var report = SessionReport(
                number: self.number, clientName: state.client.name, clientAddress: state.client.address,
                database: self.database.name)
            let (start, isIdle) = (state.machine.operationStart, state.machine.isIdle)
            report.running = start != nil
            transactionStart = state.machine.transactionStart ?? transactionStart
            var since = start ?? (isIdle ? state.machine.lastUse ?? self.opening : now)
            if isIdle, let read = self.lastRead.end, read >= since { (since, hasJustRead) = (read, true) }
            report.stateAgeMilliseconds = (now - since).wholeMilliseconds
            return report
        }
        report.ageMilliseconds = (now - self.opening).wholeMilliseconds
        report.inTransaction = transactionStart != nil
        report.transactionAgeMilliseconds = transactionStart.map { max(1, (now - $0).wholeMilliseconds) } ?? 0
        if let form {
            report.statement = hasJustRead ? self.lastRead.text(form) : self.runner.statementText.text(form)
        }
        return report
    }
}
