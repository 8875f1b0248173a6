import NIOCore
import Synchronization

/// The snapshot that a session holds for the closure of a `read`.
final class ClosureSnapshot: Sendable {
    private let freshness: ReadFreshness
    private let direct: (any DirectSession)?
    /// The client's floor, and its value when the closure began, unless the node is the leader.
    private let floor: (current: ReadFloor, start: UInt64)?
    private let hasRead = Atomic(false)
    private let isRepeatable: Bool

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
        self.isRepeatable = repeatable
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

    /// Whether the next query must wait for ``awaitWrites(on:atMost:)``.
    var awaitsWrites: Bool { !self.isRepeatable && self.missedIndex != nil }

    /// Waits until the node in this process has the writes that the first query must see. A request would fail after
    /// a second, so that the leader can run it, but this closure cannot start over.
    func awaitWrites(on session: DqliteConnection, atMost timeout: Duration?) async {
        guard let index = self.missedIndex else { return }
        let link: ConnectionLink = session.link
        let deadline: NIODeadline = timeout.map { link.now + TimeAmount(clamping: $0) } ?? .distantFuture
        let freshness: ReadFreshness = ReadFreshness(maximumLag: .zero, minimumIndex: index).confirmed
        while link.now < deadline, link.isActive, !Task.isCancelled {
            do {
                try await link.confirm(freshness, in: session.database, until: deadline)
                return self.noteRead()
            } catch {
                await link.eventLoop.wait(for: .milliseconds(20))
            }
        }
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
