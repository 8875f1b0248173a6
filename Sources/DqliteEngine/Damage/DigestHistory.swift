internal import DqliteRaft

/// The digests of a database after its newest entries. Nodes apply entries at different times, so they can compare
/// their databases only in the recent past.
struct DigestHistory {
    /// Stands for the digest of an empty or deleted database, whose file some nodes have removed. Real digests are odd.
    static let blank: UInt64 = 2
    /// The minimum number of digests to keep.
    private static let length = 1024

    private var states: [(index: LogIndex, digest: UInt64)] = []

    mutating func append(_ digest: (value: UInt64, isBlank: Bool), at index: LogIndex) {
        if self.states.count == 2 * Self.length { self.states.removeFirst(Self.length) }
        self.states.append((index, digest.isBlank ? Self.blank : digest.value))
    }

    /// Returns the digest after all entries up to `index`, which must be applied, or `nil` if it is too old.
    func digest(at index: LogIndex) -> UInt64? { self.states.last { $0.index <= index }?.digest }
}
