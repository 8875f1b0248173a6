package import DqliteEngine
package import DqliteProtocol
import DqliteRaft
package import NIOCore
import Synchronization

/// A session of a ``Caller``. It decides whether a statement may run on this node, and passes it to the engine.
///
/// Run one request at a time. The other methods can be called on any thread.
package final class ClientSession: Sendable {
    /// The check that the node's data is recent enough for a request.
    ///
    /// Its answer arrives on any thread, and races with ``interrupt()`` and ``close(completion:)``. The first to take
    /// ``sink`` owns the request, so that it runs or fails exactly once.
    private struct Check {
        /// Rises with each request. An interrupted request ends without its answer, so the client can have sent the
        /// next one when that answer arrives. The old answer then must not take the new sink, because it proves nothing
        /// about a request that began later.
        var number: UInt64 = 0
        /// The sink of the request, until the engine has the request or it has ended.
        var sink: (any ResponseSink)?
        var asker = Asker.hasLeft
        /// An interrupt can come after the sink is taken, but before the engine has the request.
        var isInterrupted = false
    }

    /// The thread that has begun a check. If the answer is known at once, it runs the request itself, and saves a hop.
    private enum Asker { case waits, isConfirmed, hasLeft }

    /// The size of the largest result that the calling thread may compute, in bytes.
    static let largestShortResult: Int = 64 << 10

    package let database: String
    private let storage: any StorageSession
    private let caller: Caller
    private let isStateless: Bool
    private let check = Mutex(Check())

    init(_ storage: any StorageSession, database: String, caller: Caller, isStateless: Bool = false) {
        self.storage = storage
        self.database = database
        self.caller = caller
        self.isStateless = isStateless
    }

    /// Keeps a stateless session open until its next request runs. Returns `false` if the engine has closed the idle
    /// session for the sake of another database. Open a new one then.
    func claim() -> Bool { !self.isStateless || self.storage.claim() }

    func endClaim() { if self.isStateless { self.storage.endClaim() } }

    /// Whether the engine has closed the session, to stop, to install a snapshot, or to repair its database. Close the
    /// connection then, because only a new one can open the new databases.
    package var isOver: Bool { self.storage.isOver && !self.isEnded }
    /// Whether an administrator has ended the session. All further requests fail, but other sessions continue.
    var isEnded: Bool { self.storage.isEnded }
    var wantsWriteLock: Bool { self.storage.wantsWriteLock }

    /// Runs a request, which reports to `sink`, possibly before this method returns.
    ///
    /// - Parameter immediately: Tries to run a short read on the calling thread instead.
    /// - Returns: `true` if `immediately` has succeeded. The sink is not used then.
    @discardableResult
    package func run(
        _ kind: RequestKind, revision: UInt8 = 0, body: ByteBuffer, context: RequestContext, sink: any ResponseSink,
        immediately: (any StorageSession) -> Bool = { _ in false }
    ) throws(EngineError) -> Bool {
        defer { self.endClaim() }
        var checked = context
        try self.caller.authorize(kind, in: self.database, context: &checked)
        let context = checked
        // go-dqlite releases its statements even after the node has lost its leadership.
        if kind != .finalize || self.caller.encoding != .dqlite { try self.caller.admit(context) }
        guard !self.storage.isOver else {
            if self.isEnded { throw .sessionIsEnded(inTransaction: context.requiresTransaction) }
            throw self.storage.damage ?? .isReceiving
        }
        if let demand = self.demand(of: context) {
            let isFresh = self.confirm(demand, sink: sink) { [storage] in
                storage.run(kind, revision: revision, request: RequestBody(buffer: body), context: context, sink: sink)
            }
            guard isFresh else { return false }
        } else {
            self.check.withLock { $0.number += 1 }
        }
        let isPlain =
            !context.requiresTransaction && context.write == nil && !context.wantsDeclaredTypes
            && !context.wantsDigest && !context.isBatch
        if isPlain, !context.isCurrent, !context.holdsSnapshot, let term = self.storage.termToConfirm {
            if self.readAndConfirm(kind, revision: revision, body: body, in: term, sink: sink) { return false }
        } else if isPlain, immediately(self.storage) {
            return true
        }
        // The engine checks that this node is still the leader after it has opened a read's snapshot (rule 28).
        self.storage.run(kind, revision: revision, request: RequestBody(buffer: body), context: context, sink: sink)
        return false
    }

    /// Runs a short read on the calling thread, and ends its result after a round of heartbeats (rule 28).
    ///
    /// - Returns: `false` if the request has to run in another way.
    private func readAndConfirm(
        _ kind: RequestKind, revision: UInt8, body: ByteBuffer, in term: Term, sink: any ResponseSink
    ) -> Bool {
        guard kind == .query || kind == .querySQL else { return false }
        let limit: Int = min(sink.partLimit, Self.largestShortResult)
        let hasRun: Bool = body.withUnsafeReadableBytes { bytes in
            self.storage.run(
                kind, revision: revision, request: bytes, sizeLimit: limit, isCurrent: true, onSnapshot: false
            ) {
                sink.write(atLeast: $0, $1)
            }
        }
        guard hasRun else {
            sink.discardPart()
            return false
        }
        let number: UInt64 = self.check.withLock { check in
            check = Check(number: check.number + 1, sink: sink)
            return check.number
        }
        self.storage.confirmRead(in: term) { error in
            guard self.check.withLock({ $0.number == number && $0.sink.take() != nil }) else { return }
            if let error { sink.failure(error) } else { _ = sink.endPart(more: false) }
        }
        return true
    }

    /// Runs a short read on the calling thread, independently of the session's requests. Returns `nil` if it has to run
    /// as a request, for example because the node does not know that its data is recent enough.
    ///
    /// - Parameter demand: How current the data must be, or `nil` if the leader's lease must prove the read.
    package func read<Read: ImmediateRead>(_ read: Read, demand: FreshnessDemand?) -> AnyObject?
    where Read.Rows == AnyObject {
        if let demand, !self.caller.node.cluster.meets(demand.including(self.storage.unappliedCommit)) { return nil }
        return self.counting { self.storage.read(read, isCurrent: demand != nil) }
    }

    /// See ``EngineSession/openSnapshot()``.
    package func openSnapshot() -> Bool { self.storage.openSnapshot() }

    /// Runs a short read of the held snapshot on the calling thread. Returns `nil` if it has to run as a request.
    package func readSnapshot<Read: ImmediateRead>(_ read: Read) -> AnyObject? where Read.Rows == AnyObject {
        self.counting { self.storage.readSnapshot(read) }
    }

    /// See ``EngineSession/closeUnused()``.
    package func closeUnused() { self.storage.closeUnused() }

    /// Counts a read in the node's metrics if it has run.
    @inline(__always)
    private func counting(_ read: () -> AnyObject?) -> AnyObject? {
        let start = self.caller.node.metrics.countsRequests ? NIODeadline.now() : nil
        guard let rows = read() else { return nil }
        if let start { self.caller.finished(.querySQL, since: start, failed: false) }
        return rows
    }

    /// Returns what the node has to check before the engine gets a request, or `nil` if there is nothing.
    private func demand(of context: RequestContext) -> FreshnessDemand? {
        if context.awaitsChange { return nil }
        let isOpen: Bool = context.holdsSnapshot && self.storage.hasOpenSnapshot
        if context.staleness != nil, !isOpen { return FreshnessDemand(context).including(self.storage.unappliedCommit) }
        guard context.minimumIndex != .zero, context.minimumIndex > self.caller.node.cluster.appliedIndex else {
            return nil
        }
        // The engine or the opening of the snapshot proves the rest. Until its first read, a snapshot can still get the
        // entry.
        return FreshnessDemand(within: .seconds(86_400), including: context.minimumIndex)
    }

    /// Returns `true` if the node's data is recent enough. Otherwise, calls `start` when it is, or fails the request.
    private func confirm(
        _ demand: FreshnessDemand, sink: any ResponseSink, start: @escaping @Sendable () -> Void
    ) -> Bool {
        let number = self.check.withLock { check in
            check = Check(number: check.number + 1, sink: sink, asker: .waits)
            return check.number
        }
        let cluster = self.caller.node.cluster
        // The engine takes the session for idle during the check.
        _ = self.claim()
        cluster.confirm(demand) { result in
            let isPrompt = self.check.withLock { check in
                guard check.number == number, check.asker == .waits, case .success = result else { return false }
                check.asker = .isConfirmed
                return true
            }
            if isPrompt { return self.endClaim() }
            self.caller.eventLoop.execute {
                defer { self.endClaim() }
                guard self.check.withLock({ $0.number == number && $0.sink.take() != nil }) else { return }
                if case .failure(let error) = result { return sink.failure(error) }
                start()
                // An interrupt has had no effect if it came just before the engine had the request.
                self.check.withLock { if $0.number == number, $0.isInterrupted { self.storage.interrupt() } }
            }
        }
        return self.check.withLock { check in
            guard check.number == number else { return false }
            assert(check.asker != .hasLeft, "only the thread that has begun a check leaves it")
            return exchange(&check.asker, with: .hasLeft) == .isConfirmed && check.sink.take() != nil
        }
    }

    /// Continues a result that its sink has paused.
    package func resume() { self.storage.resume() }

    /// Ends the running request soon. Never calls its sink on the calling thread.
    package func interrupt() {
        let sink = self.check.withLock { check in
            check.isInterrupted = true
            return check.sink.take()
        }
        guard let sink else { return self.storage.interrupt() }
        self.caller.eventLoop.execute { sink.failure(.interrupted("interrupted")) }
    }

    /// Interrupts the running request, rolls back the transaction, and closes the session.
    package func close(completion: @escaping @Sendable () -> Void = {}) {
        self.check.withLock { $0.sink = nil }
        self.storage.close(completion: completion)
    }
}
