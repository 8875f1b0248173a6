package import DqliteProtocol
internal import Synchronization

/// Lists and ends the sessions of all clients.
extension Engine {
    /// Whether a batch can reach a limit that its statements would not reach one by one in the same transaction.
    package var limitsBatchesSooner: Bool {
        // The savepoint of a batch keeps the old version of each changed page in a temporary file.
        self.configuration.maximumStatementDuration < self.configuration.maximumTransactionDuration
            || !self.configuration.temporarySizeGrows
    }

    /// Describes the open sessions, with those that are most likely to hold up others first.
    ///
    /// A connection keeps many stateless sessions ready. Of its idle ones, the result has one for each database.
    package func sessionReports(withStatements: Bool) -> [SessionReport] {
        var reports: [SessionReport] = []
        let groups = Dictionary(grouping: self.openSessions) { ObjectIdentifier($0.database) }
        // The dictionary's order depends on addresses, so a seed would not repeat its run.
        for sessions in groups.values.sorted(by: { $0[0].number < $1[0].number }) {
            var idle: [SessionClient: SessionReport] = [:]
            let all = sessions[0].database.reports(of: sessions, statements: withStatements ? .verbatim : nil)
            for (session, report) in zip(sessions, all) {
                guard session.isStateless, report.urgency == 0 else {
                    reports.append(report)
                    continue
                }
                let client = SessionClient(name: report.clientName, address: report.clientAddress)
                if report.stateAgeMilliseconds < idle[client]?.stateAgeMilliseconds ?? .max { idle[client] = report }
            }
            reports += idle.values
        }
        return reports.sorted { $0.precedes($1) }
    }

    /// Interrupts the statement of a session, rolls back its transaction, and closes it. If the session is committing,
    /// that ends first. `completion` is called on a thread of the engine when the session has closed.
    ///
    /// - Returns: The session as it was before, without the values of its statement. `nil` if there is none;
    ///   `completion` is not called then.
    package func endSession(_ number: UInt64, completion: @escaping @Sendable () -> Void) -> SessionReport? {
        guard let session = self.state.withLock({ $0.sessions[number] }) else { return nil }
        let report = session.database.reports(of: [session])[0]
        session.end(completion: completion)
        return report
    }
}
