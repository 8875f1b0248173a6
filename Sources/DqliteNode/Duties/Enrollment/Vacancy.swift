import DqliteProtocol
import DqliteRaft
import Logging
import NIOCore

/// Decides whether a node that joins a cluster whose members come from DNS replaces a lost member (rule 39).
///
/// A node that has lost its data usually gets its former ID from the name of its machine. But the member may have had
/// another ID, because an import has created its directory, because it ran alone at first, or because the machine had
/// another name. Its address is new too, so only the absence of that member shows whom the node replaces.
///
/// A wrong conclusion loses no data, because a removal is an ordinary change. The removed node joins again at its
/// next start.
struct Vacancy {
    enum Step: Equatable {
        /// Remove these members, because none of the nodes that DNS names has their IDs, and then join as a voter.
        case join(removing: [MemberReport])
        /// A standby has taken the vote of an absent member, which may be this node.
        case joinAsStandby
        /// This node may replace the absent member at an address, or another node may still turn out to be that member.
        case wait(for: String)
    }

    /// How long the leader must not have heard from a member that this node removes.
    private static let silence: Duration = .seconds(3)

    /// The members according to the leader.
    let members: [MemberReport]
    /// The number of nodes that DNS should name.
    let count: Int
    /// The IDs of the nodes that have responded, including this one.
    let present: Set<UInt64>
    /// Whether DNS names at least ``count`` nodes, and all of them have responded.
    let isComplete: Bool

    var nextStep: Step {
        let isFull: Bool = self.members.count(where: \.hasSeat) >= self.count
        let absent: [MemberReport] = self.members.filter { !self.present.contains($0.serverID) }
        let lost: [MemberReport] = absent.filter(\.hasSeat)
        guard let first = lost.first else {
            return isFull && absent.contains { $0.role == .standby } ? .joinAsStandby : .join(removing: [])
        }
        // While some node is missing, the absent member may be that node, so remove none. This node may still join if
        // the cluster has too few voters, because a cluster can grow while one of its nodes is down.
        guard self.isComplete else { return isFull ? .wait(for: first.address) : .join(removing: []) }
        if let recent = lost.first(where: { $0.silence < Self.silence }) { return .wait(for: recent.address) }
        return .join(removing: lost)
    }
}

extension Founders {
    /// Removes the voters that a joining node replaces. Throws if the node must try again later.
    ///
    /// - Returns: The role of the node, or `nil` if it keeps the one in the list.
    func makeRoom(for member: Membership, at leader: String) async throws -> Configuration.Role? {
        guard let count = self.discovery?.count else { return nil }
        let listed: [String] = await self.refreshed().list.map(\.address)
        let report: NodeReport = try await member.peers.ask(leader, StatusRequest()).report
        // A member can also run at an address that DNS does not name.
        let responses: [String: PeerHello] = await member.introduce(toAll: listed + report.members.map(\.address))
        let related = responses.values.filter { $0.cluster?.number ?? report.clusterNumber == report.clusterNumber }
        let vacancy = Vacancy(
            members: report.members, count: count, present: Set(related.map(\.serverID) + [member.id.rawValue]),
            isComplete: listed.count >= count && listed.allSatisfy { $0 == member.address || responses[$0] != nil })
        switch vacancy.nextStep {
        case .wait(let address): throw AbsentVoter(address: address, count: count)
        case .joinAsStandby: return .standBy
        case .join(let lost):
            for other in lost {
                try await member.peers.ask(leader, RemoveRequest(serverID: other.serverID), timeout: .seconds(10))
                member.logger.notice(
                    "Removed a lost member, which this node replaces",
                    metadata: ["dqlite.peer": "\(other.serverID)", "server.address": "\(other.address)"])
            }
            return nil
        }
    }
}

private struct AbsentVoter: Error, CustomStringConvertible {
    let address: String
    let count: Int

    var description: String {
        "this node would be one voter too many, unless it replaces the absent one at \(self.address); start all "
            + "\(self.count) nodes that DNS should name, or remove the lost member with \"dqlite member remove\""
    }
}

extension Membership {
    /// Contacts the other nodes at these addresses, and returns the greetings of those that respond, by address.
    func introduce(toAll addresses: [String]) async -> [String: PeerHello] {
        await withTaskGroup(of: (String, PeerHello?).self) { group in
            for address in Set(addresses).sorted() where address != self.address {
                group.addTask { (address, try? await self.introduce(to: address)) }
            }
            return await group.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
    }
}
