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
            sharing: self, readConsistency: consistency)
    }

    /// This client without local reads.
    package var onLeader: DqliteClient { self.readConsistency == nil ? self : self.reading(.linearizable) }

    /// Makes local reads see a change whose response had no commit index. The response to any query has one.
    /// The change has succeeded, so an error of this query must not fail its call.
    func noteChange() async { _ = try? await self.onLeader.value("SELECT 1", as: Int.self) }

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
        guard query.onlyReads else { return try await self.queryLeader(query, onLeader, file, line) }
        var hasFailed = false
        do throws(DqliteError) {
            let deadline = try self.begin(options, onlyReads: true).deadline
            do throws(DqliteError) {
                if let rows = try await self.queryMember(query, options, until: deadline, file, line) { return rows }
            } catch {
                guard error.reaction(of: .readOnMember) != .fail else { throw error }
                hasFailed = true
            }
            onLeader.context.deadline = deadline
        } catch {
            throw error.at(file: file, line: line, sql: query.sql)
        }
        onLeader.context.minimumIndex = options.readConsistency?.tokenIndex ?? 0
        let rows = try await self.queryLeader(query, onLeader, file, line)
        // Without a leader, the member may still be able to run reads that accept older data.
        if hasFailed { self.readers.pause() }
        return rows
    }

    /// Returns `nil` if there is no member to ask.
    private func queryMember(
        _ query: DqliteQuery, _ options: DqliteCallOptions, until deadline: NIODeadline, _ file: String, _ line: Int
    ) async throws(DqliteError) -> DqliteRowSequence? {
        guard let consistency = options.readConsistency, let member = try await self.readers.connection(until: deadline)
        else { return nil }
        do throws(DqliteError) {
            let lease = try await member.lease(for: .read, in: self.configuration.database, until: deadline)
            defer { lease.endTurn() }
            let isLocal = lease.connection.link.isLocal
            guard let freshness = self.dialer.floor.freshness(for: consistency, isLocal: isLocal) else { return nil }
            var options = options
            options.context.minimumIndex = freshness.minimumIndex
            return try await lease.connection.query(
                query, options: options, in: nil, lease: lease, deadline: deadline, file: file, line: line)
        } catch {
            if error.reaction(of: .readOnMember) != .fail { self.readers.avoid(member.address) }
            throw error
        }
    }
}
