import DqliteEngine
import DqliteProtocol
import DqliteRaft
import NIOPosix

/// The response to a request that needs no database, in either encoding.
enum LocalResponse {
    /// Respond immediately.
    case now(Response.Body)
    /// Call the closure once to start the request. It calls back with the response, on any thread.
    case later((@escaping @Sendable (Response.Body) -> Void) -> Void)
    /// Send a copy of this database.
    case dump(String)

    /// Changes the response, whenever it is ready.
    func map(_ change: @escaping @Sendable (Response.Body) -> Response.Body) -> LocalResponse {
        switch self {
        case .now(let response): .now(change(response))
        case .later(let begin): .later { respond in begin { respond(change($0)) } }
        case .dump: self
        }
    }
}

extension NodeState {
    /// Returns the response to a request that needs no database.
    func response(to request: Request.Body) -> LocalResponse {
        switch request {
        case .leader: return .now(.server(self.leaderResponse))
        case .client:
            // The node does not disconnect idle clients. Announce the same timeout as dqlite.
            return .now(.welcome(WelcomeResponse(heartbeatTimeout: 15000)))
        // The connection has already interrupted the running request.
        case .heartbeat, .interrupt: return .now(.empty(EmptyResponse()))
        case .dump(let dump): return .dump(dump.name)
        case .cluster(let cluster):
            guard cluster.format <= ServersResponse.highestRevision else {
                return .now(EngineError.malformed("unrecognized cluster format \(cluster.format)").response)
            }
            return .now(.servers(self.servers))
        case .status(let status): return self.reportStatus(isBrief: status.brief)
        case .verify(let verify): return self.verify(verify)
        case .listDatabases: return self.listDatabases()
        case .raiseVersion: return self.raiseVersion()
        case .resumeCluster:
            return self.administer { node throws(EngineError) in
                try await node.resume()
                return .empty(EmptyResponse())
            }
        case .upload(let upload): return self.upload(upload.piece)
        case .describe(let describe):
            guard describe.format == 0 else {
                return .now(EngineError.rejected(FailureCode.unsupportedFormat, "bad format version").response)
            }
            return .now(.metadata(MetadataResponse(failureDomain: self.failureDomain, weight: self.weight)))
        case .weight(let weight):
            self.weight = weight.weight
            return .now(.empty(EmptyResponse()))
        case .connect:
            return .now(EngineError.unsupported("C dqlite nodes cannot be members of this cluster").response)
        case .add(let add): return self.change(.member(.add(NodeID(add.serverID), address: add.address)))
        case .assign(let assign):
            let (id, role) = (NodeID(assign.serverID), Configuration.Role(assign.role))
            guard assign.automatic || assign.acceptsSameRole else { return self.change(.member(.assign(id, role))) }
            return self.change(.member(.place(id, role, isAutomatic: assign.automatic)))
        case .remove(let remove): return self.change(.member(.remove(NodeID(remove.serverID))))
        case .transfer(let transfer):
            return self.change(.transfer(transfer.serverID == 0 ? nil : NodeID(transfer.serverID)))
        // The connection or the caller handles these requests, or passes them to the engine.
        case .open, .prepare, .exec, .query, .finalize, .execSQL, .querySQL, .cancel, .grant, .closeSession,
            .resolve, .resolveRows, .awaitChange, .atomicBatch, .optimisticBatch, .listSessions, .endSession,
            .listCosts, .deleteDatabase, .beginTurn, .replay, .resumeSession:
            return .now(EngineError.unknownRequest.response)
        }
    }

    private var leaderResponse: ServerResponse {
        self.knownLeader.map { ServerResponse(serverID: $0.id.rawValue, address: self.address(of: $0)) }
            ?? ServerResponse()
    }

    /// The same with the reason why this node waits, for which the dqlite encoding has no field.
    var leaderWithWait: ServerResponse {
        var response: ServerResponse = self.leaderResponse
        if let wait = self.cluster.view.wait { response.waitReason = "it waits \(wait.advice.printable)" }
        return response
    }

    /// The leader, or `nil` if this node does not know it, is not a voter, or is itself a leader that does not serve
    /// clients yet. A removed node names the leader of its former cluster.
    var knownLeader: Configuration.Server? {
        if let removal = self.removal { return removal.leader }
        let view = self.cluster.view
        guard view.configuration.isVoter(NodeID(self.id)) else { return nil }
        // A new leader rejects requests until it has applied all entries of earlier terms. Until then, do not direct
        // clients to it.
        if view.leader == NodeID(self.id), !self.cluster.isServing { return nil }
        return view.leaderServer
    }

    var servers: ServersResponse {
        if let removal = self.removal { return ServersResponse(servers: removal.servers) }
        return ServersResponse(
            servers: self.cluster.view.configuration.servers.map { server in
                Server(serverID: server.id.rawValue, address: self.address(of: server), role: server.role.serverRole)
            })
    }

    /// A node that was added again can lead before it has noticed that.
    private var removal: Removal? { self.cluster.isServing ? nil : self.administration?.removal }

    /// Returns the address to give to clients. After an import or a move, the configuration has an old address for this
    /// node until the leader has changed it, and a node of another cluster may be listening there.
    private func address(of server: Configuration.Server) -> String {
        server.id.rawValue == self.id ? self.address : server.address
    }

    /// Responds in a task of the administration.
    private func administer(
        _ work: @escaping @Sendable (any Administration) async throws(EngineError) -> Response.Body
    ) -> LocalResponse {
        guard let administration = self.administration else { return .now(EngineError.unknownRequest.response) }
        return .later { respond in
            let hasBegun = administration.tasks.start {
                do throws(EngineError) { respond(try await work(administration)) } catch { respond(error.response) }
            }
            if !hasBegun { respond(EngineError.isStopping.response) }
        }
    }

    private func verify(_ request: VerifyRequest) -> LocalResponse {
        self.administer { node throws(EngineError) in
            .verify(VerifyResponse(copy: try await node.reportCopy(request), servers: self.servers.servers))
        }
    }

    private func raiseVersion() -> LocalResponse {
        self.administer { node throws(EngineError) in
            try await node.raiseVersion()
            return .raiseVersion(
                RaiseVersionResponse(version: UInt64(self.cluster.view.configuration.version.rawValue)))
        }
    }

    private func upload(_ piece: Upload) -> LocalResponse {
        guard self.isLeader else { return .now(EngineError.notLeader.response) }
        guard let uploads = self.administration?.uploads else { return .now(EngineError.unknownRequest.response) }
        @Sendable func begin(_ respond: @escaping @Sendable (Response.Body) -> Void) {
            uploads.receive(piece) { respond($0.map { .empty($0) }.response) }
        }
        // The first piece is rejected if the database exists.
        return piece.offset == 0 && !piece.cancels ? self.whenCurrent { begin($0) } : .later(begin)
    }

    private func reportStatus(isBrief: Bool) -> LocalResponse {
        self.administer { node throws(EngineError) in
            var report = try await node.reportStatus(isBrief: isBrief)
            report.weight = self.weight
            return .status(StatusResponse(report: report))
        }
    }

    private func listDatabases() -> LocalResponse {
        self.whenCurrent { respond in
            // An event loop must not wait for an engine that is opening a file.
            NIOThreadPool.singleton.submit { _ in
                let names = Result { () throws(EngineError) in try self.storage.databaseNames() }
                respond(names.map { .listDatabases(ListDatabasesResponse(names: $0)) }.response)
            }
        }
    }

    /// Runs a closure once this node's data is recent enough, because its response shows which databases exist.
    func whenCurrent(
        for context: RequestContext = RequestContext(),
        _ body: @escaping @Sendable (@escaping @Sendable (Response.Body) -> Void) throws(EngineError) -> Void
    ) -> LocalResponse {
        .later { respond in
            self.confirmFreshness(for: context) { result in
                do throws(EngineError) {
                    try result.get()
                    try body(respond)
                } catch {
                    respond(error.response)
                }
            }
        }
    }

    private func change(_ change: ClusterChange) -> LocalResponse {
        if self.administration == nil {
            return .later { respond in
                self.cluster.change(change) { respond($0.map { .empty(EmptyResponse()) }.response) }
            }
        }
        return self.administer { node throws(EngineError) in
            try await node.change(change)
            return .empty(EmptyResponse())
        }
    }
}
