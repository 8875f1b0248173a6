/// The current term of a node, and its vote in that term. Both must survive a crash.
package struct HardState: Hashable, Sendable {
    package var term: Term
    /// The candidate that got this node's vote, or `nil` if the node has not voted in this term.
    package var vote: NodeID?

    package init(term: Term = .zero, vote: NodeID? = nil) {
        self.term = term
        self.vote = vote
    }
}
