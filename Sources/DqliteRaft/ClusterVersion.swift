/// The newest format of entries, messages, and files that the members of a cluster may use (rule 43).
///
/// To introduce a format, add a version here, make it ``newest``, and use the format only once a configuration with
/// this version is committed. `docs/upgrading.md` lists the versions.
package struct ClusterVersion: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    package var rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    /// The version of nodes that do not report one. No older node can be a member.
    package static let oldest = ClusterVersion(rawValue: 2)
    /// The first version whose entries can contain the receipts of exactly-once writes.
    package static let receipts = ClusterVersion(rawValue: 3)
    /// The first version in which a transaction can occupy several entries.
    package static let parts = ClusterVersion(rawValue: 3)
    /// The first version that records which roles the cluster may change.
    package static let automaticRoles = ClusterVersion(rawValue: 3)
    /// The first version in which a node replaces a damaged database, and keeps the others.
    package static let databaseRepairs = ClusterVersion(rawValue: 4)
    /// The first version that records the functions, collations, and modules on which a schema depends.
    package static let definitions = ClusterVersion(rawValue: 4)
    /// The first version in which all members keep to a record that gives one of SQLite's names another meaning.
    package static let replacedDefinitions = ClusterVersion(rawValue: 5)
    /// The first version that records the moves of the members' data directories.
    package static let moves = ClusterVersion(rawValue: 6)
    /// The first version whose continuous backup can have compressed objects, which an older leader cannot continue.
    package static let compressedBackups = ClusterVersion(rawValue: 6)
    /// The newest version that this program supports.
    package static let newest = ClusterVersion(rawValue: 6)

    package var description: String { "\(self.rawValue)" }

    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}
