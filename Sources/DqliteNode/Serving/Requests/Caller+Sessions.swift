import DqliteEngine
import DqliteProtocol
import NIOPosix

/// The requests that the log attributes to their client, and the lists of sessions and costs.
extension Caller {
    /// The most sessions in a response, which then has less than 2 MiB.
    static let maximumListedSessions = 1000

    func listSessions() -> LocalResponse {
        self.offTheEventLoop { respond in
            let sessions = self.node.storage.sessionReports(withStatements: true)
            let listed = Array(sessions.prefix(Self.maximumListedSessions))
            let omitted = UInt64(sessions.count - listed.count)
            respond(.listSessions(ListSessionsResponse(sessions: listed, omitted: omitted)))
        }
    }

    func listCosts(_ request: ListCostsRequest) -> LocalResponse {
        self.offTheEventLoop { respond in
            let costs = Result { () throws(EngineError) in try self.node.storage.costs(request) }
            respond(costs.map { .listCosts($0) }.response)
        }
    }

    func endSession(_ number: UInt64) -> LocalResponse {
        self.offTheEventLoop { respond in
            guard let session = self.node.storage.endSession(number, completion: { respond(.empty(EmptyResponse())) })
            else {
                return respond(EngineError.rejected(FailureCode.notFound, "this node has no such session").response)
            }
            self.node.sessionLog.ended(session, by: self.identity)
        }
    }

    func deleteDatabase(_ name: String) -> LocalResponse {
        guard self.node.isLeader else { return .now(EngineError.notLeader.response) }
        return self.node.whenCurrent { respond in
            self.node.storage.delete(database: name) { result in
                self.node.sessionLog.deleted(name, by: self.identity, result)
                respond(result.map { .empty(EmptyResponse()) }.response)
            }
        }
    }

    /// The engine holds the lock of its sessions while it opens a file.
    private func offTheEventLoop(
        _ body: @escaping @Sendable (@escaping @Sendable (Response.Body) -> Void) -> Void
    ) -> LocalResponse {
        .later { respond in NIOThreadPool.singleton.submit { _ in body(respond) } }
    }
}
