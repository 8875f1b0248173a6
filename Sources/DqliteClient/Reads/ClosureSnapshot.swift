import NIOCore
import Synchronization

/// The snapshot that a session holds for the closure of a `read`.
final class ClosureSnapshot: Sendable {
    private let freshness: ReadFreshness
    private let direct: (any DirectSession)?
    /// The client's floor, and its value when the closure began, unless the node is the leader.
    private let floor: (current: ReadFloor, start: UInt64)?
    private let hasRead = Atomic(false)

    /// Opens the snapshot. Only a repeatable closure can leave that to its first query, which may fail.
    init(
        on session: DqliteConnection, _ freshness: ReadFreshness, after floor: ReadFloor?, repeatable: Bool,
        until deadline: NIODeadline
    ) async throws(DqliteError) {
        var isOpen = true
        var direct: (any DirectSession)?
        if session.link.isLocal {
            try await session.link.confirm(freshness, in: session.database, until: deadline)
            direct = session.link.openSession(session.sessionID, in: session.database)
            if direct?.openSnapshot() != true { try await session.openSnapshot(freshness.confirmed, until: deadline) }
        } else if repeatable {
            isOpen = false
        } else {
            try await session.openSnapshot(freshness, until: deadline)
        }
        self.direct = direct
        // Release 0.10.0 would check the lag for each query. It gets no linearizable ones.
        self.freshness = isOpen && freshness.maximumLag > .zero ? freshness.confirmed : freshness
        self.floor = floor.map { ($0, $0.minimumIndex(isLocal: true)) }
    }

    var isLinearizable: Bool { self.freshness.maximumLag == .zero }
    var isDirect: Bool { self.direct != nil }

    /// The newest write of the client, if the closure may have made it before its first query. As in SQLite, that query
    /// decides what the closure sees.
    private var missedIndex: UInt64? {
        guard let floor, !self.hasRead.load(ordering: .relaxed) else { return nil }
        let index: UInt64 = floor.current.minimumIndex(isLocal: true)
        return index > floor.start ? index : nil
    }

    /// The freshness for a request.
    var nextFreshness: ReadFreshness {
        var freshness: ReadFreshness = self.freshness
        freshness.minimumIndex = max(freshness.minimumIndex, self.missedIndex ?? 0)
        return freshness
    }

    func noteRead() { self.hasRead.store(true, ordering: .relaxed) }

    /// Runs a short query on the calling thread, or returns `nil` if it needs a request.
    func read(
        _ query: DqliteQuery, _ options: DqliteCallOptions, _ configuration: DqliteConnectionConfiguration
    ) -> RowMemory? {
        guard self.missedIndex == nil, let query = query.forDirectRead(options, configuration),
            let rows = self.direct?.readSnapshot(query)
        else { return nil }
        self.noteRead()
        return rows
    }
}
