import NIOCore
import NIOPosix
import Synchronization

/// Passes the parts of a result or a dump from the event loop to the task that reads them.
///
/// The window of the connection limits the number of bytes that this object keeps, unless ``buffer()`` was called.
final class ResponseStream: Sendable {
    private typealias Outcome = Result<(parts: [ResultPart], spooled: PartQueue.Spooled?), DqliteError>

    private struct State {
        var parts = PartQueue()
        /// Success or the error that ended the result, or `nil` if more parts may arrive. The reading task receives
        /// this after all parts.
        var end: Result<Void, DqliteError>?
        var waiter: CheckedContinuation<Outcome, Never>?
        var isSent = false
        /// Whether the program no longer reads the result.
        var isAbandoned = false
        /// The number of received bytes that the program has not read.
        var unread = 0
        /// The number of bytes that the connection counts as read, although they are not.
        var advance = 0
        /// Whether more than the window may be unread.
        var isBuffering = false
        /// Whether the request continues although the program no longer reads the result.
        var runsToEnd = false
        var spoolProblem: String?
        var onOver: (@Sendable (DqliteError?) -> Void)?
    }

    let id: UInt64
    /// The task that reads the result.
    let reader: ReaderTask
    private let link: ConnectionLink
    private let mayWrite: Bool
    private let state = Mutex(State())

    init(id: UInt64, link: ConnectionLink, mayWrite: Bool, reader: ReaderTask) {
        self.id = id
        self.reader = reader
        self.link = link
        self.mayWrite = mayWrite
    }

    // MARK: On the event loop

    /// Marks the request as sent, or returns `false` if the waiting task was already canceled. In that case, do not
    /// send the request, because the task has already reported that the request was not sent.
    func markSent() -> Bool {
        self.state.withLock { state in
            if state.isAbandoned { return false }
            state.isSent = true
            return true
        }
    }

    /// Whether the program no longer reads the result.
    var isAbandoned: Bool { self.state.withLock { $0.isAbandoned } }

    /// Delivers a part of the result.
    func append(_ part: ResultPart, isLast: Bool) {
        let (waiter, isBuffering) = self.state.withLock { state -> (CheckedContinuation<Outcome, Never>?, Bool) in
            guard state.end == nil else { return (nil, false) }
            if isLast { state.end = .success(()) }
            if state.waiter == nil, !state.isAbandoned { state.parts.append(part) }
            state.unread += part.wireSize
            return (state.waiter.take(), state.isBuffering)
        }
        if isBuffering { self.receiveMore() }
        if isLast { self.reportEnd() }
        waiter?.resume(returning: .success(([part], nil)))
    }

    /// Lets the node continue a buffered result. If too much of it is in memory, moves that to a file first.
    private func receiveMore() {
        let (advance, batch) = self.state.withLock { state -> (Int, PartQueue.Batch?) in
            guard state.end == nil else { return (0, nil) }
            guard !state.parts.isFull else { return (0, state.parts.beginGroup()) }
            defer { state.advance = state.unread }
            return (state.unread - state.advance, nil)
        }
        if advance > 0 { self.link.consumed(self.id, bytes: advance) }
        guard let batch else { return }
        NIOThreadPool.singleton.submit { _ in
            do {
                let written: [PartQueue.Spooled] = try batch.write()
                self.state.withLock { if !$0.isAbandoned { $0.parts.finish(written) } }
                self.receiveMore()
            } catch {
                // The result remains complete, but arrives only as fast as the program reads it.
                self.state.withLock { $0.spoolProblem = "\(error)" }
            }
        }
    }

    /// Why the result waits for its reader instead of moving to a file, or `nil` if no file has failed.
    var spoolProblem: String? { self.state.withLock { $0.isAbandoned ? nil : $0.spoolProblem } }

    /// Ends the result with an error.
    func fail(_ error: DqliteError) {
        let waiter = self.state.withLock { state -> CheckedContinuation<Outcome, Never>? in
            guard state.end == nil else { return nil }
            state.end = .failure(error)
            defer { state.waiter = nil }
            return state.waiter
        }
        self.reportEnd()
        waiter?.resume(returning: .failure(error))
    }

    private func reportEnd() {
        let (end, onOver) = self.state.withLock { ($0.end, $0.end == nil ? nil : $0.onOver.take()) }
        if case .failure(let error) = end { onOver?(error) } else { onOver?(nil) }
    }

    // MARK: In the reading task

    /// Returns the parts that have arrived. If there are none, waits for the next one. Returns an empty array at the
    /// end of the result.
    func next() async throws(DqliteError) -> [ResultPart] {
        var outcome = self.take(waitingWith: nil)
        if outcome == nil {
            outcome = await withTaskCancellationHandler {
                await withCheckedContinuation { continuation in
                    if let ready = self.take(waitingWith: continuation) { continuation.resume(returning: ready) }
                }
            } onCancel: {
                self.cancel()
            }
        }
        let ready = try outcome?.get()
        guard let spooled = ready?.spooled else { return ready?.parts ?? [] }
        // The pool throws only if it has stopped or the task is canceled, and the error below covers both.
        guard let body = try? await NIOThreadPool.singleton.runIfActive({ spooled.file.read(spooled.range) }) else {
            self.cancel()
            throw DqliteError(
                .cancelled, outcome: self.state.withLock { self.cancellation($0).outcome },
                reason: Task.isCancelled ? nil : "cannot read the temporary file of the rows")
        }
        return [ResultPart(body: body, wireSize: spooled.wireSize)]
    }

    private func take(waitingWith continuation: CheckedContinuation<Outcome, Never>?) -> Outcome? {
        self.state.withLock { state in
            if state.isAbandoned { return .failure(self.cancellation(state)) }
            if let spooled = state.parts.takeSpooled() { return .success(([], spooled)) }
            if case let parts = state.parts.takeAll(), !parts.isEmpty { return .success((parts, nil)) }
            if let end = state.end { return end.map { ([], nil) } }
            if let continuation {
                guard state.waiter == nil else {
                    return .failure(DqliteError(.rowsAlreadyRead, reason: "another task is reading these rows"))
                }
                state.waiter = continuation
            }
            return nil
        }
    }

    /// Reports that the program has read `bytes` of the result.
    func consumed(_ bytes: Int) {
        let (unreported, isBuffering) = self.state.withLock { state in
            let reported = min(bytes, state.advance)
            state.unread -= bytes
            state.advance -= reported
            // The connection has forgotten a result that has ended, so do not wake its event loop.
            if case .success = state.end { return (0, state.isBuffering) }
            return (bytes - reported, state.isBuffering)
        }
        if unreported > 0 { self.link.consumed(self.id, bytes: unreported) }
        if isBuffering { self.receiveMore() }
    }

    /// Whether all parts have arrived.
    var hasSucceeded: Bool { self.state.withLock { if case .success = $0.end { true } else { false } } }

    /// Calls `body` when the result has ended, with the error of the request even if the program never reads it.
    func whenOver(_ body: @escaping @Sendable (DqliteError?) -> Void) {
        self.state.withLock { $0.onOver = body }
        self.reportEnd()
    }

    /// Makes ``cancel()`` drop the remaining parts as they arrive, instead of stopping the request.
    func runToEnd() { self.state.withLock { $0.runsToEnd = true } }

    /// Receives the result even if the program does not read it, up to the limits of ``PartQueue``.
    func buffer() {
        self.reader.release()
        self.state.withLock { $0.isBuffering = true }
        self.receiveMore()
    }

    /// Discards the rest of the result, and stops the request unless it has to run to its end.
    func cancel() {
        let (waiter, error, stops) = self.state.withLock {
            state -> (CheckedContinuation<Outcome, Never>?, DqliteError, Bool) in
            let stops: Bool = state.end == nil && !state.runsToEnd
            if stops { state.end = .success(()) }
            state.isAbandoned = true
            state.parts = PartQueue()
            return (state.waiter.take(), self.cancellation(state), stops)
        }
        if stops { self.link.cancel(self.id) } else { self.buffer() }
        waiter?.resume(returning: .failure(error))
        // A cancellation handler holds a lock of its task, so it must not resume other tasks.
        if stops, self.state.withLock({ $0.onOver != nil }) { self.link.eventLoop.execute { self.reportEnd() } }
    }

    /// Discards the rest of the result, and stops the request.
    func stop() {
        self.state.withLock { $0.runsToEnd = false }
        self.cancel()
    }

    /// Closes the connection, because the result violates the protocol.
    func violation(_ error: DqliteError) {
        self.cancel()
        self.link.close(error)
    }

    private func cancellation(_ state: borrowing State) -> DqliteError {
        DqliteError(.cancelled, outcome: state.isSent && self.mayWrite ? .unknown : .notCommitted)
    }
}
