import DqliteProtocol
import DqliteRaft

/// The state of a member, for which tasks wait. It never changes with an entry or a statement, and those never read it.
struct MemberState: Equatable, Sendable {
    var view = ClusterView()
    /// Whether Raft has started, and has not stopped.
    var isRunning = false
    /// Whether the applier has applied the first entry of a term in which this node leads, and has not stepped down.
    var isApplierLeading = false
    /// The first damage for which the whole node has to be replaced.
    var damage: Damage?
    /// Whether the member is repairing single databases.
    var hasDamagedDatabases = false
    /// Whether a database differs from another member's, and this node's copy has no majority.
    var isDisputed = false
    /// The databases whose copies differ, and for which no majority shares this node's copy.
    var disputedDatabases: Set<DatabaseKey> = []
    /// The former cluster of this node, or `nil` unless the node has learned that it was removed.
    var removal: Removal?
    /// The addresses in this node's list of members at which it has just reached nodes of other clusters.
    var foreignNodes: [String] = []
    /// The number of lasting concerns about the members, or zero unless this node leads.
    var concerns = 0
    /// Whether the node is damaged, and the cluster no longer depends on its data.
    var mayReplaceData = false
    /// Whether the directory has another ID than this member uses, so that a new member must start.
    var hasOutdatedID = false
    /// Whether this member has started for that reason.
    var hasRenewedID = false
    /// The ID that an operator has told the directory to take back, so that a new member must start.
    var formerID: FormerID?
    /// The reason that counts, if the node has failed.
    var failure: DqliteNodeError?

    /// Whether the member has to stop before its service does.
    var mustEnd: Bool { self.failure != nil || self.mayReplaceData || self.hasOutdatedID || self.formerID != nil }

    /// Raft and the applier report from different threads, in any order. The node serves only while both say so.
    var isServing: Bool { self.isLeading && self.isApplierLeading }

    var isLeading: Bool { self.isRunning && self.view.role == .leader }
}

/// A problem with the files of a node.
struct Damage: Equatable, Sendable {
    /// The first problem, which names its file.
    var problem: String
    /// Whether a database differs from the other copies although its file is intact. It may then be the right one.
    var isDifference = false

    var headline: String { self.isDifference ? "A database differs from most other copies" : "A file is damaged" }
}

/// The ID that a directory had before `--restored` gave it a new one, with all that belongs to that ID (rule 37).
struct FormerID: Equatable, Sendable {
    var directory: DirectoryID
    /// The node, as its configuration lists it.
    var server: Configuration.Server
    var witnessState: WitnessState

    /// Returns `nil` if the node has its vote, or a leader that can return it.
    init?(_ raft: Raft) {
        guard let state = raft.stateUnderFormerID(), let directory = state.directory,
            let server = raft.configuration[raft.id]
        else { return nil }
        self.directory = directory
        self.server = server
        self.witnessState = state
    }
}

/// The former cluster of a removed node.
struct Removal: Equatable, Sendable {
    /// The members, as a leader has last listed them.
    var servers: [Server]
    /// The leader, or `nil` if none has responded to the last question.
    var leader: Configuration.Server?

    func describe(in report: inout NodeReport) {
        report.removed = true
        report.members = self.servers.map { MemberReport(serverID: $0.serverID, address: $0.address, role: $0.role) }
    }
}

extension Watchers<MemberState> {
    /// Stops the node for a reason. Call this on any thread.
    func fail(_ reason: DqliteNodeError) { self.change { $0.failure = reason.after($0.failure) } }
}
