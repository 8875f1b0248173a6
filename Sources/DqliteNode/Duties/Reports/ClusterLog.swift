import DqliteRaft
import Logging
import Synchronization

/// Logs each new leader, and changes of the members.
final class ClusterLog: Sendable {
    private let logger: Logger
    private let last: Mutex<ClusterView>
    /// The standbys that await the votes of absent members.
    private let successors = Mutex<Set<NodeID>>([])

    init(_ configuration: Configuration?, logger: Logger) {
        self.last = Mutex(ClusterView(configuration: configuration ?? Configuration()))
        self.logger = logger
    }

    func changed(_ new: ClusterView) {
        let old = self.last.withLock { last in
            defer { last = new }
            return last
        }
        if let leader = new.leader, leader != old.leader || new.term != old.term {
            var metadata: Logger.Metadata = ["dqlite.leader": "\(leader)", "dqlite.term": "\(new.term)"]
            // A node that joins hears from the leader before it knows the members.
            metadata["server.address"] = new.leaderServer.map { "\($0.address)" }
            // A single node elects itself at each start, which is no news.
            let isAlone = new.configuration.servers.map(\.id) == [leader] && new.role == .leader
            self.logger.log(level: isAlone ? .info : .notice, "The cluster has a new leader", metadata: metadata)
        }
        // A follower logs no changes of the members, because it also receives old configurations when it catches up.
        if new.role == .leader, !old.configuration.servers.isEmpty {
            self.logChanges(from: old.configuration, to: new.configuration)
        }
    }

    private func logChanges(from old: Configuration, to new: Configuration) {
        if new.version > old.version {
            self.logger.notice(
                "The cluster has a newer version; older programs can no longer be members",
                metadata: ["dqlite.version": "\(new.version)"])
        }
        for server in old.servers where new[server.id] == nil {
            self.logger.notice("A member has left the cluster", metadata: Self.metadata(server))
        }
        for server in new.servers {
            let metadata = Self.metadata(server)
            guard let before = old[server.id] else {
                self.logger.notice("A member has joined the cluster", metadata: metadata)
                continue
            }
            if server.awaitsVote, !before.hasSeat {
                self.successors.withLock { _ = $0.insert(server.id) }
                self.logger.warning("A standby replaces a voter that does not respond", metadata: metadata)
            } else if before.hasSeat, !server.hasSeat {
                self.logger.notice("A member is no longer a voter", metadata: metadata)
            } else if server.awaitsVote, !before.awaitsVote {
                self.logger.warning(
                    "A member has lost data; it gets its vote back when it has caught up", metadata: metadata)
            } else if server.role == .voter, before.awaitsVote, !self.successors.withLock({ $0.contains(server.id) }) {
                self.logger.notice("A member that had lost data has caught up and votes again", metadata: metadata)
            } else if server.role == .voter, before.role != .voter {
                self.successors.withLock { _ = $0.remove(server.id) }
                self.logger.notice("A member has caught up and votes", metadata: metadata)
            }
            // The address of a single node is not important to other nodes, and its port can change at each start.
            if server.address != before.address, new.servers.count > 1 {
                self.logger.notice("A member has a new address", metadata: metadata)
            }
        }
    }

    private static func metadata(_ server: Configuration.Server) -> Logger.Metadata {
        [
            "dqlite.peer": "\(server.id)", "server.address": "\(server.address)",
            "dqlite.directory": "\(server.directory?.description ?? "")",
        ]
    }
}
