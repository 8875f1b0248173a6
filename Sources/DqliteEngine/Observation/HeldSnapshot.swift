internal import CDqliteSQLite
internal import CReplicaPager
internal import DqliteProtocol
internal import DqliteRaft
internal import DqliteThreads
internal import Synchronization

/// A snapshot of the committed view that a session keeps between its requests, and the pages that it reads from it.
///
/// The session borrows the snapshot's connection for each request. Any thread can close the snapshot.
final class HeldSnapshot: Sendable {
    private struct State {
        var reader: Reader?
        var isBorrowed = false
        var start: Instant?
        var recordsPages = true
        /// Whether a result can depend on more than the recorded pages.
        var readsEverything = false
        /// Whether a query has asked SQLite for the current time.
        var readsTime = false
        /// Why the snapshot was closed before the session ended it.
        var loss: EngineError?
        /// When the time ends the session's wait for a change, or `nil` if no alarm is set for that.
        var endOfWait: Instant?
    }

    private let session: UInt64
    private let database: Database
    private let state = Mutex(State())

    init(of session: UInt64, in database: Database) {
        self.session = session
        self.database = database
    }

    /// When the snapshot was opened, or `nil` if it is not open.
    var start: Instant? { self.state.withLock { $0.start } }

    /// Whether the pager records the pages that the snapshot reads.
    var recordsPages: Bool { self.state.withLock { $0.recordsPages } }

    /// Calls `body` with the connection, unless the snapshot is closed or a request uses it. Other users wait
    /// meanwhile, so `body` must be brief.
    @inline(__always)
    func ifIdle<Result>(_ body: (Reader) -> Result?) -> Result? {
        var result: Result?
        self.state.withLock { state in
            guard let reader = state.reader, !state.isBorrowed, state.loss == nil, !state.recordsPages,
                !reader.connection.isInAutocommit
            else { return }
            result = body(reader)
        }
        return result
    }

    /// Returns the connection of the open snapshot. Pass it to ``takeBack(_:)`` afterwards.
    func borrow() -> Reader? {
        self.state.withLock { state in
            state.isBorrowed = state.reader != nil
            return state.reader
        }
    }

    /// Opens the snapshot on a connection that the session has borrowed, unless it is open. Throws if it was lost.
    ///
    /// - Parameter recordsPages: Whether a wait for a change may follow. The snapshot then begins with an empty cache.
    func open(on reader: Reader, recordsPages: Bool) throws(EngineError) {
        let (isOpen, loss) = self.state.withLock { ($0.reader != nil, $0.loss) }
        if let loss { throw loss }
        let connection = reader.connection
        guard !isOpen else {
            // SQLite ends a transaction after some errors.
            guard connection.isInAutocommit else { return }
            throw EngineError(code: FailureCode.abortRollback, message: "an earlier error has closed the snapshot")
        }
        if self.database.parts.refusesSnapshots.withLock({ $0 }) { throw .isLeaving }
        if recordsPages { self.database.watchers.withLock { $0.beginReading(self.session) } }
        try reader.begin()
        if recordsPages {
            // The pager does not see reads from SQLite's cache.
            connection.charged { _ = sqlite3_db_release_memory(connection.handle) }
            rp_connection_record_reads(connection.handle, reader.readPages, UInt32(ChangeWatchers.maximumPages))
        }
        let now = self.database.parts.clock.now
        self.state.withLock {
            $0.reader = reader
            $0.isBorrowed = true
            $0.start = now
            $0.recordsPages = recordsPages
        }
        self.database.checkSnapshots(at: now + self.limit)
    }

    /// Records that a result can change although the pages that were read do not.
    func noteUnrecordedRead() { self.state.withLock { $0.readsEverything = true } }

    /// Returns `false` if the connection is not that of the snapshot.
    func takeBack(_ reader: Reader) -> Bool {
        let (isOwn, isLost) = self.state.withLock { state in
            if state.reader === reader { state.isBorrowed = false }
            return (state.reader === reader, state.loss != nil)
        }
        if isOwn, isLost { _ = self.release() }
        return isOwn
    }

    /// Closes the snapshot, at the latest when the running request ends. Further reads of it fail.
    func lose(because reason: StopReason) {
        let error = EngineError(reason)
        let isNew = self.state.withLock { state in
            guard state.reader != nil, state.loss == nil else { return false }
            state.loss = error
            return true
        }
        if isNew { self.database.reportLimit(error.message, of: self.session) }
        _ = self.release(onlyIfLost: true)
    }

    /// Closes the snapshot between two requests. Returns the pages that were read, or `nil` if they are unknown.
    func end() -> ChangeWatchers.Pages? {
        let pages = self.release()
        return self.state.withLock { state in
            defer { state = State(endOfWait: state.endOfWait) }
            return state.loss != nil || !state.recordsPages ? nil : state.readsEverything ? .all : pages
        }
    }

    /// Closes the snapshot, because the session ends. A borrowed connection may have an active statement, so it closes.
    func close() {
        _ = self.release()
        if let reader = self.state.withLock({ $0.reader.take() }) {
            rp_connection_record_reads(reader.connection.handle, nil, 0)
        }
        self.database.watchers.withLock { $0.endReading(self.session) }
    }

    /// Passes the connection to other sessions unless it is borrowed, and returns the pages that were read.
    private func release(onlyIfLost: Bool = false) -> ChangeWatchers.Pages {
        let reader = self.state.withLock { state -> Reader? in
            guard !state.isBorrowed, state.loss != nil || !onlyIfLost else { return nil }
            state.start = nil
            return state.reader.take()
        }
        guard let reader else { return .only([]) }
        defer { self.database.returnReader(reader) }
        let count = rp_connection_record_reads(reader.connection.handle, nil, 0)
        reader.rollBack()
        guard count <= ChangeWatchers.maximumPages else { return .all }
        return .only(Array(UnsafeBufferPointer(start: reader.readPages, count: Int(count))))
    }

    // MARK: Results that depend on the time

    /// How long such a result counts as current. This is the resolution of `unixepoch()`.
    private static let timeStep: Duration = .seconds(1)

    func noteReadOfTime() { self.state.withLock { $0.readsTime = true } }

    var hasReadTime: Bool { self.state.withLock { $0.readsTime } }

    /// Call this after the wait has begun, so that the alarm of an earlier wait ends it too.
    func endWaitAfterTimeStep() {
        let due: Instant = self.database.parts.clock.now + Self.timeStep
        let needsAlarm: Bool = self.state.withLock { state in
            defer { state.endOfWait = state.endOfWait ?? due }
            return state.endOfWait == nil
        }
        if needsAlarm { self.database.setAlarm(for: self.session, at: due) }
    }

    private func endWaitIfDue(now: Instant) {
        let isDue: Bool = self.state.withLock { state in
            guard let due = state.endOfWait, due <= now else { return false }
            state.endOfWait = nil
            return true
        }
        if isDue { self.database.watchers.withLock { $0.endWait(self.session) }?.changed() }
    }

    // MARK: The time limit

    private var limit: Duration { self.database.parts.configuration.maximumTransactionDuration }

    /// Ends a wait that is due, and closes the snapshot if it is as old as a transaction may become.
    func alarm(now: Instant) {
        self.endWaitIfDue(now: now)
        guard let end = self.start.map({ $0 + self.limit }) else { return }
        if end <= now {
            self.lose(because: .transactionTooLong(self.limit))
        } else {
            self.database.checkSnapshots(at: end)
        }
    }
}

/// An alarm cannot be canceled, and most snapshots last for microseconds, so those of a database share one.
extension Database {
    /// Calls ``HeldSnapshot/alarm(now:)`` for each open snapshot, at the latest at `instant`.
    func checkSnapshots(at instant: Instant) {
        let isNext: Bool = self.state.withLock { state in
            if let check = state.snapshotCheck, check <= instant { return false }
            state.snapshotCheck = instant
            return true
        }
        if isNext { self.setAlarm(at: instant) }
    }

    func snapshotAlarm(now: Instant) {
        let (sessions, next) = self.state.withLock { state -> ([any DatabaseSession], Instant?) in
            guard let check = state.snapshotCheck, check <= now else { return ([], state.snapshotCheck) }
            state.snapshotCheck = nil
            return (state.sessions.values.sorted { $0.number < $1.number }, nil)
        }
        if let next { self.setAlarm(at: next) }
        for session in sessions where session.holdsSnapshot { session.alarm(now: now) }
    }
}

extension ResponseSink {
    /// Ends a request that has waited for a change.
    func changed() { self.result(ResultResponse()) }
}
