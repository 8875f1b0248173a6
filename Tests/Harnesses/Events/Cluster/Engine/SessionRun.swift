import DqliteEngine
import DqliteNode
import DqliteProtocol
import DqliteRaft
import DqliteWire

/// A client's transaction, which runs in a session of the engine.
final class SessionRun {
    enum Stage {
        /// The session runs the requests of the script.
        case running
        /// The transaction has failed. If tables are missing, the session creates them next.
        case rollingBack(lacksTables: Bool)
        case settingUp
        /// The transaction is committed, and the session returns the rowid that it has inserted last.
        case readingRowID
    }

    /// A request of a transaction, with its result.
    struct CompletedRequest {
        var run: SessionRun
        var result: Result<[[Value]], EngineError>
    }

    let request: Request
    let session: EngineSession
    /// Whether the node has already confirmed that its state is recent enough for the request.
    let isCurrent: Bool
    var script: SQLScript
    var stage = Stage.running
    /// Whether the client has received a response.
    var hasResponse = false

    init(_ request: Request, _ script: SQLScript, on session: EngineSession, isCurrent: Bool) {
        self.request = request
        self.script = script
        self.session = session
        self.isCurrent = isCurrent
    }

    var id: UInt64 { self.request.transaction.id }
}

/// Client requests.
extension EngineDatabase {
    func run(_ request: Request) {
        guard self.node.driver.isServing, self.isOpen, !self.node.isEnding else { return self.node.reject(request) }
        let script = SQLScript(request.transaction, isSingle: false)
        if script.leavesTrail { self.cluster.checks.leavesTrail(request.transaction.id) }
        self.begin(request, script, isCurrent: false)
    }

    func readByLease(_ request: Request) {
        guard self.isOpen else { return self.node.reject(request) }
        self.cluster.checks.count("reads by lease")
        // Run one in three reads as an explicit transaction, which uses the overlay.
        self.begin(request, SQLScript(request.transaction, isSingle: request.transaction.id % 3 != 0), isCurrent: false)
    }

    func serve(_ request: Request, _ how: String) {
        self.cluster.checks.count(how)
        self.begin(request, SQLScript(request.transaction, isSingle: true), isCurrent: true)
    }

    private func begin(_ request: Request, _ script: SQLScript, isCurrent: Bool) {
        do throws(EngineError) {
            guard let engine = self.engine else { return self.node.reject(request) }
            let session: EngineSession
            if let idle = self.idleSessions.popLast() {
                session = idle
            } else {
                session = try engine.openSession(
                    database: DatabaseFiles.database, encoding: .dqlite, isStateless: false)
            }
            let run = SessionRun(request, script, on: session, isCurrent: isCurrent)
            self.runs[run.id] = run
            // Leave some writes without a receipt, like those of go-dqlite.
            if !request.transaction.isReadOnly, run.id % 5 != 0, let number = engine.beginWriteSession() {
                let id = WriteID(session: number, sequence: run.id + 1)
                self.cluster.writes[run.id] = SentWrite(id: id, floor: self.applied, script: script)
            }
            self.proceed(run, after: [])
        } catch {
            self.node.reject(request)
        }
    }

    private func proceed(_ run: SessionRun, after rows: [[Value]]) {
        if let request = run.script.next(after: rows) { return self.submit(request, run) }
        self.respond(to: run, .committed(run.script.results, version: run.script.version))
        guard run.script.leavesTrail, run.id % 4 == 0 else { return self.finish(run) }
        run.stage = .readingRowID
        self.submit(.query("SELECT last_insert_rowid()"), run)
    }

    private func submit(_ request: SQLScript.Request, _ run: SessionRun) {
        let sink = ResponseCollector { [unowned self] in
            self.completedRequests.append(SessionRun.CompletedRequest(run: run, result: $0))
        }
        switch request {
        case .exec(let sql, let parameters): self.send(ExecSQLRequest(sql: sql, parameters: parameters), run, sink)
        case .query(let sql, let parameters): self.send(QuerySQLRequest(sql: sql, parameters: parameters), run, sink)
        }
    }

    private func send<Message: RequestMessage>(_ message: Message, _ run: SessionRun, _ sink: ResponseCollector) {
        guard let bytes = try? message.dqliteBytes(revision: 0) else {
            preconditionFailure("the script contains a NUL character")
        }
        var context = RequestContext()
        context.isCurrent = run.isCurrent
        context.lendsThread = run.id % 7 < 3
        if case .running = run.stage { context.acceptsEarlyResponse = run.id % 2 == 0 && !run.script.isCommitting }
        if case .running = run.stage, run.script.isCommitting {
            self.cluster.writes[run.id]?.script = run.script
            context.write = self.cluster.writes[run.id]?.id
        }
        run.session.run(Message.kind, revision: 0, request: RequestBody(bytes: bytes), context: context, sink: sink)
    }

    /// Continues the transactions whose requests have completed. The engine reports these requests in no particular
    /// order, so this method sorts them. Otherwise, the same seed could produce different runs.
    func handleCompletedRequests() {
        while !self.completedRequests.isEmpty {
            let requests = self.completedRequests.sorted { $0.run.id < $1.run.id }
            self.completedRequests = []
            for request in requests { self.handle(request.result, of: request.run) }
        }
    }

    private func handle(_ result: Result<[[Value]], EngineError>, of run: SessionRun) {
        switch (run.stage, result) {
        case (.running, .success(let rows)):
            // The client takes some time before its next request.
            self.afterDelay(run) { self.proceed(run, after: rows) }
        case (.running, .failure(let error)): self.failed(run, error)
        case (.rollingBack(lacksTables: true), .success):
            run.stage = .settingUp
            self.afterDelay(run) { self.submit(SQLScript.setup(self.cluster.plan.shape), run) }
        case (.rollingBack, .success), (.settingUp, .success): self.finish(run)
        case (.readingRowID, .success(let rows)):
            // The last insertion of the transaction was the one into the table `trail`.
            if rows != [[.integer(Int64(run.id))]] {
                self.cluster.checks.report("the session of transaction \(run.id) returns a wrong rowid: \(rows)")
            }
            self.finish(run)
        case (.rollingBack, .failure), (.settingUp, .failure), (.readingRowID, .failure):
            // Closing the session discards the rest of the transaction.
            self.finish(run, keepsSession: false)
        }
    }

    private func failed(_ run: SessionRun, _ error: EngineError) {
        self.node.trace("transaction \(run.id) failed: \(error)")
        let lacksTables = error.message.hasPrefix("no such table")
        if lacksTables, run.script.isSingle, run.request.transaction.isReadOnly {
            run.script.findNothing()
            self.respond(to: run, .committed(run.script.results, version: run.script.version))
            return self.finish(run)
        }
        self.respond(to: run, run.script.isCommitting && error.outcome != .notCommitted ? .unknown : self.rejection)
        run.stage = .rollingBack(lacksTables: lacksTables && !run.request.transaction.isReadOnly)
        // Roll back the transaction, unless it was a single statement. If that fails, for example because no
        // transaction is open, close the session.
        if run.script.isSingle {
            self.handle(.success([]), of: run)
        } else {
            self.afterDelay(run) { self.submit(.exec("ROLLBACK"), run) }
        }
    }

    private var rejection: Response { .notCommitted(leader: self.node.driver.view.leader) }

    private func afterDelay(_ run: SessionRun, _ body: @escaping () -> Void) {
        self.node.after(.zero...(.microseconds(500))) { if self.runs[run.id] === run { body() } }
    }

    private func respond(to run: SessionRun, _ response: Response) {
        guard !run.hasResponse else { return }
        run.hasResponse = true
        self.node.respond(response, to: run.request)
    }

    private func finish(_ run: SessionRun, keepsSession: Bool = true) {
        self.runs[run.id] = nil
        if keepsSession { self.idleSessions.append(run.session) } else { run.session.close {} }
    }

    /// Responds to the client of a transaction whose engine was closed.
    func abandon(_ run: SessionRun) { self.respond(to: run, run.script.isCommitting ? .unknown : self.rejection) }
}
