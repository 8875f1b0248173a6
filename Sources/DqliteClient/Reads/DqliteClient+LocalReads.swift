import NIOCore

/// Reads that need not run on the leader.
extension DqliteClient {
    /// A token for everything that this client has written and read so far, in all its databases.
    ///
    /// Pass it to ``DqliteCallOptions/ReadConsistency/local(maximumLag:after:)`` on another client of the cluster.
    public var readToken: DqliteReadToken { self.dialer.floor.token }

    /// Returns a client for the same database whose queries have another consistency, unless their options set one.
    ///
    /// ```swift
    /// let titles = try await client.reading(.local).values("SELECT title FROM book", as: String.self)
    /// ```
    /// It shares the connections of this client, so you can create one for each request. You need neither run nor close
    /// it. It also applies to `read`. Writes and other transactions still run on the leader.
    public func reading(_ consistency: DqliteCallOptions.ReadConsistency) -> DqliteClient {
        DqliteClient(
            configuration: self.configuration, dialer: self.dialer, store: self.store, logger: self.logger,
            sharing: self, readConsistency: consistency, requiresDatabase: self.requiresDatabase)
    }

    /// This client with linearizable reads.
    package var linearizable: DqliteClient { self.hasConsistencies ? self.reading(.linearizable) : self }

    /// This client with linearizable reads that only the leader runs.
    package var onLeader: DqliteClient { self.hasConsistencies ? self.reading(.onLeader) : self }

    /// Whether the encoding lets a read choose its consistency.
    var hasConsistencies: Bool { self.configuration.connection.encoding == .protobuf }

    /// Makes local reads see a change whose response had no commit index. The response to any query has one.
    func noteChange() async {
        // This client may require the database that it has just deleted.
        let client: DqliteClient = self.sharingConnections(with: self.configuration.database)
        // The change has succeeded, so an error of this query must not fail its call.
        _ = try? await client.onLeader.value("SELECT 1", as: Int.self, options: .defaults.unlogged)
    }

    /// Returns the consistency with which the member for reads may run a read, or `nil` if it goes to the leader.
    ///
    /// - Parameter consistency: That of the call or of this client, or `nil` for the setting of the connections.
    func consistencyNearby(_ consistency: DqliteCallOptions.ReadConsistency?) -> DqliteCallOptions.ReadConsistency? {
        guard self.hasConsistencies else { return nil }
        let chosen = consistency ?? self.configuration.connection.readConsistency ?? .linearizable
        let isNearby: Bool =
            switch chosen.base {
            case .linearizable: self.dialer.hasLocalNode || self.configuration.preferredReader != nil
            case .stale: self.dialer.hasLocalNode && consistency != nil
            case .local: true
            case .onLeader, .anyNode: false
            }
        return isNearby ? chosen : nil
    }

    /// Runs a query on the member for reads, or on the leader if that member cannot run it.
    func queryAnyNode(
        _ query: DqliteQuery, _ consistency: DqliteCallOptions.ReadConsistency, _ options: DqliteCallOptions,
        _ file: String, _ line: Int
    ) async throws(DqliteError) -> DqliteRowSequence {
        var onLeader: DqliteCallOptions = options
        onLeader.readConsistency = .onLeader
        guard query.onlyReads else { return try await self.queryLeader(query, onLeader, file, line) }
        do throws(DqliteError) {
            return try await self.nearFirst(consistency, onLeader, file, line) {
                (member, freshness, deadline) async throws(DqliteError) -> DqliteRowSequence in
                var freshness: ReadFreshness = freshness
                if member.link.isLocal {
                    try await member.link.confirm(freshness, in: self.openedDatabase, until: deadline)
                    freshness = freshness.confirmed
                    if let rows = member.read(query, options, in: self.namedDatabase, freshness: freshness) {
                        self.dialer.telemetry?.willSend(to: member.address)
                        return DqliteRowSequence(rows)
                    }
                }
                let lease = try await member.lease(for: .read, in: self.openedDatabase, until: deadline)
                defer { lease.releasePermits() }
                var options: DqliteCallOptions = options
                options.require(freshness)
                return try await lease.connection.query(
                    query, options: options, in: nil, lease: lease, deadline: deadline, file: file, line: line)
            } then: { (rows, onLeader) async throws(DqliteError) -> DqliteRowSequence in
                if let rows { return rows }
                return try await self.queryLeader(query, onLeader, file, line)
            }.get()
        } catch {
            throw error.at(file: file, line: line, sql: query.sql)
        }
    }

    /// Tries a call once on the member for reads, and then finishes it, on the leader if necessary.
    ///
    /// - Parameters:
    ///   - isOptimistic: Whether the call is an optimistic transaction, which needs a snapshot even without a follower.
    ///   - near: Uses the member.
    ///   - finish: Gets that result, or `nil` if there is no member or it has failed, and the options for the leader.
    func nearFirst<Near, Value, Failure>(
        _ consistency: DqliteCallOptions.ReadConsistency, isOptimistic: Bool = false, _ options: DqliteCallOptions,
        _ file: String, _ line: Int,
        near: (MemberConnection, ReadFreshness, NIODeadline) async throws(DqliteError) -> Near,
        then finish: (Near?, DqliteCallOptions) async throws(Failure) -> Value
    ) async throws(DqliteError) -> Result<Value, Failure> {
        var (onLeader, pauses) = (options, false)
        var member: MemberConnection?
        var result: Near?
        do throws(DqliteError) {
            let deadline: NIODeadline = try self.begin(options, onlyReads: !isOptimistic).deadline
            onLeader.context.deadline = deadline
            member = try await self.readers.connection(picking: consistency.base != .linearizable, until: deadline)
            if member == nil, isOptimistic { member = try await self.board.leader(until: deadline) }
            if let member, let freshness = self.dialer.floor.freshness(for: consistency, isLocal: member.link.isLocal),
                freshness.maximumLag > .zero || member.servesFollowerReads
            {
                result = try await near(member, freshness, deadline)
            }
        } catch {
            guard error.reaction(of: .readOnMember) != .fail else {
                throw error.with(outcome: .notCommitted).at(file: file, line: line)
            }
            if let member { self.readers.avoid(member.address) }
            // The node in this process refuses a linearizable read at once for as long as it lags.
            pauses = member?.link.isLocal != true || consistency.maximumLag != .zero
        }
        if let token = consistency.tokenIndex { onLeader.context.minimumIndex = token }
        do throws(Failure) {
            let value: Value = try await finish(result, onLeader)
            // Without a leader, the member may still be able to run reads that accept older data.
            if pauses { self.readers.pause() }
            return .success(value)
        } catch {
            return .failure(error)
        }
    }
}
