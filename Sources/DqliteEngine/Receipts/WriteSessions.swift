internal import DqliteRaft

/// Identifies an exactly-once write within a cluster.
package struct WriteID: Hashable, Sendable {
    package var session: UInt64
    package var sequence: UInt64

    package init(session: UInt64, sequence: UInt64) {
        self.session = session
        self.sequence = sequence
    }
}

/// The exactly-once sessions whose writes this leader accepts (rule 35).
///
/// The number of a session consists of the low 24 bits of the leader's term, and a counter. It is therefore unique
/// among the last 16 million terms, and an open session needs no memory.
struct WriteSessions {
    private static let counterBits: UInt64 = 40
    /// The number of sessions that fit into a term.
    static let maximumCount: UInt64 = 1 << Self.counterBits - 2
    /// The number of ended sessions at which all other sessions end too, so that the list can be emptied.
    static let maximumEnded = 1 << 16
    /// The minimum number of recent writes whose IDs the leader remembers, to reject a request that uses one again.
    static let rememberedWrites = 4096

    /// The numbers that were given out and are valid, unless they are in ``ended``.
    private var valid: Range<UInt64> = 0..<0
    private var limit: UInt64 = 0
    private var ended: Set<UInt64> = []
    private var written: (newer: Set<WriteID>, older: Set<WriteID>) = ([], [])
    /// The term of this leader, or `nil` if the node is not the leader.
    private(set) var term: Term?

    init() {}

    init(term: Term, count: UInt64 = Self.maximumCount) {
        let first = term.rawValue << Self.counterBits + 1
        self.term = term
        self.valid = first..<first
        self.limit = first + count
    }

    /// Returns `true` if a session began in `term`, or in one of the 8 million terms before it.
    static func hasBegun(_ session: UInt64, by term: Term) -> Bool {
        let began = session >> Self.counterBits
        // Only the low 24 bits of the session's term are known, and they wrap around. Shifting the difference to the
        // top of the word makes its 24th bit the sign, as in a comparison of TCP sequence numbers.
        return Int64(bitPattern: (term.rawValue &- began) << Self.counterBits) >= 0
    }

    /// Returns the number of a new session, or `nil` if there are no numbers left.
    mutating func begin() -> UInt64? {
        let number = self.valid.upperBound
        guard number < self.limit else { return nil }
        self.valid = self.valid.lowerBound..<number + 1
        return number
    }

    func isOpen(_ session: UInt64) -> Bool { self.valid.contains(session) && !self.ended.contains(session) }

    func hasWritten(_ write: WriteID) -> Bool {
        self.written.newer.contains(write) || self.written.older.contains(write)
    }

    mutating func noteWritten(_ write: WriteID) {
        self.written.newer.insert(write)
        guard self.written.newer.count == Self.rememberedWrites else { return }
        self.written = ([], self.written.newer)
    }

    mutating func end(_ session: UInt64) {
        guard self.isOpen(session) else { return }
        self.ended.insert(session)
        guard self.ended.count >= Self.maximumEnded else { return }
        self.valid = self.valid.upperBound..<self.valid.upperBound
        self.ended = []
    }
}
