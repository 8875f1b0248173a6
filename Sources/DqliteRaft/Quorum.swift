package enum Quorum {
    /// Returns the largest value that a majority of voters has reached, or `nil` if there are no voters.
    ///
    /// This determines the commit index (figure 2), confirmed heartbeat rounds, and leases.
    ///
    /// - Parameter values: The value of each voter.
    static func reached<Value: Comparable>(_ values: [Value]) -> Value? {
        guard !values.isEmpty else { return nil }
        return values.sorted()[(values.count - 1) / 2]
    }

    /// Returns `true` if `count` voters are a majority.
    package static func isMajority(_ count: Int, of voters: Int) -> Bool { count > voters / 2 }
}
