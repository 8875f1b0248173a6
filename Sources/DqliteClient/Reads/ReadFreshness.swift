/// How current a node's data must be for a read.
package struct ReadFreshness: Sendable {
    /// Zero asks for a linearizable read, which a follower runs only if it can replace the leader.
    package var maximumLag: Duration
    /// An entry that the node must have applied, or zero.
    package var minimumIndex: UInt64

    static let linearizable = ReadFreshness(maximumLag: .zero, minimumIndex: 0)

    /// The freshness for a request after the node has confirmed this one. A further check could only fail.
    var confirmed: ReadFreshness { ReadFreshness(maximumLag: .seconds(365 * 86_400), minimumIndex: self.minimumIndex) }
}

extension DqliteCallOptions {
    /// Lets the node that gets the request run it, with this freshness.
    mutating func require(_ freshness: ReadFreshness) {
        let lag: Duration = freshness.maximumLag
        self.readConsistency = ReadConsistency(base: lag == .zero ? .anyNode : .stale(maximumLag: lag))
        self.context.minimumIndex = freshness.minimumIndex
    }
}
