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

    /// This client without local reads.
    package var onLeader: DqliteClient { self.readConsistency == nil ? self : self.reading(.linearizable) }

    /// Makes local reads see a change whose response had no commit index. The response to any query has one.
    func noteChange() async {
        // This client may require the database that it has just deleted.
        let client: DqliteClient = self.sharingConnections(with: self.configuration.database)
        // The change has succeeded, so an error of this query must not fail its call.
        _ = try? await client.onLeader.value("SELECT 1", as: Int.self)
    }

    /// Returns `true` for a local read, and for a stale read if a node runs in this process.
    func mayReadOnAnyNode(_ consistency: DqliteCallOptions.ReadConsistency?) -> Bool {
        guard let consistency, self.configuration.connection.encoding == .protobuf else { return false }
        return consistency.tokenIndex != nil || consistency.maximumLag != nil && self.dialer.hasLocalNode
    }

    /// Runs a query on the member for local reads, or on the leader if that member cannot run it.
    func queryAnyNode(
        _ query: DqliteQuery, _ options: DqliteCallOptions, _ file: String, _ line: Int
    ) async throws(DqliteError) -> DqliteRowSequence {
        var onLeader = options
        onLeader.readConsistency = .linearizable
        guard query.onlyReads, let consistency = options.readConsistency else {
            return try await self.queryLeader(query, onLeader, file, line)
        }
        do throws(DqliteError) {
            return try await self.nearFirst(.read, consistency, onLeader, file, line) {
                (lease, freshness, deadline) async throws(DqliteError) -> DqliteRowSequence? in
                var options = options
                options.context.minimumIndex = freshness.minimumIndex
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

    /// Tries a call once on the member for local reads, and then finishes it, on the leader if necessary.
    ///
    /// - Parameters:
    ///   - near: Uses the member, or returns `nil` if it cannot.
    ///   - finish: Gets that result, or `nil` if there is no member or it has failed, and the options for the leader.
    func nearFirst<Near, Value, Failure>(
        _ use: CallLimits.Use, _ consistency: DqliteCallOptions.ReadConsistency, _ options: DqliteCallOptions,
        _ file: String, _ line: Int,
        near: (MemberConnection.Lease, ReadFreshness, NIODeadline) async throws(DqliteError) -> Near?,
        then finish: (Near?, DqliteCallOptions) async throws(Failure) -> Value
    ) async throws(DqliteError) -> Result<Value, Failure> {
        var (onLeader, hasFailed) = (options, false)
        var member: MemberConnection?
        var result: Near?
        do throws(DqliteError) {
            let deadline: NIODeadline = try self.begin(options, onlyReads: use != .deferredSession).deadline
            onLeader.context.deadline = deadline
            member = try await self.readers.connection(until: deadline)
            // An optimistic transaction needs a snapshot even without a follower, or it would take the write lock.
            if member == nil, use == .deferredSession { member = try await self.board.leader(until: deadline) }
            if let lease = try await member?.lease(for: use, in: self.openedDatabase, until: deadline) {
                defer {
                    if use != .read { lease.connection.drop() }
                    lease.releasePermits()
                }
                if let freshness = self.dialer.floor.freshness(for: consistency, isLocal: lease.connection.link.isLocal)
                {
                    result = try await near(lease, freshness, deadline)
                }
            }
        } catch {
            guard error.reaction(of: .readOnMember) != .fail else { throw error.at(file: file, line: line) }
            if let member { self.readers.avoid(member.address) }
            hasFailed = true
        }
        // A follower can apply an entry before the leader does.
        onLeader.context.minimumIndex = max(consistency.tokenIndex ?? 0, self.dialer.floor.minimumIndex(isLocal: false))
        do throws(Failure) {
            let value: Value = try await finish(result, onLeader)
            // Without a leader, the member may still be able to run reads that accept older data.
            if hasFailed { self.readers.pause() }
            return .success(value)
        } catch {
            return .failure(error)
        }
    }
}
