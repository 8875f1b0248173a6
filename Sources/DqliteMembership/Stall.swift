/// The test for a member that stores no committed entries, which the status, the probe for readiness, and the changes
/// of members share (rule 89).
package enum Stall {
    /// Returns `true` if a member lacks a committed entry, and has stored nothing since an earlier look at it.
    ///
    /// A member that lags under load stores something, so it does not stall.
    package static func continues<Index: Comparable>(stored: Index, earlier: Index?, committed: Index) -> Bool {
        stored < committed && stored == earlier
    }

    /// Returns `true` if a stall has lasted so long that the member is not healthy.
    package static func isFault(after duration: Duration) -> Bool { duration >= .seconds(5) }
}
