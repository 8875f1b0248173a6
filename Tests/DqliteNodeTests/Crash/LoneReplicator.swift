import DqliteEngine
import DqliteRaft

/// A replicator of a node without a cluster, whose log takes no disk space.
protocol LoneReplicator: Replicator {}

extension LoneReplicator {
    var unappliedCommit: LogIndex? { nil }
    func awaitEntry(_: LogIndex, completion: @escaping @Sendable (Bool) -> Void) { completion(true) }
    var hasOtherCopies: Bool { false }
    var needsRounds: Bool { false }

    func removed(_ database: String) {}
    func endTerm(_ term: Term) {}
    func footprint(needing needed: LogIndex?) -> LogFootprint { LogFootprint() }
    func reclaimSpace() {}
}
