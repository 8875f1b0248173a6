import DqliteEngine
import DqliteProtocol
import Logging
import NIOCore

extension Request.Body {
    /// The right that the sender needs, and for which database. Each new request needs a decision here.
    fileprivate var need: (right: Right, database: String?) {
        switch self {
        case .leader, .client, .heartbeat, .interrupt, .cancel, .grant, .closeSession: return (.connect, nil)
        // The node rejects these for everyone.
        case .connect, .batch: return (.connect, nil)
        // Statements take another path, because only the engine knows whether one writes.
        case .prepare, .exec, .query, .finalize, .execSQL, .querySQL: return (.administer, nil)
        case .describe: return (.observe, nil)
        case .cluster(var rest):
            // Every other field is for administrators, including those that are added later.
            (rest.format, rest.listsDatabases, rest.reportsStatus) = (0, false, false)
            let upload = rest.uploads.popLast()
            guard rest == ClusterRequest() else { return (.administer, nil) }
            return upload.map { (.write, $0.name) } ?? (.observe, nil)
        case .open(let open): return (.read, open.name)
        case .dump(let dump): return (.read, dump.name)
        case .deleteDatabase(let delete): return (.write, delete.name)
        case .add, .assign, .remove, .transfer, .weight: return (.administer, nil)
        }
    }
}

/// Decides what a client may do, in both encodings (rule 49). Each request is checked against the current list.
extension Caller {
    /// Throws unless the caller may send a request that is not a statement.
    func authorize(_ request: Request.Body) throws(EngineError) {
        let (needed, database) = request.need
        guard self.right(for: database) >= needed else { throw self.denial(needed, for: database) }
    }

    /// Throws unless the caller may run a statement. If the caller may only read, tells the engine to reject writes.
    func authorize(_ kind: RequestKind, in database: String, context: inout RequestContext) throws(EngineError) {
        let right = self.right(for: database)
        guard right < .write, kind != .finalize else { return }
        if context.resolvesAfter != nil {
            // The client may have had the right when it sent the write.
            var denial = self.denial(.write, for: database)
            denial.outcome = .unknown
            throw denial
        }
        guard right == .read else { throw self.denial(.read, for: database) }
        context.writeDenial = self.reason(.write, for: database)
    }

    /// Removes the databases that the caller may not read from a response.
    func restricted(_ response: Response.Body) -> Response.Body {
        guard self.client != nil, case .servers(var servers) = response else { return response }
        servers.databases.removeAll { self.right(forFile: $0) < .read }
        for position in servers.reports.indices {
            servers.reports[position].databases.removeAll { self.right(forFile: $0.name) < .read }
        }
        return .servers(servers)
    }

    /// - Parameter database: A name as the client has written it, which can be a URI.
    private func right(for database: String?) -> Right {
        self.client == nil ? .administer : self.right(forFile: database.flatMap(Engine.fileName(of:)))
    }

    private func right(forFile name: String?) -> Right {
        guard let client else { return .administer }
        return self.node.security?.right(of: client, for: name) ?? .connect
    }

    private func reason(_ needed: Right, for database: String?) -> String {
        let action =
            needed == .observe ? "see the cluster" : needed == .administer ? "administer the cluster" : "\(needed)"
        return "not authorized: the permissions do not let the client \((self.client ?? "").debugDescription) \(action)"
            + (database.map { " the database \($0.prefix(300).debugDescription)" } ?? "")
    }

    private func denial(_ needed: Right, for database: String?) -> EngineError {
        let reason = self.reason(needed, for: database)
        self.node.denials.log(.denied, now: self.eventLoop.now, metadata: ["error": "\(reason)"])
        return .rejected(FailureCode.notAuthorized, reason)
    }
}
