import DqliteRaft

/// A voter that may have newer data than this node, and has not answered (rule 47).
package struct AwaitedVoter: Hashable, Sendable {
    let id: NodeID
    /// A restored node does not know the address of a member that has joined after its copy was made.
    let address: String?
}

extension [AwaitedVoter] {
    var names: String {
        self.map { voter in "node \(voter.id)" + (voter.address.map { " at \($0)" } ?? "") }.joined(separator: " and ")
    }
}
