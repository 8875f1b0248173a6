import DqliteProtocol
import NIOCore

/// Runs a live query in a session on one member, and moves to another session when that one fails.
///
/// Between two results, the session has a request that the node answers when a commit changes the pages that were read.
/// Such a commit often changes only other rows on these pages. If the query is *fixed*, which means that no closure
/// computes its SQL or parameters, the node can run it again itself, and answer only when its rows have changed.
final class Observer<Value> {
    /// An error that is no fault of the closure.
    private struct Interruption: Error {
        var reason: DqliteError

        /// Whether no node has responded in time with current data.
        var isCutOff: Bool {
            self.reason.code == .noLeader || self.reason.code == .deadlineExceeded
                || self.reason.reaction(of: .liveQuery) == .findLeader
        }
    }

    /// The size in bytes of the reads that the node keeps for a check. Larger ones wake the client without one.
    static var maximumCheckSize: Int { 32 << 10 }

    private let observation: DqliteObservation<Value>
    private var session: DqliteConnection?
    private var change: (any PendingRequest)?
    /// The digest of the last result, or `nil` before the first one.
    private var digest: Int?
    /// The earliest time for the next run. A query thus takes at most half of the time.
    private var nextRun = NIODeadline.distantPast
    /// The time of the next run if no commit causes one before, or `nil` without an interval.
    private var nextRefresh: NIODeadline?
    /// The ``WriteCounter/mark`` when the last result was returned, or `nil` if that result had no rows.
    private var writeMark: UInt64?
    /// The number of results in a row that were equal to the one before.
    private var repeats = 0
    /// Whether a query of the last run has timed out.
    private var wasLate = false
    /// The run that knows that the loop is handling a result.
    private var workerRun: WorkerRun?
    /// Whether the digest of a result covers its rows.
    private var comparesRows = true
    /// Whether the deadline of ``current(afterChangeOr:)`` has caused its last result, and not a commit.
    private(set) var wasRefreshed = false

    init(_ observation: DqliteObservation<Value>) {
        self.observation = observation
        self.writes.addObserver(of: self.database)
    }

    deinit {
        // The request that closes the session would wait for the next change, and time out if there is none.
        if let change = self.change { change.link.cancel(change.id) }
        self.session?.drop()
        self.workerRun?.endResult(of: ObjectIdentifier(self))
        self.writes.removeObserver(of: self.database)
    }

    private var client: DqliteClient { self.observation.client }
    private var database: String { self.client.configuration.database }
    private var hasOwnTimer: Bool { self.observation.refreshInterval != nil || !self.comparesRows }
    private var writes: WriteCounter { self.client.readers.writes }

    /// Waits for a result that differs from the last one, or whose rows the loop has to handle again.
    func next() async throws -> Value {
        self.workerRun.take()?.endResult(of: ObjectIdentifier(self))
        if self.digest == nil { try await self.prepare() }
        let (value, summary) = try await self.nextResult(evenIfEqual: self.mayHaveChangedRows())
        self.repeats = exchange(&self.digest, with: summary.digest) == summary.digest ? self.repeats + 1 : 0
        // The same result keeps returning if the program's loop writes to the pages of its rows, but never changes the
        // rows themselves. Slow such a loop down, so that it does not occupy the database.
        if self.repeats > 1 { await self.client.board.eventLoop.wait(for: .milliseconds(min(self.repeats - 1, 1000))) }
        self.workerRun = WorkerRun.current(for: self.client)
        await self.workerRun?.beginResult(of: ObjectIdentifier(self))
        try Task.checkCancellation()
        self.writeMark = summary.hasRows ? self.writes.mark : nil
        return value
    }

    /// Waits until a commit changes the pages of the last result, or until `deadline`. Returns even an equal result.
    func current(afterChangeOr deadline: NIODeadline) async throws -> Value {
        if self.digest == nil { try await self.prepare() }
        self.nextRefresh = deadline
        self.comparesRows = false
        self.wasRefreshed = false
        let (value, summary) = try await self.nextResult(evenIfEqual: true)
        self.digest = summary.digest
        return value
    }

    /// Returns `true` if the program may have changed the rows of the last result while it handled them. The next
    /// result must then be delivered even if it is equal (rule 53). For example, the program deletes a job's row, and
    /// another client inserts an equal one. Comparing the two results would hide the new job.
    private func mayHaveChangedRows() async -> Bool {
        guard let mark = self.writeMark, self.writes.hasWritten(to: self.database, since: mark) else { return false }
        return await self.mayHaveChanged()
    }

    /// Returns `false` if the node confirms that no commit so far has changed the pages of the last result.
    func mayHaveChanged() async -> Bool {
        guard let session = self.session, let change = self.change?.completion, !change.isCompleted else { return true }
        let isKnown = await self.client.readers.awaitReports(for: session)
        return !isKnown || change.isCompleted
    }

    private func nextResult(evenIfEqual: Bool) async throws -> (Value, DqliteSnapshot.Summary) {
        var (attempts, failures): (Attempts?, Int) = (nil, 0)
        var (wasCutOff, isWaiting) = (false, false)
        while true {
            do {
                try await self.awaitChange()
                let (value, summary) = try await self.run(after: failures, evenIfEqual: evenIfEqual)
                (attempts, failures, wasCutOff, isWaiting) = (nil, 0, false, false)
                if evenIfEqual || summary.digest != self.digest { return (value, summary) }
            } catch let interruption as Interruption {
                self.session.take()?.drop()
                failures += 1
                // Even the leader lacks a function, collation, or module that the query needs. Wait without a limit,
                // because the rollout of the release that adds it can take longer than any timeout.
                if interruption.reason.code == .sqlite, self.client.awaitsDefinition(interruption.reason) {
                    await self.client.waitForDefinition(after: interruption.reason, isFirst: !isWaiting)
                    try Task.checkCancellation()
                    (attempts, isWaiting) = (nil, true)
                    continue
                }
                if attempts == nil { attempts = try self.client.begin(self.observation.options, onlyReads: true) }
                // Report the query as cut off if either of the last two attempts was. A node that has just become
                // reachable again can fail in another way once, which does not explain the long wait before.
                let isCutOff = exchange(&wasCutOff, with: interruption.isCutOff) || interruption.isCutOff
                try await self.pause(after: interruption.reason, failures: failures, isCutOff: isCutOff, &attempts!)
            }
        }
    }

    private func prepare() async throws {
        do throws(DqliteError) {
            _ = try self.client.begin(self.observation.options, onlyReads: true)
            guard self.client.configuration.connection.encoding == .protobuf else {
                throw DqliteError(.invalidQuery, reason: "the dqlite encoding does not support live queries")
            }
            if let interval = self.observation.refreshInterval, interval <= .zero {
                throw DqliteError(.invalidConfiguration, reason: "refreshingEvery must be positive, not \(interval)")
            }
        } catch {
            throw error.at(file: self.observation.file, line: self.observation.line)
        }
        try await self.observation.prepare()
    }

    private func awaitChange() async throws {
        guard let change = self.change.take() else { return }
        try await self.interruptible { () throws(DqliteError) in try await self.awaitEnd(of: change) }
        let rest = self.nextRun - self.client.now
        // A timer would delay a short query by more than its duration.
        if rest > .milliseconds(1) { await self.client.board.eventLoop.wait(for: Duration(rest)) }
    }

    /// Waits until the node reports a change, or a refresh is due.
    private func awaitEnd(of change: any PendingRequest) async throws(DqliteError) {
        guard let deadline = self.nextRefresh else { return try await change.end() }
        let timer: Scheduled<Void> = self.client.board.eventLoop.scheduleTask(deadline: deadline) {
            change.completion.complete(.failure(DqliteError(.cancelled)))
        }
        defer { timer.cancel() }
        do throws(DqliteError) { try await change.end() } catch {
            guard error.code == .cancelled, !Task.isCancelled else { throw error }
            // The node may be checking the reads on a snapshot of this session, so the next run needs a new one.
            change.link.cancel(change.id)
            self.session.take()?.drop()
            self.wasRefreshed = true
        }
    }

    /// Runs the closure on a new snapshot, and asks the node to report the next change.
    private func run(after failures: Int, evenIfEqual: Bool) async throws -> (Value, DqliteSnapshot.Summary) {
        let isNew = self.session == nil
        // Look for the leader before taking a permit.
        let address = try await self.interruptible { () throws(DqliteError) in try await self.member(after: failures) }
        let readers = self.client.readers
        try await self.takePermit()
        defer { readers.evaluations.release(in: self.database) }
        let session = try await self.interruptible { () throws(DqliteError) in try await self.session(on: address) }
        // A new session may be on another node, so its first snapshot includes every committed entry.
        var options = DqliteCallOptions(
            timeout: self.observation.options.timeout, readConsistency: isNew ? .local(maximumLag: .zero) : .local)
        options.context.minimumIndex = self.client.dialer.floor.minimumIndex(isLocal: session.link.isLocal)
        options.context.wantsDigest = self.observation.hasFixedQueries
        options.sendsSQLUnchanged = self.observation.options.sendsSQLUnchanged
        let snapshot = DqliteSnapshot(on: session, options: options, hashesRows: self.comparesRows) { [client] in
            client.awaitsDefinition($0)
        }
        let start = self.client.now
        let result = await CallSemaphore.holding {
            // The node collects changed pages only from the first query on, so run an empty query first. Otherwise, the
            // closure could compute a parameter such as the current time, and another client could then commit a row
            // with a later time just before the first query. The query would exclude that row, and no change would wake
            // it.
            if self.observation.hasFixedQueries { return try await self.observation.body(snapshot) }
            _ = try await snapshot.query(
                "SELECT 1 WHERE 0", options: .defaults.measured.unlogged, file: self.observation.file,
                line: self.observation.line)
            let state = TransactionState(on: session.link)
            defer { state.finish() }
            let open = OpenTransaction(client: self.client, state: state, isLiveQuery: true)
            return try await OpenTransaction.$current.bind(OpenTransaction.current + [open]) {
                try await self.observation.body(snapshot)
            }
        }
        let summary = snapshot.end()
        try Task.checkCancellation()
        if let reason = summary.interruption {
            readers.avoid(session.address)
            throw Interruption(reason: reason)
        }
        // Retry the first timeout, because this process or the node may only have been paused. A query that is really
        // too slow times out again, and that error goes to the caller.
        let wasLate = exchange(&self.wasLate, with: false)
        if case .failure(let error as DqliteError) = result, error.code == .deadlineExceeded, !wasLate {
            self.wasLate = true
            throw Interruption(reason: error)
        }
        let value = try result.get()
        options.context.awaitsChange = true
        options.context.wantsDigest = false
        // Otherwise, the node would run a query that reads the time each second, whatever the interval.
        options.context.hasOwnTimer = self.hasOwnTimer
        // With `reads`, the node wakes the client only if the rows differ. Leave them out if the program is about to
        // handle rows. It may delete one that another client inserts again, and only the changed pages would show that
        // (rule 53).
        let isResult = evenIfEqual || summary.digest != self.digest
        var request = AwaitChangeRequest()
        if !isResult || !summary.hasRows { request.reads = summary.reads ?? [] }
        if failures > 0 || request.protobufEncodedSize > Self.maximumCheckSize { request.reads = [] }
        self.change = try session.requester.send(request, options: options)
        let now = self.client.now
        let pause: TimeAmount = min(now - start, .seconds(1))
        self.nextRun = now + (isNew ? .zero : pause)
        self.nextRefresh = self.observation.refreshInterval.map { now + max(TimeAmount(clamping: $0), pause) }
        return (value, summary)
    }

    /// Only the first result has a timeout. A commit that wakes many live queries must not end some of them.
    private func takePermit() async throws(DqliteError) {
        let configuration = self.client.configuration
        let timeout = TimeAmount(clamping: self.observation.options.timeout ?? configuration.callTimeout)
        do throws(DqliteError) {
            try await self.client.readers.evaluations.take(
                in: configuration.database, until: self.digest == nil ? self.client.now + timeout : .distantFuture)
        } catch {
            throw error.at(file: self.observation.file, line: self.observation.line)
        }
    }

    /// Returns the session, which this opens if there is none.
    private func session(on address: DqliteAddress) async throws(DqliteError) -> DqliteConnection {
        if let session = self.session { return session }
        let readers = self.client.readers
        let deadline = self.client.now + TimeAmount(clamping: readers.dialer.configuration.connectTimeout) * 2
        let session = try await readers.openSession(
            in: self.client.openedDatabase, on: address, until: deadline)
        self.session = session
        return session
    }

    /// Returns the member of the session. For a new one, the member for local reads and the leader alternate.
    private func member(after failures: Int) async throws(DqliteError) -> DqliteAddress {
        if let session = self.session { return session.address }
        let timeout = TimeAmount(clamping: self.client.readers.livenessTimeout)
        if !Self.triesLeader(after: failures) {
            // During an election, no member can confirm its data. If the wait fails, the member reports the error.
            if failures > 0 { _ = try? await self.client.board.leader(until: self.client.now + timeout) }
            if let address = self.client.readers.address() { return address }
        }
        return try await self.client.board.leader(until: self.client.now + timeout).address
    }

    private static func triesLeader(after failures: Int) -> Bool { failures > 0 && failures.isMultiple(of: 2) }

    /// Waits before the next attempt, or throws if the time is over.
    private func pause(after error: DqliteError, failures: Int, isCutOff: Bool, _ attempts: inout Attempts) async throws
    {
        if error.code == .clientIsShutDown { throw error }
        try Task.checkCancellation()
        if Self.triesLeader(after: failures), error.code == .connectFailed || error.code == .notLeader,
            let leader = self.client.board.currentLeader
        {
            self.client.note(error, leader)
        }
        if await attempts.pause() { return }
        guard isCutOff else { throw error }
        throw DqliteError(
            .noLeader, reason: "the live query is cut off: no node could confirm in time that its data is current",
            underlyingError: error, file: self.observation.file, line: self.observation.line)
    }

    private func interruptible<Result>(_ body: () async throws(DqliteError) -> Result) async throws -> Result {
        do throws(DqliteError) { return try await body() } catch {
            if error.reaction(of: .liveQuery) != .fail { throw Interruption(reason: error) }
            throw error.at(file: self.observation.file, line: self.observation.line)
        }
    }
}
