import DqliteRaft
import Synchronization

/// The damaged databases of a member, and the state of their other copies (rule 45).
final class DatabaseRepairs: Sendable {
    /// The number of large databases that a member fetches at the same time, and likewise that of small ones.
    static let maximumTransfers = 4
    /// The longest pause between two attempts to repair a database.
    static let longestPause = Duration.seconds(2)
    /// The largest size of a small database, in bytes.
    private static let smallSize = 16 << 20
    /// How long a member must report that it has no usable copy. Before that, it may only be starting or catching up.
    private static let patience = Duration.seconds(2)

    private struct Repair {
        /// Whether the engine has reported damage since the repair last looked.
        var isRenewed = false
        /// The members without a usable copy, with the times of their first and their last such response.
        var lacking: [NodeID: (first: ContinuousClock.Instant, last: ContinuousClock.Instant)] = [:]

        var withoutCopy: Set<NodeID> {
            Set(self.lacking.filter { $0.value.last - $0.value.first >= DatabaseRepairs.patience }.keys)
        }
    }

    private struct State {
        var repairs: [DatabaseKey: Repair] = [:]
        /// For each copy that differs from most others and was not moved aside yet, the members that agree.
        var majorities: [DatabaseKey: [UInt64]] = [:]
        /// The number of databases that this member is sending to each other one.
        var sending: [NodeID: Int] = [:]
        /// When this member first kept an outdated copy from a snapshot, and its applied index at that time.
        var offer: (index: LogIndex, since: ContinuousClock.Instant)?
    }

    private let state = Mutex(State())
    /// Each stream contains an element for each fetch that may begin.
    private let permits = (small: AsyncStream.makeStream(of: Void.self), large: AsyncStream.makeStream(of: Void.self))

    init() {
        for _ in 0..<Self.maximumTransfers {
            self.permits.small.continuation.yield()
            self.permits.large.continuation.yield()
        }
    }

    var isEmpty: Bool { self.state.withLock { $0.repairs.isEmpty } }

    /// Records damage, and returns `true` if no repair of the database is running yet.
    func begin(_ key: DatabaseKey) -> Bool {
        self.state.withLock { $0.repairs.updateValue(Repair(isRenewed: $0.repairs[key] != nil), forKey: key) == nil }
    }

    /// Ends the repair of a database that is not damaged. Returns `false` if it may have been damaged again.
    func end(_ key: DatabaseKey) -> Bool {
        self.state.withLock { state in
            let isRenewed = state.repairs[key]?.isRenewed == true
            state.repairs[key] = isRenewed ? Repair() : nil
            return !isRenewed
        }
    }

    /// Runs `body` when a fetch may begin. A small database never waits for large ones.
    ///
    /// - Parameter size: The size of the damaged file, or `nil` if it is not known.
    func withPermit<Value>(size: Int?, _ body: () async throws -> Value) async throws -> Value {
        let permits = size ?? .max <= Self.smallSize ? self.permits.small : self.permits.large
        guard await permits.stream.contains(where: { true }) else { throw CancellationError() }
        defer { permits.continuation.yield() }
        return try await body()
    }

    /// Returns `false` if too many databases are being sent to a node. Otherwise, call ``endSending(to:)`` later.
    func beginSending(to node: NodeID) -> Bool {
        self.state.withLock { state in
            guard state.sending[node] ?? 0 < 2 * Self.maximumTransfers else { return false }
            state.sending[node, default: 0] += 1
            return true
        }
    }

    func endSending(to node: NodeID) {
        self.state.withLock { $0.sending[node] = $0.sending[node].flatMap { $0 > 1 ? $0 - 1 : nil } }
    }

    // MARK: Other copies

    /// Records whether a member has just responded that it has no usable copy.
    func note(_ node: NodeID, lacks: Bool, _ key: DatabaseKey, now: ContinuousClock.Instant = .now) {
        self.state.withLock { state in
            let first = state.repairs[key]?.lacking[node]?.first ?? now
            state.repairs[key]?.lacking[node] = lacks ? (first, now) : nil
        }
    }

    /// Returns the members that are known to have no usable copy of a damaged database.
    func membersWithoutCopy(of key: DatabaseKey) -> Set<NodeID> {
        self.state.withLock { $0.repairs[key]?.withoutCopy ?? [] }
    }

    /// Returns whether the other members have had time to fetch a good copy that the sender of a snapshot cannot use.
    ///
    /// - Parameter index: The applied index. It changes with a snapshot, and the time then starts again.
    func hasOfferedCopies(at index: LogIndex, now: ContinuousClock.Instant = .now) -> Bool {
        self.state.withLock { state in
            let offer = state.offer.flatMap { $0.index == index ? $0 : nil } ?? (index: index, since: now)
            state.offer = offer
            return now - offer.since > Self.longestPause + .seconds(1)
        }
    }

    /// Returns the members that agree if this node's copy differs from theirs, or `nil` if it does not.
    func majority(for key: DatabaseKey) -> [UInt64]? { self.state.withLock { $0.majorities[key] } }

    func setMajority(_ members: [UInt64]?, for key: DatabaseKey) {
        self.state.withLock { $0.majorities[key] = members }
    }
}
