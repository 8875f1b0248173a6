internal import DqliteRaft

/// Whether a session can stay open. It only moves down this list, and can skip steps.
enum SessionTenure: Equatable {
    /// The owner has never claimed the session. Such an owner cannot replace it, so the engine must not close it.
    case unclaimed
    /// The owner claims the session for each request. Without a claim, the engine may retire it while it is idle.
    case claimed(times: Int)
    /// The engine has decided to close the session.
    case retired
    /// An administrator has ended the session. While it is busy, the engine tries again to close it at this time.
    case ended(nextCheck: Instant)

    var isRetired: Bool {
        switch self {
        case .unclaimed, .claimed: false
        case .retired, .ended: true
        }
    }

    var endCheck: Instant? { if case .ended(let time) = self { time } else { nil } }

    /// Returns `false` if the session is retired.
    mutating func claim() -> Bool {
        switch self {
        case .unclaimed: self = .claimed(times: 1)
        case .claimed(let times): self = .claimed(times: times + 1)
        case .retired, .ended: return false
        }
        return true
    }

    mutating func endClaim() {
        guard case .claimed(let times) = self else { return }
        assert(times > 0, "a claim has ended twice")
        self = .claimed(times: times - 1)
    }

    mutating func retire() { if !self.isRetired { self = .retired } }
}
