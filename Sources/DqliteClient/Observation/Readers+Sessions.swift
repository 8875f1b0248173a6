import DqliteProtocol
import NIOCore
import Synchronization

/// The sessions of live queries. They have their own connections, which close when their node is cut off.
extension Readers {
    /// How often the client checks that a node with live queries follows a leader.
    private static let checkInterval = Duration.milliseconds(400)
    /// The number of checks after which live queries on another member try the chosen one again.
    private static let checksOfSubstitute = 25

    /// Opens a session on a member.
    func openSession(
        in database: String, on address: DqliteAddress, until deadline: NIODeadline
    ) async throws(DqliteError) -> DqliteConnection {
        let limit = max(2, min(CallLimits.maximumSessions, self.dialer.configuration.maximumQueuedRequests / 2))
        let first = try await self.connect(to: address, until: deadline) {
            self.state.withLock { $0.observing }.first {
                $0.address == address && $0.isOpen && ($0.link.isLocal || $0.link.sessionCount < limit)
            }
        } open: { link throws(DqliteError) in
            let first = try await DqliteConnection.open(
                on: link, address: address, database: self.database, configuration: self.dialer.configuration,
                eventLoopGroup: self.dialer.eventLoopGroup, logger: self.dialer.logger, deadline: deadline,
                isStateless: true)
            try self.begin(on: link) {
                first.link.close(await self.monitor(first))
                self.state.withLock { $0.observing.removeAll { $0 === first } }
            }
            self.state.withLock { $0.observing.append(first) }
            return first
        }
        return try await first.openSession(database: database)
    }

    /// Waits until the node of a session has reported all of the client's changes. Returns `false` if that fails.
    func awaitReports(for session: DqliteConnection) async -> Bool {
        guard let first = self.state.withLock({ $0.observing }).first(where: { $0.link === session.link }) else {
            return false
        }
        var options = DqliteCallOptions(timeout: self.livenessTimeout * 3, readConsistency: .local(maximumLag: .zero))
        options.context.minimumIndex = self.dialer.floor.minimumIndex(isLocal: false)
        options.context.isMeasured = true
        // The node could answer a plain read on its event loop, ahead of a report that is queued there.
        options.includesDeclaredTypes = true
        // After an error, the caller assumes that the rows have changed.
        return (try? await first.value("SELECT 1", as: Int.self, options: options.unlogged)) != nil
    }

    /// Returns the reason for closing a connection, as soon as there is one.
    ///
    /// A node that is cut off looks like one without writes, so the client reads from it regularly. That also makes the
    /// leader announce each commit to it.
    private func monitor(_ first: DqliteConnection) async -> DqliteError {
        var options = DqliteCallOptions(
            timeout: self.livenessTimeout * 3, readConsistency: .local(maximumLag: Self.checkInterval / 2))
        options.context.minimumIndex = 1
        options.context.isMeasured = true
        var checks = 0
        while true {
            await self.board.eventLoop.wait(for: Self.checkInterval)
            checks += 1
            if Task.isCancelled { return LeaderBoard.shutDown }
            let hasMoved = checks >= Self.checksOfSubstitute && self.address().map { $0 != first.address } == true
            guard first.link.sessionCount > 1, !hasMoved else {
                return DqliteError(.connectionClosed, reason: "the client no longer needs the connection")
            }
            do throws(DqliteError) {
                _ = try await first.value("SELECT 1", as: Int.self, options: options.unlogged)
            } catch {
                if Task.isCancelled { return LeaderBoard.shutDown }
                if error.isBusy { continue }
                // On a slow link, the response waits behind a large result.
                let isReceiving: Bool = first.link.timeUntilSilent(for: self.livenessTimeout) != nil
                if error.code == .deadlineExceeded, error.server == nil, isReceiving { continue }
                self.avoid(first.address)
                return DqliteError(
                    .connectionClosed, reason: "\(first.address) cannot confirm that its data is current",
                    underlyingError: error)
            }
        }
    }
}
