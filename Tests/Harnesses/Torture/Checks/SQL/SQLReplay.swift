/// The responses of plain SQLite to a unit, in one state of the database.
struct SQLReplay {
    /// The response to each call, or `nil` if the call must have no effect.
    private(set) var responses: [SQLResponse?] = []
    /// The calls after which the transaction still has no snapshot.
    private(set) var callsWithoutSnapshot: Set<Int> = []
    /// The number of rows that the unit commits to the journal.
    private(set) var marks = 0
    let connection: PlainConnection

    /// - Parameters:
    ///   - session: The earlier units of the session that have changed its settings or TEMP objects.
    ///   - isCommitted: Whether the real journal has the unit, which decides about calls with an unknown outcome.
    ///   - skipped: Calls that have failed in another state.
    init(_ unit: SQLUnit, in state: [UInt8], session: [SQLUnit], isCommitted: Bool, skipping skipped: Set<Int> = []) {
        self.connection = PlainConnection(state: state)
        for earlier in session {
            for call in earlier.calls
            where [.session, .control].contains(call.request.kind) && call.response.failure == nil {
                _ = self.connection.respond(to: call.request, unit: earlier.number)
            }
            self.endTransaction()
        }
        if unit.beginsImplicitly { self.connection.require("BEGIN") }
        let mayWrite = unit.calls.contains { $0.request.kind == .write || $0.request.kind == .mark }
        for (index, call) in unit.calls.enumerated() {
            var runs = !skipped.contains(index)
            if case .refusal(_, let outcome) = call.response {
                runs = outcome == .acknowledged || outcome == .unknown && isCommitted
            }
            var response = runs ? self.connection.respond(to: call.request, unit: unit.number) : nil
            // OR FAIL keeps the changes before an error, and so does a COMMIT in the same request.
            if mayWrite, !self.connection.isInTransaction, case let marks = self.marks(of: unit), marks > self.marks {
                self.marks = marks
                if case .error(let code, let message, let statement, _) = response {
                    response = .error(code: code, message: message, statement: statement, .acknowledged)
                }
            }
            self.responses.append(response)
            if self.connection.lacksSnapshot { self.callsWithoutSnapshot.insert(index) }
        }
        self.endTransaction()
    }

    func explains(_ call: SQLCall, at index: Int) -> Bool { self.responses[index]?.allows(call.response) ?? false }

    private func endTransaction() { if self.connection.isInTransaction { self.connection.require("ROLLBACK") } }

    private func marks(of unit: SQLUnit) -> Int {
        self.connection.require("SELECT 1 FROM journal WHERE unit = \(unit.number)").count
    }
}
