import DqliteProtocol
import DqliteRaft

/// Compares the reports of a cluster's members about the same log index.
struct ReplicaComparison: Sendable {
    /// A database whose copies are not all the same.
    struct Difference: Hashable, Sendable {
        var database: DatabaseKey
        /// The IDs of the members with equal copies. The largest group is first.
        var groups: [[UInt64]]
        /// The group that contains more than half of all voters, or `nil` if there is none.
        var majority: [UInt64]?

        /// Lists the groups, such as "nodes 1, 2; node 3".
        var description: String {
            self.groups.map { ($0.count == 1 ? "node " : "nodes ") + $0.map(String.init).joined(separator: ", ") }
                .joined(separator: "; ")
        }
    }

    let differences: [Difference]

    /// - Parameter reports: Reports about other indexes than `index` do not count, nor do damaged databases.
    init(_ reports: [CopyReport], at index: UInt64, voters: [UInt64]) {
        let copies = reports.filter { $0.index == index }.map { report in
            (report.serverID, Dictionary(report.databases.map { (DatabaseKey($0.name), $0) }) { first, _ in first })
        }
        self.differences = Set(copies.flatMap(\.1.keys)).sorted().compactMap { key in
            // A missing database has the digest zero.
            let intact = copies.filter { $0.1[key]?.damage.isEmpty ?? true }
            let groups = Dictionary(grouping: intact) { $0.1[key]?.digest ?? 0 }.values.map { $0.map(\.0).sorted() }
                .sorted { ($1.count, $0[0]) < ($0.count, $1[0]) }
            guard groups.count > 1 else { return nil }
            let majority = groups.first { Quorum.isMajority($0.count(where: voters.contains), of: voters.count) }
            return Difference(database: key, groups: groups, majority: majority)
        }
    }
}
