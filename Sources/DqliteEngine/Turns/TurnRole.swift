/// The part that a request has in a turn, in which a follower runs its transactions on a private copy (rule 86).
package enum TurnRole: Hashable, Sendable {
    /// The state of a private copy before a statement.
    package enum Boundary: Hashable, Sendable {
        /// The statement continues a transaction of the client.
        case none
        /// It begins the first one.
        case first
        /// It begins another one, and the changes of the last one stay or are undone.
        case next(keepsChanges: Bool)
    }

    // On the leader

    /// The BEGIN IMMEDIATE of a BeginTurnRequest.
    case begins(ticket: UInt64)
    /// A whole ReplayRequest.
    case replays
    /// One of its statements, with the current time in milliseconds since 1970.
    case replayed(time: Int64)
    /// Its own SQL, after all statements have had the same responses as on the copy.
    case confirmed
    /// Its own SQL, after one has not.
    case refuted

    // On the follower

    /// The BEGIN IMMEDIATE that opens the private copy.
    case opensCopy
    case onCopy(Boundary, time: Int64)

    var isOnCopy: Bool {
        switch self {
        case .opensCopy, .onCopy: true
        case .begins, .replays, .replayed, .confirmed, .refuted: false
        }
    }

    /// The time that the statement sees, or `nil` for that of the clock.
    var time: Int64? {
        switch self {
        case .replayed(let time), .onCopy(_, let time): time
        case .begins, .replays, .confirmed, .refuted, .opensCopy: nil
        }
    }
}
