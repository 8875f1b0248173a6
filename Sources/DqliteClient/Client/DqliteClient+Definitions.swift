import DqliteProtocol
import Logging
import NIOCore
import Synchronization

/// The functions, collations, and modules of the node in the client's own process.
package protocol OwnDefinitions: Sendable {
    /// The ID of the node, or `nil` if it is no voter or is not running.
    var voterID: UInt64? { get }
    var isLeader: Bool { get }
    /// The versions by the titles of the definitions, such as "the function fold".
    var versions: [String: UInt64] { get }
    /// Returns `true` if one of SQLite's messages misses a definition that this node has.
    func has(missingIn message: String) -> Bool
}

/// Carries a client through a rollout, in which the nodes have different definitions (rule 67).
extension DqliteClient {
    /// Returns `true` if a node cannot use a definition yet that the database needs, or that this program has.
    package func awaitsDefinition(_ error: DqliteError) -> Bool {
        guard let server = error.server else { return false }
        return server.awaitsDefinition || self.dialer.ownDefinitions.map(server.misses) == true
    }

    /// Returns the own node's definitions that a leader lacks or has in a lower version, with the leader's version.
    private func newerDefinitions(than leader: MemberConnection) async throws(DqliteError) -> [String: UInt64] {
        guard let node = self.dialer.ownDefinitions, !node.isLeader else { return [:] }
        if let known = leader.olderDefinitions.withLock({ $0 }) { return known }
        let own = node.versions
        guard !own.isEmpty else { return [:] }
        let report = try await self.cluster.report(of: leader.address)
        let theirs = Dictionary(report.definitions.map { ($0.title, $0.version) }, uniquingKeysWith: max)
        var older: [String: UInt64] = [:]
        for (title, version) in own where version > theirs[title] ?? 0 { older[title] = theirs[title] ?? 0 }
        leader.olderDefinitions.withLock { [older] in $0 = older }
        return older
    }

    /// Throws an error if a migration has a REINDEX, with which this leader would keep an older version.
    func checkCanReindex(_ migration: DqliteMigration, on leader: MemberConnection) async throws(DqliteError) {
        guard migration.hasReindex,
            let title = try await self.newerDefinitions(than: leader).filter({ $0.value > 0 }).keys.min()
        else { return }
        let message = "the leader has an older version of \(title) than this program, which \(migration.name) adopts"
        var server = DqliteError.ServerInfo(extendedResultCode: FailureCode.error, message: message)
        server.awaitsDefinition = true
        throw DqliteError(.sqlite, reason: message, server: server)
    }

    /// Returns `true` if the leader has all definitions of the own node, so that a REINDEX adopts nothing older.
    func isLeaderCurrent(until deadline: NIODeadline) async throws(DqliteError) -> Bool {
        guard self.dialer.ownDefinitions != nil else { return false }
        return try await self.newerDefinitions(than: self.board.leader(until: deadline)).isEmpty
    }

    /// Lets the own node lead if it has newer definitions than the leader, because migrations may rely on them.
    func leadWithNewerDefinitions(until deadline: NIODeadline) async {
        guard let id = self.dialer.ownDefinitions?.voterID,
            // The migration meets the same error, and reports it.
            let newer = try? await self.newerDefinitions(than: self.board.leader(until: deadline)).keys.min()
        else { return }
        self.logger.notice(
            "Taking the leadership, because the leader lacks a definition that the migrations may need",
            metadata: ["dqlite.definitions": "\(newer)"])
        do throws(DqliteError) { try await self.cluster.transferLeadership(to: id) } catch {
            self.logger.warning("Cannot take the leadership", metadata: ["error": "\(error)"])
        }
    }

    /// Pauses after an error for which ``awaitsDefinition(_:)`` holds. Only a deployment or a REINDEX helps then.
    ///
    /// - Parameter isFirst: Whether the wait begins, which the log reports.
    func waitForDefinition(after error: DqliteError, isFirst: Bool) async {
        if isFirst {
            // Such a message has only names.
            self.logger.warning(
                "Waiting for a leader that can use a definition",
                metadata: [
                    "dqlite.database": "\(self.configuration.database)", "error": "\(error.server?.message ?? "")",
                ])
        }
        await self.board.eventLoop.wait(for: .seconds(1))
    }
}
