/// One start of a data directory at a new address.
package struct Move: RawRepresentable, Hashable, Sendable {
    /// The upper half counts the moves of the directory. The lower half is random, so that two copies of a directory
    /// differ even if each has moved once.
    package var rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    fileprivate var number: UInt64 { self.rawValue >> 32 }
}

/// The newest moves of a data directory. The directory that a move has left behind lacks that move (rule 83).
///
/// The last move alone would not be enough, because a node can move again before the cluster has recorded it.
package struct Moves: Hashable, Sendable {
    /// The number of moves that a directory remembers.
    package static let maximumCount = 64

    private var list: [Move] = []

    package init() {}

    /// Creates the moves of a directory of which only the newest one is known.
    package init(endingWith move: Move?) { self.list = move.map { [$0] } ?? [] }

    /// Decodes little-endian words, of which the first is the oldest move.
    package init(bytes: [UInt8]) {
        self.list = stride(from: 8, through: bytes.count, by: 8).map { end in
            Move(rawValue: bytes[end - 8..<end].reversed().reduce(0) { $0 << 8 | UInt64($1) })
        }
    }

    package var bytes: [UInt8] { self.list.flatMap { withUnsafeBytes(of: $0.rawValue.littleEndian) { Array($0) } } }

    /// The newest move, or `nil` if the directory has never moved.
    package var last: Move? { self.list.last }

    package mutating func add(random: UInt32) {
        let number: UInt64 = (self.last?.number ?? 0) + 1
        self.list.append(Move(rawValue: number << 32 | UInt64(random)))
        self.list = self.list.suffix(Self.maximumCount)
    }

    /// Returns `true` if the directory has certainly not made a move. It may have made one that it has forgotten.
    package func lacks(_ move: Move) -> Bool {
        !self.list.contains(move) && move.number >= self.list.first?.number ?? 0
    }
}

extension Configuration.Server {
    /// Returns `true` if a directory has the ID of this member's, but the member has moved on without it.
    package func hasLeft(_ directory: DirectoryID?, with moves: Moves) -> Bool {
        guard let lastMove, directory == self.directory else { return false }
        return moves.lacks(lastMove)
    }

    /// Returns `true` if a directory is this member's current one, or if the member is not bound to one.
    package func owns(_ directory: DirectoryID?, with moves: Moves) -> Bool {
        self.directory == nil || self.directory == directory && !self.hasLeft(directory, with: moves)
    }
}
