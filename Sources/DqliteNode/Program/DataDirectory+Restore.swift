import DqliteFiles
import DqliteLog
import DqliteProtocol
import DqliteRaft
import Logging

extension DataDirectory {
    /// Gives the directory a new ID if the configuration says that it was restored, so that its vote counts only after
    /// a leader has brought it up to date (rule 37). Call this before the log is opened.
    ///
    /// This happens at each start with the setting. Nothing in the directory can show that the setting has been applied
    /// before, because a copy would contain it too.
    func renewIfRestored(_ configuration: DqliteNodeConfiguration, logger: Logger) throws {
        guard configuration.isRestored, var identity = try self.identity() else { return }
        let setting = configuration.name(of: .restored)
        let stored = try Files.exists(self.log) ? Log.content(ofDirectory: self.log).configurations.last : nil
        // No other node could return the vote of an only voter.
        if let members = try stored?.decoded(), members.voters == [NodeID(identity.nodeID)] {
            guard members.servers.count == 1, !configuration.namesOtherNodes else {
                throw DqliteNodeError(
                    .dataDirectory,
                    """
                    \(setting) is set, but according to \(self.path), this node is the only voter; if another node \
                    has newer data, start this one with an empty directory; otherwise, start it without \(setting)
                    """)
            }
            return logger.notice(
                "This node runs alone, so it continues with the restored data", metadata: ["setting": "\(setting)"])
        }
        identity.directoryID = UInt64.random(in: 1..<UInt64.max)
        // This omits the record of moves, which belongs to the old ID.
        try self.replace(self.identityPath, with: identity.sealedBytes())
        logger.warning(
            """
            This node was restored, and does not vote until a leader has brought it up to date; remove the setting \
            before the next start, because the node loses its vote at each start with it
            """, metadata: ["setting": "\(setting)"])
    }

    /// Undoes ``renewIfRestored(_:logger:)``, because no leader can return the vote. Call this while the log is closed.
    func takeBack(_ former: FormerID, logger: Logger) throws(DqliteNodeError) {
        // This state exposes the directory, so it must be durable before the ID gives it a vote.
        do { try Log.save(former.witnessState, inDirectory: self.log) } catch {
            throw DqliteNodeError(.dataDirectory, "cannot resume", error)
        }
        try self.setID(former.directory, of: former.server)
        logger.warning("Resuming with the former ID of the data directory; the newest log of all voters counts")
    }
}

extension DqliteNodeConfiguration {
    /// The warning in the status of a node that runs with the setting for a restored directory.
    var restoredWarning: String? {
        guard self.isRestored else { return nil }
        return
            "it runs with \(self.name(of: .restored)), so it loses its vote at each start; when it is healthy, remove "
            + "the setting, and restart it"
    }

    /// Whether the node is meant to be in a cluster with other nodes.
    fileprivate var namesOtherNodes: Bool {
        switch self.start {
        case .automatic, .bootstrap, .wait: false
        case .join: true
        case .members(let addresses): addresses.count > 1
        case .membersNamed(_, let count): count > 1
        }
    }
}
