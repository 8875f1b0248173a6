import DqliteProtocol

/// The sessions of all clients. These calls need no leader, but they need the right to administer.
extension DqliteCluster {
    /// Asks all members for their sessions. The result says which members have not responded.
    ///
    /// - Throws: The errors of ``status()``, or the error of a member that denies the request if no other one responds.
    public func sessions() async throws(DqliteError) -> DqliteSessionList {
        let answers = try await self.askMembers(ListSessionsRequest(), .defaults)
        return DqliteSessionList(answers)
    }

    /// Ends a session on any member, and waits until it has released its write lock.
    ///
    /// The member interrupts the session's statement, and rolls back its transaction. A commit that has begun ends as
    /// usual. A running statement fails with SQLITE_INTERRUPT (9), and the next statement of an idle session with
    /// SQLITE_ABORT (4), or in a transaction also with SQLITE_ABORT_ROLLBACK (516). Swift clients continue in a new
    /// session.
    ///
    /// - Parameter id: The ``DqliteSessionList/Session/id`` of the session.
    /// - Returns: `false` if all members have responded, and none has the session, because it has already ended.
    /// - Throws: ``DqliteError/Code-swift.struct/invalidConfiguration`` if the text is no ID, or
    ///   ``DqliteError/Code-swift.struct/connectFailed`` if only a member that has not responded can have the session.
    @discardableResult
    public func endSession(_ id: String) async throws(DqliteError) -> Bool {
        guard let number = UInt64(id, radix: 16) else {
            throw DqliteError(.invalidConfiguration, reason: "\(id.debugDescription) is not the ID of a session")
        }
        var doubts = ""
        // Each engine numbers its sessions from another random start, so only one member knows the number.
        let request = EndSessionRequest(number: number)
        for (address, result) in try await self.askMembers(request, DqliteCallOptions(timeout: .seconds(10))) {
            guard case .failure(let error) = result else { return true }
            if error.server?.extendedResultCode == FailureCode.notFound { continue }
            doubts += "\n  \(address): \(Self.reason(for: error))"
        }
        guard doubts.isEmpty else {
            throw DqliteError(.connectFailed, reason: "no member that has responded has the session \(id)" + doubts)
        }
        return false
    }
}

extension DqliteSessionList {
    init(_ answers: [(address: String, result: Result<ListSessionsResponse, DqliteError>)]) {
        self.init()
        var reports: [(report: SessionReport, member: String)] = []
        for (address, result) in answers {
            switch result {
            case .success(let response):
                self.members.append(.init(address: address, omitted: Int(clamping: response.omitted)))
                reports += response.sessions.map { ($0, address) }
            case .failure(let error):
                self.members.append(.init(address: address, problem: DqliteCluster.reason(for: error)))
            }
        }
        self.sessions = reports.sorted { $0.report.precedes($1.report) }.map { .init($0.report, on: $0.member) }
    }
}
