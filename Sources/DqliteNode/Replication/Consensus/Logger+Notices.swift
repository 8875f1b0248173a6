import DqliteLog
import DqliteRaft
import Logging

extension Logger {
    func log(_ notice: RaftCore.Notice, of state: MemberState, _ transport: any RaftTransport) {
        switch notice {
        // A node that was removed cannot tell whether the cluster lacks a majority.
        case .noMajority where state.removal != nil: break
        // Its own notice has better advice.
        case .noMajority where state.view.wait == .forVote: break
        case .noMajority(let missing):
            self.error(
                """
                The cluster has no leader, because too many voters are missing; start the silent nodes, or repair \
                the connections to them; see "dqlite status", and run "dqlite recover" only if their data is lost \
                forever
                """, metadata: missing.metadata(transport))
        case .cannotCommit(let missing):
            self.error(
                """
                This leader serves no clients, because too few voters have stored its first entry; start the silent \
                nodes, and check the disks of those without the entry
                """, metadata: missing.metadata(transport))
        case .commitTimedOut(let index):
            self.error(
                "Stepping down because a write was not committed in time", metadata: ["dqlite.index": "\(index)"])
        case .logCannotGrow(let reason):
            self.error("The log cannot grow, so this node stores no new writes", metadata: ["error": "\(reason)"])
        case .logCanGrow: self.notice("The log can grow again, and this node stores new writes")
        case .cannotApply(let reason):
            self.error(
                "This node cannot apply a committed entry; it keeps trying, and leaves the leadership to other voters",
                metadata: ["error": "\(reason)"])
        case .appliesAgain: self.notice("This node applies committed entries again")
        case .logStalled: self.error("Transferring the leadership, because the disk of this node makes no progress")
        case .writesSlowed:
            self.warning("Log size limit reached; slowing down writes until a lagging member has caught up")
        case .logLimitReached(let dropped, let size):
            let members = dropped.map { if case .follower(let id) = $0 { "\(id)" } else { "a snapshot's receiver" } }
            self.warning(
                "Log size limit reached; lagging members will need a snapshot",
                metadata: ["dqlite.members": "\(members.joined(separator: ", "))", "dqlite.log.bytes": "\(size)"])
        case .restored(let id, let address):
            self.warning(
                """
                The data directory of a member was restored from an old copy, or has lost entries; the member does \
                not vote until a leader has brought it up to date, or it has heard from all other voters
                """, metadata: ["dqlite.peer": "\(id)", "server.address": "\(address ?? "")"])
        case .waiting(let wait):
            var metadata: Logger.Metadata = [:]
            if case .forVoters(let voters, _) = wait { metadata["dqlite.awaited"] = "\(voters.names)" }
            self.error("Waiting \(wait.advice.printable)", metadata: metadata)
        case .resumed(let voters):
            self.warning(
                "Resuming without absent voters; if a directory was restored, the writes that only they have are lost",
                metadata: ["dqlite.absent": "\(voters.names)"])
        case .lacksPermissions:
            self.warning(
                """
                This node has no permissions, but another voter has; it leaves the leadership and the reads of remote \
                clients to such a voter; give all nodes the same --permissions
                """)
        case .cannotSaveWitnessState(let reason):
            self.warning(
                "Cannot save the state that exposes restored directories; the node continues, and tries again",
                metadata: ["error": "\(reason)"])
        }
    }
}

extension MissingVoters {
    fileprivate func metadata(_ transport: any RaftTransport) -> Logger.Metadata {
        let silent = self.silent.map { server, duration in
            "node \(server.id) at \(server.address) for \(duration.components.seconds) s"
                + (transport.failure(of: server.id).map { " (\($0))" } ?? "")
        }
        func names(_ servers: [Configuration.Server]) -> [String] { servers.map { "node \($0.id) at \($0.address)" } }
        let lists = [
            "dqlite.silent": silent, "dqlite.without_data": names(self.replaced),
            "dqlite.without_entry": names(self.withoutEntry),
        ]
        return lists.filter { !$0.value.isEmpty }.mapValues { "\($0.joined(separator: ", "))" }
    }
}
