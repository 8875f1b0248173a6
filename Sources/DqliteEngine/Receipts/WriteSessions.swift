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
/// The number of a session consists of the leader's term and a counter. It is therefore unique, and an open session
/// needs no memory.
struct WriteSessions {
    private static let counterBits: UInt64 = 40
    /// The number of ended sessions at which all other sessions end too, so that the list can be emptied.
    static let maximumEnded = 1 << 16

    /// The numbers that were given out and are valid, unless they are in ``ended``.
    private var valid: Range<UInt64> = 0..<0
    private var limit: UInt64 = 0
    private var ended: Set<UInt64> = []

    init() {}

    init(term: Term) {
        guard term.rawValue < UInt64.max >> Self.counterBits else { return }
        let first = term.rawValue << Self.counterBits + 1
        self.valid = first..<first
        self.limit = (term.rawValue + 1) << Self.counterBits
    }

    /// Returns the term in which a session began.
    static func term(of session: UInt64) -> Term { Term(session >> Self.counterBits) }

    /// Returns the number of a new session, or `nil` if there are no numbers left.
    mutating func begin() -> UInt64? {
        let number = self.valid.upperBound
        guard number < self.limit else { return nil }
        self.valid = self.valid.lowerBound..<number + 1
        return number
    }

    func isOpen(_ session: UInt64) -> Bool { self.valid.contains(session) && !self.ended.contains(session) }

    mutating func end(_ session: UInt64) {
        guard self.isOpen(session) else { return }
        self.ended.insert(session)
        guard self.ended.count >= Self.maximumEnded else { return }
        self.valid = self.valid.upperBound..<self.valid.upperBound
        self.ended = []
    }
}
