import DqliteLog
import DqliteRaft

/// Records which machines have had which entries on their disks. A disk still counts after it has lost an entry,
/// because its acknowledgment may be in flight.
struct DurableCopies {
    /// For each machine, the index of its last durable entry of each term.
    private var logs: [NodeID: [Term: LogIndex]] = [:]

    /// Records the durable entries of a log. Call this before its node can acknowledge them.
    mutating func record(_ log: SteppedLog, of id: NodeID) {
        guard let term = log.term(of: log.durableIndex) else { return }
        self.logs[id, default: [:]][term] = max(log.durableIndex, self.logs[id]?[term] ?? .zero)
    }

    /// Returns the number of machines whose durable log has reached a committed entry.
    func count(of entry: Entry) -> Int {
        self.logs.values.count { $0.contains { term, index in term >= entry.term && index >= entry.index } }
    }
}

extension Configuration {
    /// Whether at least three members have a vote or await one. Each committed entry must then be on two disks.
    var promisesTwoCopies: Bool { self.servers.count { $0.role == .voter || $0.awaitsVote } >= 3 }
}
