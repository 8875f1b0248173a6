/// The identity of a cluster, which never changes.
package struct ClusterID: Hashable, Sendable, CustomStringConvertible {
    /// When the cluster was created, in milliseconds since 1970. A recovered cluster keeps the time of the old one.
    /// The system time may have been wrong, so this is only a hint about which of two clusters is older.
    package var created: UInt64
    /// A random number, which distinguishes clusters with the same time. A recovered cluster has a larger number than
    /// the old one.
    package var number: UInt64

    package init(created: UInt64, number: UInt64) {
        self.created = created
        self.number = number
    }

    package var description: String { "\(self.created)-\(String(self.number, radix: 16))" }

    /// Returns `true` if this cluster may have been recovered from the data of `other`. That is no proof: it also holds
    /// for one of two clusters that were recovered from the same one.
    package func isRecovered(from other: ClusterID) -> Bool {
        // A recovery adds up to 2^40. Two clusters that were created in the same millisecond are much further apart.
        self.created == other.created && self.number > other.number && self.number - other.number < 1 << 48
    }

    /// Returns `true` if one of the two clusters was recovered from the other.
    package func isRelated(to other: ClusterID) -> Bool {
        self.isRecovered(from: other) || other.isRecovered(from: self)
    }
}

/// The identity of a data directory: a random number, created with the directory. A node that has lost its disk keeps
/// its ``NodeID`` but gets a new directory, which lacks the entries and votes of the old one.
package struct DirectoryID: RawRepresentable, Hashable, Sendable, CustomStringConvertible {
    package var rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    /// Stands for any directory, in the voters of a recovered cluster that its leader has not heard from yet.
    package static let unbound = DirectoryID(rawValue: .max)

    package var description: String { String(self.rawValue, radix: 16) }
}
