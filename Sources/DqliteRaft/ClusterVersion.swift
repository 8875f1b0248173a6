/// The newest format of entries, messages, and files that the members of a cluster may use (rule 43).
///
/// To introduce a format, add a version here, make it ``newest``, and use the format only once a configuration with
/// this version is committed.
package struct ClusterVersion: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    package var rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    /// The oldest version that a stored configuration can have.
    package static let oldest = ClusterVersion(rawValue: 2)
    /// The version that every peer must support. A leader raises a lower one before it accepts a command.
    package static let minimum = ClusterVersion(rawValue: 6)
    /// The newest version that this program supports.
    package static let newest = ClusterVersion(rawValue: 6)
    #if PlantedDefects
        /// A version with the formats of ``newest``, to which tests can raise a cluster.
        package static let invented = ClusterVersion(rawValue: Self.newest.rawValue + 1)
        static let newestDecodable: ClusterVersion = .invented
    #else
        static let newestDecodable: ClusterVersion = .newest
    #endif

    package var description: String { "\(self.rawValue)" }

    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}
