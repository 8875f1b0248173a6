import DqliteEngine
import DqliteNode
import DqliteProtocol
import DqliteRaft
import DqliteWire

/// An exactly-once write, as its client knows it (rule 35).
struct SentWrite {
    let id: WriteID
    /// An entry that was committed before the transaction began.
    let floor: LogIndex
    /// The state of the transaction after its last request.
    var script: SQLScript
}

extension EngineDatabase {
    /// Asks for the outcome of a write, as a client does after it has lost the response. The history then checks the
    /// outcome like any other. Does not call `respond` if the client has to ask again.
    func resolve(_ write: SentWrite, respond: @escaping (History.Outcome) -> Void) {
        guard self.node.driver.isServing, self.isOpen, !self.node.isEnding,
            let session = try? self.engine?.openSession(
                database: DatabaseFiles.database, encoding: .dqlite, isStateless: true),
            let body = try? ExecSQLRequest().dqliteBytes(revision: 0)
        else { return }
        var context = RequestContext()
        (context.write, context.resolvesAfter) = (write.id, write.floor)
        let sink = ResponseCollector { [unowned self] result in
            // The engine must not be called from one of its own jobs.
            self.node.after(.zero) {
                if !self.isClosed { session.close {} }
                if let outcome = self.outcome(of: write, result) { respond(outcome) }
            }
        }
        session.run(
            write.script.isSingle ? .querySQL : .execSQL, revision: 0, request: RequestBody(bytes: body),
            context: context, sink: sink)
    }

    private func outcome(of write: SentWrite, _ result: Result<[[Value]], EngineError>) -> History.Outcome? {
        switch result {
        case .success(let rows):
            // The transaction may have continued since the client first asked.
            var script = self.cluster.writes[write.script.transaction.id]?.script ?? write.script
            guard script.isCommitting, script.next(after: rows) == nil else {
                self.cluster.checks.report("transaction \(script.transaction.id) has a receipt, but sent no commit")
                return nil
            }
            self.cluster.checks.count("receipts found")
            return .committed(script.results, version: script.version)
        case .failure(let error) where error.code == FailureCode.noReceipt:
            let isCertain = error.outcome == .notCommitted
            self.cluster.checks.count(isCertain ? "receipts known to be absent" : "receipts forgotten")
            return isCertain ? .notCommitted : .unknown
        case .failure: return nil
        }
    }
}
