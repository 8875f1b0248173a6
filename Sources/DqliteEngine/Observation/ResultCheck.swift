internal import DqliteProtocol
internal import DqliteRaft
internal import Synchronization

/// Waits for a change on behalf of a live query, and responds only if the result of one of its reads has changed.
///
/// After a change of their pages, the session runs the reads like any other request, with this object as its sink.
final class ResultCheck: ResponseSink {
    private struct State {
        /// The sink of the client, until it has its response.
        var sink: (any ResponseSink)?
        var stop: StopReason?
        var start = Instant(.zero)
        /// The earliest time for the next run. The checks of a query thus take at most half of the time.
        var nextRun = Instant(.zero)
        /// Whether a change waits for that time.
        var isDue = false
    }

    private let session: EngineSession
    private let request: any RequestBytes
    private let context: RequestContext
    private let state: Mutex<State>

    /// Returns `nil` if the body of an AwaitChangeRequest has no reads that can be checked.
    init?(of session: EngineSession, _ request: any RequestBytes, _ context: RequestContext, _ sink: any ResponseSink) {
        var check = context
        check.awaitsChange = false
        check.holdsSnapshot = true
        check.isBatch = true
        check.timeout = nil
        guard context.checksReads, request.withUnsafeBytes({ (try? AtomicBatch($0, check))?.isChecking }) == true
        else { return nil }
        self.session = session
        self.request = request
        self.context = check
        self.state = Mutex(State(sink: sink))
    }

    private var clock: AlarmClock { self.session.database.parts.clock }

    /// Closes the snapshot, and waits for a change of the pages that were read from it.
    func wait() {
        self.session.awaitChange(self.context, self)
        if let stop = self.state.withLock({ $0.stop }) { self.session.endWait(because: stop) }
    }

    /// Makes the request fail. The session must also end its wait, and interrupt its operation.
    func stop(because reason: StopReason) {
        let wasDue = self.state.withLock { state in
            state.stop = state.stop ?? reason
            return exchange(&state.isDue, with: false)
        }
        if wasDue { self.clock.perform { self.respond() } }
    }

    func alarm(now: Instant) {
        if self.state.withLock({ $0.nextRun <= now && exchange(&$0.isDue, with: false) }) { self.run(now: now) }
    }

    private func run(now: Instant) {
        self.state.withLock { $0.start = now }
        self.session.runOnPool(self.request, self.context, sink: self)
    }

    private func respond() {
        let (sink, stop) = self.state.withLock { ($0.sink.take(), $0.stop) }
        guard let sink else { return }
        self.session.endResultCheck()
        if let stop { sink.failure(EngineError(stop)) } else { sink.changed() }
    }

    // MARK: Responses
    // This object is the sink of two operations in turn: the wait for a change, and the run of the reads.

    /// The response of the wait: a page that the reads depend on has changed, so they must run again.
    func result(_: ResultResponse) {
        let now = self.clock.now
        let (isStopped, alarm) = self.state.withLock { state in
            // A timer would delay a short query by more than its duration.
            state.isDue = state.stop == nil && state.nextRun > now + .milliseconds(1)
            return (state.stop != nil, state.isDue ? state.nextRun : nil)
        }
        if isStopped { return self.respond() }
        if let alarm { self.session.database.setAlarm(for: self.session.number, at: alarm) } else { self.run(now: now) }
    }

    /// The response of a run in which each read had the same result as before, so the wait begins again.
    func empty() {
        let now = self.clock.now
        self.state.withLock { $0.nextRun = now + min(now - $0.start, .seconds(1)) }
        self.wait()
    }

    /// A result has changed, or cannot be checked. The client's own run meets the error, if it lasts.
    func failure(_: EngineError) { self.respond() }

    // A check sends neither statements nor rows.
    func statement(_: StatementResponse) {}
    var partLimit: Int { 0 }
    func write(atLeast _: Int, _: (UnsafeMutableRawBufferPointer) -> Int) {}
    func discardPart() {}
    func endPart(more _: Bool) -> Bool { true }
    func blocked(bytesNeeded _: Int) {}
}
