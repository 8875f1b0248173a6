import DqliteProtocol
public import NIOCore
import Synchronization

/// A node's description of itself.
public struct DqliteNodeMetadata: Hashable, Sendable {
    /// The number of the node's failure domain, such as a data center.
    public var failureDomain: UInt64
    /// The node's weight. Cluster managers prefer nodes with a lower weight when they assign roles.
    public var weight: UInt64
}

/// A file of a database.
public struct DqliteFile: Hashable, Sendable {
    /// The name of the file.
    public var name: String
    /// The content of the file.
    public var content: ByteBuffer
}

extension DqliteConnection {
    /// Returns the leader of the cluster, or `nil` if this node does not know the leader.
    public func leader(
        options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> DqliteServer? {
        let response = try await self.ask(LeaderRequest(), options, file, line)
        if response.serverID == 0, response.address.isEmpty { return nil }
        // The response has no role, but only a voter can be the leader.
        let leader = Server(serverID: response.serverID, address: response.address, role: .voter)
        return try DqliteServer(leader, file: file, line: line)
    }

    /// Returns the members of the cluster, according to this node.
    public func cluster(
        options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> [DqliteServer] {
        let members = try await self.members(options: options, file: file, line: line)
        return try members.map { member throws(DqliteError) in try DqliteServer(member, file: file, line: line) }
    }

    /// Returns the members of the cluster, without parsing their addresses.
    func members(
        options: DqliteCallOptions, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> [Server] {
        try await self.ask(ClusterRequest(format: 1), options, file, line).servers
    }

    /// Transfers leadership from this node, which must be the leader, to another voter, and waits until that voter
    /// serves clients.
    ///
    /// - Parameters:
    ///   - id: The ID of the new leader, or `nil` to let the leader choose a voter whose log is up to date.
    ///   - options: Overrides for this call.
    ///   - file: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    public func transferLeadership(
        to id: UInt64? = nil, options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) {
        _ = try await self.ask(TransferRequest(serverID: id ?? 0), options, file, line)
    }

    /// Adds a node to the cluster as a spare, which receives no data. This node must be the leader.
    public func addMember(
        _ id: UInt64, at address: DqliteAddress, options: DqliteCallOptions = .defaults, file: String = #fileID,
        line: Int = #line
    ) async throws(DqliteError) {
        _ = try await self.ask(AddRequest(serverID: id, address: address.description), options, file, line)
    }

    /// Changes the role of a member. This node must be the leader.
    ///
    /// A new voter first receives all data, so allow enough time for that.
    public func assign(
        _ role: DqliteRole, to id: UInt64, options: DqliteCallOptions = .defaults, file: String = #fileID,
        line: Int = #line
    ) async throws(DqliteError) {
        _ = try await self.ask(AssignRequest(serverID: id, role: ServerRole(role)), options, file, line)
    }

    /// Removes a member from the cluster, even if it is not running. This node must be the leader.
    public func removeMember(
        _ id: UInt64, options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) {
        _ = try await self.ask(RemoveRequest(serverID: id), options, file, line)
    }

    /// Lets the cluster use the newest formats that the leader supports. Afterwards, no node can be rolled back to an
    /// older program. This requires the protobuf encoding and a connection to the leader. See `docs/upgrading.md`.
    ///
    /// - Returns: The version of the cluster.
    /// - Throws: An error that names the members that are older than the leader or do not respond.
    @discardableResult
    public func raiseClusterVersion(
        options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> Int {
        Int(clamping: try await self.ask(RaiseVersionRequest(), options, file, line).version)
    }

    /// Returns the node's description of itself.
    public func describe(
        options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> DqliteNodeMetadata {
        let response = try await self.ask(DescribeRequest(), options, file, line)
        return DqliteNodeMetadata(failureDomain: response.failureDomain, weight: response.weight)
    }

    /// Returns the files of a database. Once you have saved them, SQLite can open the database.
    ///
    /// They have all changes that were committed before the call. Any node can respond while it reaches the leader.
    ///
    /// The files are kept in memory. For a large database, use `DqliteDatabase.backup(to:)` or `dqlite backup`.
    ///
    /// With the protobuf encoding, the files must have less than 2 GiB in total. With the dqlite encoding, the response
    /// must fit into one frame. See ``DqliteConnectionConfiguration/maximumFrameSize``.
    ///
    /// - Parameters:
    ///   - database: The name of the database, or `nil` for the database of this connection.
    ///   - options: Overrides for this call.
    ///   - file: The caller's file, for error messages.
    ///   - line: The caller's line, for error messages.
    public func dump(
        _ database: String? = nil, options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> [DqliteFile] {
        var files: [DqliteFile] = []
        do throws(DqliteError) {
            try await self.dump(database ?? self.database, options: options) { name, part throws(DqliteError) in
                if files.last?.name != name { files.append(DqliteFile(name: name, content: ByteBuffer())) }
                guard files[files.count - 1].content.readableBytes + part.count < Int(Int32.max) else {
                    throw .protocolViolation("a file has more than 2 GiB")
                }
                files[files.count - 1].content.writeBytes(part)
            }
        } catch {
            throw error.at(file: file, line: line)
        }
        return files
    }

    /// Calls `body` with the name of each file of a database and each part of its content, in order. While `body` is
    /// behind, the connection receives no other responses.
    package func dump(
        _ database: String, options: DqliteCallOptions, _ body: (String, [UInt8]) async throws(DqliteError) -> Void
    ) async throws(DqliteError) {
        try self.checkOpen()
        try await Requester(link: self.link, configuration: self.configuration, sessionID: 0)
            .dump(DumpRequest(name: database), options: options) { file throws(DqliteError) in
                try await body(file.name, file.content)
            }
    }

    /// Returns the names of the cluster's databases in order, except for empty and deleted ones. This requires the
    /// protobuf encoding. Every node can respond.
    public func databaseNames(
        options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) -> [String] {
        try await self.ask(ListDatabasesRequest(), options, file, line).names
    }

    /// Deletes a database on all nodes. This requires the protobuf encoding and a connection to the leader.
    ///
    /// Sessions that use the database find it empty from then on. The first write creates it again.
    public func deleteDatabase(
        _ name: String, options: DqliteCallOptions = .defaults, file: String = #fileID, line: Int = #line
    ) async throws(DqliteError) {
        _ = try await self.ask(DeleteDatabaseRequest(name: name), options, file, line)
    }

    /// Sends a request outside of the session. With the protobuf encoding, it therefore does not wait for the session's
    /// other requests.
    func ask<Message: RequestWithResponse>(
        _ message: Message, _ options: DqliteCallOptions, _ file: String = #fileID, _ line: Int = #line
    ) async throws(DqliteError) -> Message.Response {
        do throws(DqliteError) {
            try self.checkOpen()
            let requester = Requester(link: self.link, configuration: self.configuration, sessionID: 0)
            return try await requester.call(message, options: options)
        } catch {
            throw error.at(file: file, line: line)
        }
    }
}

extension DqliteServer {
    init(_ server: Server, file: String, line: Int) throws(DqliteError) {
        guard let address = DqliteAddress(server.address), let role = DqliteRole(server.role) else {
            throw DqliteError(
                .protocolViolation,
                reason: "server \(server.serverID) has an invalid address or role: \(server.address), \(server.role)",
                file: file, line: line)
        }
        self.init(id: server.serverID, address: address, role: role)
    }
}

extension DqliteRole {
    init?(_ role: ServerRole) {
        guard let known = Self.allCases.first(where: { ServerRole($0) == role }) else { return nil }
        self = known
    }
}

extension ServerRole {
    init(_ role: DqliteRole) { self = role == .voter ? .voter : role == .standby ? .standby : .spare }
}
