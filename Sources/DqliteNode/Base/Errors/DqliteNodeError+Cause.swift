import DqliteFiles

/// Decides what a node does after a failure (rules 20, 21, and 45).
extension DqliteNodeError: StorageError {
    enum Cause: Hashable, Sendable {
        /// The work may be repeated once the disk has space. No space makes up for a failed sync.
        case noSpace
        /// One database has failed, which must not cost the node its other data.
        case database
        /// The node cannot use its directory because of this problem with a file.
        case damage(String)
        /// A newer version has written the data, which must therefore not be replaced.
        case newerFormat
        case other

        fileprivate var rank: Int {
            switch self {
            case .noSpace: 0
            case .database, .other: 1
            case .damage: 2
            case .newerFormat: 3
            }
        }
    }

    enum Reaction: Equatable, Sendable {
        case waitForSpace
        /// Get a fresh copy as soon as the other members have a leader.
        case replaceData(problem: String)
        case stop
    }

    /// The node's next step if this failure is the one that counts.
    var reaction: Reaction {
        switch self.cause {
        case .noSpace: .waitForSpace
        case .damage(let problem): .replaceData(problem: problem)
        case .database, .newerFormat, .other: .stop
        }
    }

    /// Returns the failure that counts if this one follows another. Among equals, that is the first.
    func after(_ earlier: DqliteNodeError?) -> DqliteNodeError {
        earlier.flatMap { $0.cause.rank >= self.cause.rank ? $0 : nil } ?? self
    }

    /// The problem of a file, or `nil` if the error is not about damage.
    var damage: String? { if case .damage(let problem) = self.cause { problem } else { nil } }

    package var lacksSpace: Bool { self.cause == .noSpace }
}
