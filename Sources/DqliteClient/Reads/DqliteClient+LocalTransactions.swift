import DqliteProtocol
import NIOCore

/// Read-only transactions that need not run on the leader.
extension DqliteClient {
    /// Runs `body` on a snapshot of the member for local reads. If that member cannot, or the client's reads are not
    /// local, runs it in a transaction on the leader.
    func readAnyNode<Value>(
        _ options: DqliteCallOptions, _ file: String, _ line: Int, _ body: (DqliteTransaction) async throws -> Value
    ) async throws -> Value {
        var onLeader = options
        if let consistency = self.readConsistency, self.mayReadOnAnyNode(consistency) {
            let end: Result<Value, any Error>?
            do throws(DqliteError) {
                let deadline = try self.begin(options, onlyReads: true).deadline
                var hasFailed = false
                do throws(DqliteError) {
                    end = try await self.readMember(consistency, options, until: deadline) { snapshot in
                        try await snapshot.withTransaction(
                            .deferred, retry: .never, options: options, file: file, line: line, body)
                    }?.end
                } catch {
                    guard error.reaction(of: .readOnMember) != .fail else { throw error }
                    (end, hasFailed) = (nil, true)
                }
                if end == nil {
                    onLeader.context.deadline = deadline
                    // A follower can apply an entry before the leader does. This query waits for such entries.
                    var wait = DqliteCallOptions(readConsistency: .linearizable).measured
                    (wait.context.deadline, wait.context.minimumIndex) = (deadline, consistency.tokenIndex ?? 0)
                    _ = try await self.queryLeader("SELECT 1", wait, file, line).collect()
                    if hasFailed { self.readers.pause() }
                }
            } catch {
                throw error.at(file: file, line: line)
            }
            if let end { return try end.get() }
        }
        return try await self.withTransaction(
            .deferred, retry: .ifNotCommitted, options: onLeader, file: file, line: line, body)
    }

    /// Returns how `body` has ended, or `nil` if there is no member to ask. Throws if the member has failed, even if
    /// `body` has caught that error.
    ///
    /// - Parameter recordsReads: Whether to return the queries for a check, if they allow one.
    func readMember<Value>(
        _ consistency: DqliteCallOptions.ReadConsistency, _ options: DqliteCallOptions, until deadline: NIODeadline,
        recordsReads: Bool = false, _ body: (DqliteSnapshot) async throws -> Value
    ) async throws(DqliteError) -> (end: Result<Value, any Error>, reads: [CheckedRead]?)? {
        guard let member = try await self.readers.connection(until: deadline) else { return nil }
        do throws(DqliteError) {
            let lease = try await member.lease(
                for: recordsReads ? .deferredSession : .session, in: self.configuration.database, until: deadline)
            let session = lease.connection
            defer { withExtendedLifetime(lease) { session.drop() } }
            guard let freshness = self.dialer.floor.freshness(for: consistency, isLocal: session.link.isLocal),
                !recordsReads || session.opened.has(.checkedReads)
            else { return nil }
            var own = DqliteCallOptions(timeout: options.timeout, readConsistency: consistency)
            (own.context.minimumIndex, own.context.wantsDigest) = (freshness.minimumIndex, recordsReads)
            own.sendsSQLUnchanged = options.sendsSQLUnchanged
            let snapshot = DqliteSnapshot(on: session, options: own)
            let end = await Result.of { try await body(snapshot) }
            let summary = snapshot.end()
            if let interruption = summary.interruption { throw interruption }
            return (end, summary.reads)
        } catch {
            if error.reaction(of: .readOnMember) != .fail { self.readers.avoid(member.address) }
            throw error
        }
    }
}
