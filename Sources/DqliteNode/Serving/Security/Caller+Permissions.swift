import DqliteEngine
import DqliteProtocol
import Logging
import NIOCore

/// Decides what a client may do, in both encodings (rule 49). Each request is checked against the current list.
extension Caller {
    /// Throws unless the caller may send a request that is not a statement.
    func authorize(_ request: Request.Body) throws(EngineError) {
        let (needed, database) = request.need
        guard self.right(for: database) >= needed else { throw self.denial(needed, for: database) }
        // Each member answers an administrator about itself, and `dqlite resume` must work without a leader.
        let concernsData: Bool = needed == .administer ? self.node.isLeader : needed >= .read
        if case .listDatabases = request { try self.checkMayServe() } else if concernsData { try self.checkMayServe() }
    }

    var maySeeCluster: Bool { self.right(for: nil) >= .observe }

    /// Whether this node has no permissions, and leaves the caller to a voter that has some. Before the node has had a
    /// leader, it cannot tell, and this is `nil`.
    private var isDeferred: Bool? {
        guard self.client != nil, self.node.security?.hasPermissions == false else { return false }
        return self.node.cluster.view.access.defers
    }

    /// Throws an error with which clients go to the leader, unless this node may show data to the caller.
    private func checkMayServe() throws(EngineError) {
        switch self.isDeferred {
        case false?: return
        case nil: if !self.node.isLeader { throw .notLeader }
        case true?:
            throw .rejected(
                FailureCode.notLeader,
                "not leader: this node has no permissions, so it leaves remote clients to a voter that has some")
        }
    }

    /// Throws unless the caller may run a statement. If the caller may only read, tells the engine to reject writes.
    func authorize(_ kind: RequestKind, in database: String, context: inout RequestContext) throws(EngineError) {
        if kind != .finalize { try self.checkMayServe() }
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

    /// Removes the databases that the caller may not read from a response, and all free text, which can name them.
    func restricted(_ response: Response.Body) -> Response.Body {
        guard self.client != nil else { return response }
        switch response {
        case .listDatabases(var list):
            list.names.removeAll { self.right(forFile: $0) < .read }
            return .listDatabases(list)
        case .status(var status):
            if self.isDeferred == true { status.report.databases = [] }
            status.report.databases.removeAll { self.right(forFile: $0.name) < .read }
            status.report.work.removeAll {
                !$0.database.isEmpty && (self.isDeferred == true || self.right(forFile: $0.database) < .read)
            }
            if self.right(for: nil) < .administer { status.report.hideFreeText() }
            return .status(status)
        default: return response
        }
    }

    /// - Parameter database: A name as the client has written it, which can be a URI.
    private func right(for database: String?) -> Right {
        guard self.client != nil, self.node.security?.hasPermissions == true else { return .administer }
        return self.right(forFile: database.flatMap(Engine.fileName(of:)))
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
        return EngineError(code: FailureCode.notAuthorized, reason: .notPermitted, message: reason)
    }
}

extension NodeReport {
    /// Keeps only the fact that there is a problem.
    fileprivate mutating func hideFreeText() {
        func hide(_ text: inout String) { if !text.isEmpty { text = "only an administrator may see the reason" } }
        hide(&self.problem)
        hide(&self.backupError)
        hide(&self.securityWarning)
        for position in self.warnings.indices { hide(&self.warnings[position]) }
        for position in self.members.indices { hide(&self.members[position].connectionError) }
        guard var backup = self.continuousBackup else { return }
        hide(&backup.error)
        self.continuousBackup = backup
    }
}
