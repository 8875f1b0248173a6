/// Damage to the data directory of one node.
package struct Damage: Hashable, Sendable, CustomStringConvertible {
    /// The ways to damage a file.
    package enum Way: String, Hashable, Sendable, CaseIterable {
        case changed, shortened, deleted, swapped, unreadable
        /// The file is replaced by an older version of itself.
        case older
        /// Plain SQLite vacuums a database.
        case vacuumed
        /// Plain SQLite changes the rows of all databases.
        case edited
        /// The whole directory is replaced by an older copy.
        case restored
    }

    /// The kinds of files. `term` includes all other small files of the log.
    package enum File: String, Hashable, Sendable, CaseIterable { case database, checksums, segment, term, identity }

    /// The state of the node at the time of the damage.
    package enum State: String, Hashable, Sendable, CaseIterable { case running, stopped, killed }

    package var way: Way
    /// The kind of the file, or `nil` for the whole directory.
    package var file: File?
    package var state = State.stopped
    /// Whether the node is asked to become the leader before it has healed.
    package var leads = true
    /// The seed that selects the file and the bytes.
    package var seed: UInt64 = 0

    package init(way: Way, file: File?, seed: UInt64 = 0) { (self.way, self.file, self.seed) = (way, file, seed) }

    /// Each way with each kind of file to which it applies.
    package static let all: [Damage] = Way.allCases.flatMap { way -> [Damage] in
        switch way {
        case .vacuumed, .edited: [Damage(way: way, file: .database)]
        case .restored: [Damage(way: way, file: nil)]
        default: File.allCases.map { Damage(way: way, file: $0) }
        }
    }

    /// The states in which this damage can happen.
    package var possibleStates: [State] {
        switch self.way {
        case .vacuumed, .edited: [.stopped]
        case .restored: [.stopped, .killed]
        default: State.allCases + [.running]
        }
    }

    /// Whether the node may look like an intact one that is merely behind. Only members that keep running can tell.
    package var rollsBack: Bool {
        self.way == .restored || (self.way == .older && self.file != .database && self.file != .checksums)
    }

    package var description: String {
        "\(self.file?.rawValue ?? "directory") \(self.way) while \(self.state)\(self.leads ? ", then it leads" : "")"
    }
}
