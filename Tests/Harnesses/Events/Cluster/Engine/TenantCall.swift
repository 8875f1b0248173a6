import DqliteEngine
import DqliteProtocol
import DqliteWire

/// A request of a tenant, which runs in a session of its own.
///
/// `@unchecked Sendable`: A simulation runs one event at a time.
final class TenantCall: @unchecked Sendable {
    typealias Outcome = Result<[[Value]], EngineError>

    enum Kind {
        case exec(String)
        /// A linearizable read.
        case query(String)
        /// A read of the node's own state. Its client pauses after every few rows, which keeps its snapshot open.
        case localQuery(String, pause: VirtualTime)
        /// Replaces the database with a file that has these bytes.
        case replace([UInt8])
        case delete
    }

    /// Receives the outcome, or `nil` if the engine was closed first.
    let ended: (Outcome?) -> Void
    fileprivate let kind: Kind
    fileprivate var session: EngineSession?
    fileprivate var outcome: Outcome?
    fileprivate var isPaused = false

    init(_ kind: Kind, ended: @escaping (Outcome?) -> Void) {
        self.kind = kind
        self.ended = ended
    }
}

/// Requests of tenants.
extension EngineDatabase {
    /// Whether the engine accepts requests.
    var isAvailable: Bool { self.isOpen && !self.node.isEnding && !self.host.isPaused }

    /// Begins a request. Call this only if ``isAvailable`` is `true`, and pump the node afterwards.
    func begin(_ call: TenantCall, on name: String) {
        guard let engine = self.engine else { return call.ended(nil) }
        self.calls.append(call)
        switch call.kind {
        case .exec(let sql): self.send(ExecSQLRequest(sql: sql), for: call, to: engine, name)
        case .query(let sql), .localQuery(let sql, _): self.send(QuerySQLRequest(sql: sql), for: call, to: engine, name)
        case .delete: engine.deleteDatabase(name) { call.outcome = $0.map { [] } }
        case .replace(let bytes):
            let path = "\(self.host.directory.path)/import-\(name)"
            self.host.directory.overwrite(path, with: bytes)
            engine.importDatabase(name, from: path, replacing: true, interruption: PlainDatabase.Interruption()) {
                call.outcome = $0.map { [] }
            }
        }
    }

    private func send<Message: RequestMessage>(
        _ message: Message, for call: TenantCall, to engine: Engine, _ name: String
    ) {
        guard let bytes = try? message.dqliteBytes(revision: 0) else { preconditionFailure("the SQL contains NUL") }
        do throws(EngineError) {
            call.session = try engine.openSession(database: name, encoding: .dqlite, isStateless: false)
        } catch {
            call.outcome = .failure(error)
        }
        var context = RequestContext()
        if case .localQuery = call.kind { context.isCurrent = true }
        let sink = ResponseCollector(
            paused: context.isCurrent ? { call.isPaused = true } : nil, ended: { call.outcome = $0 })
        call.session?.run(Message.kind, revision: 0, request: RequestBody(bytes: bytes), context: context, sink: sink)
    }

    /// Continues the calls that have paused or ended. The engine must not be called from one of its own jobs.
    func handleCompletedCalls() {
        for call in self.calls {
            if let outcome = call.outcome {
                self.calls.removeAll { $0 === call }
                call.session.take()?.close {}
                call.ended(outcome)
            } else if call.isPaused, case .localQuery(_, let pause) = call.kind {
                call.isPaused = false
                self.node.after(.zero...pause) {
                    if self.calls.contains(where: { $0 === call }) { call.session?.resume() }
                }
            }
        }
    }
}
