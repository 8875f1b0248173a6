import DqliteClient
import DqliteEngine
import DqliteNode
import DqliteProtocol
import DqliteWire
import NIOCore
import Synchronization

/// Lets a client run the transactions of its turns on the node in its own process (rule 86).
struct NodeReplica: OwnReplica {
    weak var node: DqliteNode?

    func expectTurn(on eventLoop: any EventLoop) { self.node?.makeCaller(on: eventLoop)?.followCommits() }

    func hasTimeZone(of turn: TurnResponse) -> Bool { turn.hasOwnTimeZone }

    func openCopy(
        of database: String, for turn: TurnResponse, on eventLoop: any EventLoop,
        completion: @escaping @Sendable ((any PrivateCopy)?) -> Void
    ) -> (any PrivateCopy)? {
        guard turn.hasOwnSQLite,
            let session = try? self.node?.makeCaller(on: eventLoop)?.openSession(database: database, isStateless: false)
        else {
            completion(nil)
            return nil
        }
        let copy = SessionCopy(session: session)
        var context: RequestContext = ResponseRecorder.context(as: .opensCopy, wantsDeclaredTypes: false)
        context.requiresTransaction = false
        context.require(index: turn.index)
        copy.run(.execSQL, ExecSQLRequest(sql: "BEGIN IMMEDIATE").protobufBytes(), context) {
            completion($0 == nil ? nil : copy)
        }
        return copy
    }
}

/// A private copy, which is a session of the engine.
private final class SessionCopy: PrivateCopy {
    private let session: ClientSession
    private let boundary: Mutex<TurnRole.Boundary> = Mutex(.first)

    init(session: ClientSession) { self.session = session }

    func run(_ statement: ReplayedStatement, mayBlock: Bool, completion: @escaping @Sendable (CopyResponse?) -> Void) {
        let boundary: TurnRole.Boundary = self.boundary.withLock { exchange(&$0, with: .none) }
        var context: RequestContext = ResponseRecorder.context(
            as: .onCopy(boundary, time: Int64(clamping: statement.timeMilliseconds)),
            wantsDeclaredTypes: statement.wantsDeclaredTypes)
        context.require(index: 0)
        let executor: ClosureExecutor? = mayBlock ? ClosureExecutor.lendThread() : nil
        defer { executor?.takeBackThread() }
        context.lendsThread = executor != nil
        self.run(statement.isQuery ? .querySQL : .execSQL, statement.protobufBytes(), context) {
            completion($0.map(CopyResponse.init))
        }
    }

    func run(
        _ kind: RequestKind, _ body: [UInt8], _ context: RequestContext,
        completion: @escaping @Sendable (RecordedResponse?) -> Void
    ) {
        let sink = ResponseRecorder(interrupt: { self.session.interrupt() }, completion: completion)
        do { try self.session.run(kind, body: ByteBuffer(bytes: body), context: context, sink: sink) } catch {
            completion(nil)
        }
    }

    func endTransaction(keepingChanges: Bool) {
        // A transaction without statements leaves the boundary of the one before it.
        self.boundary.withLock { if $0 == .none { $0 = .next(keepsChanges: keepingChanges) } }
    }

    func close() { self.session.close() }
}

extension CopyResponse {
    fileprivate init(_ response: RecordedResponse) {
        switch response {
        case .result(let result): self.init(.whole(.result(result)), digest: response.digest)
        case .rows(let rows): self.init(.rows(ByteBuffer(bytes: rows)), digest: response.digest)
        case .violation(let error): self.init(.whole(error.response), digest: response.digest)
        }
    }
}
