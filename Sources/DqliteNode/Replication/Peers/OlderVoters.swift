import DqliteEngine
import DqliteProtocol
import DqliteRaft
import DqliteThreads

/// Asks the voters that do not report their space to Raft, as those of release 0.4.0, about a large transaction. If it
/// filled their disks halfway, they could not even store the entry that discards it.
struct OlderVoters: Sendable {
    let peers: PeerClient
    let transport: PeerTransport
    let tasks: TaskOwner
    /// The size of a segment of the log, in bytes.
    let segmentSize: Int

    /// Returns why no majority can store `size` more bytes, or `nil` if one can or this is not known. If there are
    /// such voters, the call blocks for up to 3 seconds.
    func shortage(of size: Int, _ voters: [(id: NodeID, capacity: Capacity)], in configuration: Configuration)
        -> String?
    {
        let addresses = voters.filter { !$0.capacity.reservesGrowth }.compactMap { self.transport.address(of: $0.id) }
        let able = voters.count { voter in
            voter.capacity.reservesGrowth && voter.capacity.files ?? .max >= min(size, Capacity.largestSize)
        }
        guard !addresses.isEmpty, able < configuration.voters.count / 2 else { return nil }
        let reports = Monitor<[NodeReport]?>(nil)
        let isAsking = self.tasks.start {
            let found = await self.peers.reports(of: addresses)
            reports.update { $0 = found }
        }
        guard isAsking else { return nil }
        return Self.shortage(
            of: size, in: reports.wait(atMost: .seconds(3)) { $0 } ?? [],
            dispensable: able + addresses.count - configuration.voters.count / 2,
            segmentSize: self.segmentSize)
    }

    /// - Parameter dispensable: The number of these voters that a majority can do without.
    static func shortage(of size: Int, in reports: [NodeReport], dispensable: Int, segmentSize: Int) -> String? {
        let short = reports.compactMap { report -> String? in
            // A node with a full disk removes its old segments.
            let removable = max(0, Int(clamping: report.logSize) - 2 * segmentSize)
            let free = min(Int(clamping: report.diskFree), .max - removable) + removable
            // The voter's log prepares its next file as soon as it can, before the voter has learned that the commit
            // group needs space.
            let spare = free < segmentSize ? free : free - segmentSize
            return report.diskSize > 0 && spare < size ? "\(report.address) has only \(spare >> 20) MiB to spare" : nil
        }
        guard short.count > max(0, dispensable) else { return nil }
        return "the transaction needs \(size >> 20) MiB of disk space, but " + short.sorted().joined(separator: " and ")
    }
}
