// Some operations were released as fields of other messages. This file translates between these fields and the messages
// that have replaced them, for nodes and for clients. No other code uses the fields of the cluster's operations.

/// A request for an operation that nodes up to 0.3.0 know only as fields of ``ClusterRequest``.
package protocol FormerClusterRequest: AnyRequestWithResponse {
    /// Sets the fields that stand for this request.
    func select(in request: inout ClusterRequest)
    /// Returns the response that the fields stand for, or `nil` if the node has ignored the operation.
    static func response(in servers: ServersResponse) -> Response?
}

extension FormerClusterRequest {
    /// The request for a node that does not know this one.
    package var clusterRequest: ClusterRequest {
        var request = ClusterRequest(format: 1)
        self.select(in: &request)
        return request
    }
}

extension StatusRequest: FormerClusterRequest {
    package func select(in request: inout ClusterRequest) { request.reportsStatus = true }

    package static func response(in servers: ServersResponse) -> StatusResponse? {
        servers.reports.first.map { StatusResponse(report: $0) }
    }
}

extension VerifyRequest: FormerClusterRequest {
    package func select(in request: inout ClusterRequest) {
        request.reportsCopy = true
        request.copyIndex = self.index
        request.readsPages = self.readsPages
    }

    /// The servers are useful even without a report, so the response of a node that cannot verify has an empty one.
    package static func response(in servers: ServersResponse) -> VerifyResponse? {
        VerifyResponse(copy: servers.copies.first ?? CopyReport(), servers: servers.servers)
    }
}

extension ListDatabasesRequest: FormerClusterRequest {
    package func select(in request: inout ClusterRequest) { request.listsDatabases = true }

    package static func response(in servers: ServersResponse) -> ListDatabasesResponse? {
        servers.listsDatabases ? ListDatabasesResponse(names: servers.databases) : nil
    }
}

extension RaiseVersionRequest: FormerClusterRequest {
    package func select(in request: inout ClusterRequest) { request.raiseVersion = true }

    package static func response(in servers: ServersResponse) -> RaiseVersionResponse? {
        servers.version == 0 ? nil : RaiseVersionResponse(version: servers.version)
    }
}

extension UploadRequest: FormerClusterRequest {
    package func select(in request: inout ClusterRequest) { request.uploads = [self.piece] }

    package static func response(in servers: ServersResponse) -> EmptyResponse? {
        servers.acceptsUpload ? EmptyResponse() : nil
    }
}

extension ClusterRequest {
    /// The requests that the deprecated fields stand for. A valid request has at most one.
    package var operations: [Request.AnyBody] {
        var operations = self.uploads.map { Request.AnyBody.upload(UploadRequest(piece: $0)) }
        let verify = VerifyRequest(index: self.copyIndex, readsPages: self.readsPages)
        if self.reportsCopy { operations.append(.verify(verify)) }
        if self.reportsStatus { operations.append(.status(StatusRequest())) }
        if self.listsDatabases { operations.append(.listDatabases(ListDatabasesRequest())) }
        if self.raiseVersion { operations.append(.raiseVersion(RaiseVersionRequest())) }
        return operations
    }

    /// Why the deprecated fields contradict each other, or `nil` if they do not.
    package var contradiction: String? {
        if self.operations.count > 1 { return "a ClusterRequest can select one operation, and have one upload" }
        guard !self.reportsCopy, self.copyIndex != 0 || self.readsPages else { return nil }
        return "copy_index and reads_pages need reports_copy"
    }
}

extension Response.AnyBody {
    /// Returns the response to the ``ClusterRequest`` whose operation has ended with this response.
    package func forClusterRequest(_ servers: ServersResponse) -> Response.AnyBody {
        var servers = servers
        switch self {
        case .status(let status): servers.reports = [status.report]
        case .verify(let verify): servers.copies = [verify.copy]
        case .listDatabases(let list):
            servers.listsDatabases = true
            servers.databases = list.names
        case .raiseVersion(let raised): servers.version = raised.version
        case .empty: servers.acceptsUpload = true
        default: return self
        }
        return .servers(servers)
    }
}

extension Request {
    /// Replaces a statement that has `resolveAfter` with the request for that purpose, which repeats no SQL.
    package mutating func useResolveRequest(forRows: Bool) {
        guard self.resolveAfter != 0 else { return }
        let write = ResolveRequest(
            session: self.exactlyOnceSession, sequence: self.exactlyOnceSequence, after: self.resolveAfter)
        self.exactlyOnceSession = 0
        self.exactlyOnceSequence = 0
        self.resolveAfter = 0
        self.anyBody = forRows ? .resolveRows(ResolveRowsRequest(write: write)) : .resolve(write)
    }
}

extension RequestHeader {
    /// The engine runs only statements. If a request resolves a write or awaits a change, this method makes the header
    /// that of an empty statement with the same meaning, and returns `true`.
    package mutating func becomeStatement(for body: Request.AnyBody) -> Bool {
        var write: ResolveRequest?
        switch body {
        case .resolve(let resolve):
            self.anyKind = .execSQL
            write = resolve
        case .resolveRows(let resolve):
            self.anyKind = .querySQL
            write = resolve.write
        case .awaitChange:
            self.anyKind = .execSQL
            self.awaitsChange = true
        default: return false
        }
        guard let write else { return true }
        self.exactlyOnceSession = write.session
        self.exactlyOnceSequence = write.sequence
        self.resolveAfter = max(1, write.after)
        return true
    }
}

extension DatabaseResponse {
    package init(features: [Feature]) {
        self.init()
        self.features = features
        self.sharesConnections = features.contains(.sharedConnections)
        self.servesLocalReads = features.contains(.localReads)
    }

    package func has(_ feature: Feature) -> Bool {
        switch feature {
        case .sharedConnections where self.sharesConnections, .localReads where self.servesLocalReads: true
        default: self.features.contains(feature)
        }
    }
}

extension FailureResponse {
    /// The message with which nodes reject a request that they do not know. Those up to 0.3.0 give no other sign.
    package static let unknownRequestMessage = "unrecognized request type"
}
