import DqliteSQL
import Logging
import NIOCore
import Synchronization

/// One period in which a closure does background work, such as one leadership.
///
/// The client finds the run in a task-local value. Live queries report when the closure handles a result, and writes
/// report the end of a row, so that a planned end can wait for a point at which nothing is half done (rule 56).
package final class WorkerRun: Sendable {
    private enum Phase: Equatable {
        case running
        /// The run has to end. From `rowsEnd` on, it no longer waits for the last row of a result.
        case finishing(rowsEnd: NIODeadline)
        case over
    }

    private struct State {
        var phase = Phase.running
        /// The `for await` loops over live queries that are handling a result. The value is the loop's task if a DELETE
        /// in that task may stop the loop; see ``stopIfRowIsDone(by:_:_:)``.
        var loops: [ObjectIdentifier: Int?] = [:]
        /// Whether the run belongs to a ``JobRunner``, so that only jobs count as loops.
        var hasJobs = false
        /// The actions that wait until a finishing run is over.
        var deferred: [@Sendable () -> Void] = []
    }

    @TaskLocal private static var innermost: WorkerRun?
    /// The default timeout of a write. By default, no transaction can hold the write lock for longer.
    private static let writeTimeout = Duration.seconds(600)
    /// The pause before the closure runs again after a write has found no space. Each run may repeat a side effect.
    static let pauseWithoutSpace = Duration.seconds(60)
    /// The pause before the closure runs again after the leader has lacked a function, collation, or module of the
    /// application.
    private static let pauseWithoutDefinition = Duration.seconds(5)

    private let client: DqliteClient
    private let leader: @Sendable () -> DqliteAddress?
    private let state = Mutex(State())
    /// Whether the run is over, and all writes of its canceled tasks are canceled too.
    private let hasEnded = Atomic(false)
    /// Completes when the run is finishing and no loop handles a result.
    private let idle = Completion<Void>()

    /// - Parameter leader: Returns the address of the node that leads for this run, or `nil` if it no longer does.
    package init(on client: DqliteClient, leader: @escaping @Sendable () -> DqliteAddress?) {
        self.client = client
        self.leader = leader
    }

    /// Returns the run of the current task if it belongs to the cluster of `client`. A task can outlive its run.
    /// It then has none, unless its job is still running.
    static func current(for client: DqliteClient) -> WorkerRun? {
        guard let run = self.innermost, run.client.board === client.board else { return nil }
        return run.hasEnded.load(ordering: .acquiring) && RunningJob.current == nil ? nil : run
    }

    private var phase: Phase { self.state.withLock { $0.phase } }
    private var isEnding: Bool { Task.isCancelled || self.phase != .running }

    /// Describes an error for the log. The application's own errors can contain its data, so this gives their type.
    static func describe(_ error: any Error) -> String {
        error is DqliteError || error is DqliteDecodingError ? "\(error)" : String(reflecting: type(of: error))
    }

    // MARK: For the owner

    package static func logEnd(after error: any Error, on client: DqliteClient) {
        client.logger.error(
            "An error has ended the work on the leader",
            metadata: ["dqlite.database": "\(client.configuration.database)", "error": "\(self.describe(error))"])
    }

    /// Runs the closure, again after each temporary error. Cancels it when a finishing run is idle. Call this once.
    ///
    /// - Returns: `true` if the closure has returned by itself, and `false` if the run has ended it.
    package func perform(_ body: @escaping @Sendable () async throws -> Void) async throws -> Bool {
        // An outer run waits for this one.
        let outer = Self.current(for: self.client)
        outer?.change { $0.loops.updateValue(nil, forKey: ObjectIdentifier(self)) }
        defer { outer?.endResult(of: ObjectIdentifier(self)) }
        return try await withThrowingTaskGroup(of: Bool?.self) { group in
            group.addTask { try await Self.$innermost.bind(self) { try await self.keepRunning(body) } }
            group.addTask {
                _ = await self.idle.wait(onCancel: {})
                return nil
            }
            while let result = try await group.next() {
                group.cancelAll()
                if let result { return result }
            }
            return false
        }
    }

    private func keepRunning(_ body: @Sendable () async throws -> Void) async throws -> Bool {
        var (backoff, random) = (Backoff(self.client.configuration.retry), SystemRandomNumberGenerator())
        while !self.isEnding {
            do {
                try await body()
                return !self.isEnding
            } catch {
                if self.isEnding { break }
                guard let error = error as? DqliteError, error.reaction(of: .work) != .fail else { throw error }
                self.client.logger.warning(
                    "The work on the leader has failed; running it again", metadata: ["error": "\(error)"])
                let isFull = error.reaction(of: .work) == .waitForSpace
                var pause = isFull ? Self.pauseWithoutSpace : backoff.next(using: &random)
                if self.client.awaitsDefinition(error) { pause = Self.pauseWithoutDefinition }
                await self.client.board.eventLoop.wait(for: pause)
            }
        }
        return false
    }

    /// Lets the closure reach a point at which it can stop. Returns after `timeout`, or when the task is canceled.
    package func finish(within timeout: Duration) async {
        let rowsEnd = self.client.now + TimeAmount(clamping: min(.seconds(1), timeout / 4))
        self.change { if $0.phase == .running { $0.phase = .finishing(rowsEnd: rowsEnd) } }
        await self.client.board.eventLoop.wait(for: timeout)
        guard !Task.isCancelled else { return }
        self.client.logger.warning("Canceling the work on the leader, because it has not finished in time")
    }

    /// Ends the run, so that its writes can be canceled again; see ``protect(_:)``. Jobs that are still running keep
    /// belonging to the run. Cancel the task of ``perform(_:)`` first.
    package func end() {
        let deferred = self.change { state in
            state.phase = .over
            return exchange(&state.deferred, with: [])
        }
        for action in deferred { action() }
        self.hasEnded.store(true, ordering: .releasing)
    }

    @discardableResult
    private func change<Result: Sendable>(_ body: (inout State) -> Result) -> Result {
        let (result, isIdle) = self.state.withLock { state in
            let result = body(&state)
            return (result, state.phase != .running && state.loops.isEmpty)
        }
        if isIdle { self.idle.complete(.success(())) }
        return result
    }

    /// Calls `action` now, or at the end of the run if it is finishing.
    private func afterFinishing(_ action: @escaping @Sendable () -> Void) {
        let isDeferred = self.state.withLock { state in
            guard case .finishing = state.phase else { return false }
            state.deferred.append(action)
            return true
        }
        if !isDeferred { action() }
    }

    /// Keeps the current task from starting more work, by waiting until it is canceled.
    ///
    /// This method does not throw. An error would cancel the other tasks of the same group, and they may still be
    /// processing a row.
    private func waitForCancellation() async {
        let end = Completion<Void>()
        self.afterFinishing { end.complete(.success(())) }
        _ = await end.wait(onCancel: {})
    }

    // MARK: For live queries

    /// Records that the current task handles a result. In a finishing run, waits until the task is canceled instead.
    func beginResult(of loop: ObjectIdentifier) async {
        if !self.state.withLock({ $0.hasJobs }) { await self.begin(loop, in: ReaderTask.current) }
    }

    /// Does the same for a job, which neither its DELETE statements nor its own live queries stop.
    func beginJob(of loop: ObjectIdentifier) async {
        self.state.withLock { $0.hasJobs = true }
        await self.begin(loop, in: nil)
    }

    private func begin(_ loop: ObjectIdentifier, in task: Int?) async {
        let hasBegun = self.change { state in
            if state.phase == .running { state.loops.updateValue(task, forKey: loop) }
            return state.phase == .running
        }
        if !hasBegun { await self.waitForCancellation() }
    }

    func endResult(of loop: ObjectIdentifier) { self.change { _ = $0.loops.removeValue(forKey: loop) } }

    // MARK: For writes

    /// Returns the options with a timeout that is longer than another transaction can hold the write lock. After a
    /// timeout, the closure would run again, and repeat the side effects that it had before the write.
    func patient(_ options: DqliteCallOptions) -> DqliteCallOptions {
        var options = options
        options.timeout = options.timeout ?? max(Self.writeTimeout, self.client.configuration.callTimeout)
        options.context.isWork = true
        return options
    }

    /// Throws if a write would go to another leader than this run's node. The work on that leader may have finished the
    /// same row, and a new row may have its ID, so a late DELETE would remove the wrong row. This run is about to be
    /// canceled then, unless the client has yet to notice that its node leads.
    func checkIsOwn(_ leader: MemberConnection) throws(DqliteError) {
        let own = self.leader()
        guard own != leader.address else { return }
        let reason = "the work on the leader writes only while it leads"
        guard self.hasEnded.load(ordering: .acquiring) else {
            throw DqliteError(.notLeader, reason: reason, leaderHint: own)
        }
        // The run has ended, so no cancellation will stop this task from retrying. A job must get an error that ends
        // its retries, because it would hold up the next run.
        if RunningJob.current != nil { throw DqliteError(.cancelled, reason: reason) }
    }

    /// Runs a write, which ignores the cancellation of its task while the run is finishing.
    func protect<Value: Sendable>(
        _ write: @escaping @Sendable () async throws(DqliteError) -> Value
    ) async throws(DqliteError) -> Value {
        if Task.isCancelled, self.phase == .running || self.phase == .over { return try await write() }
        // Only an unstructured task is not canceled together with its caller, which waits for it here.
        let task = Task { await Result<Value, DqliteError>.of(write) }
        let result = await withTaskCancellationHandler {
            await task.value
        } onCancel: {
            self.afterFinishing { task.cancel() }
        }
        return try result.get()
    }

    /// Throws if a finishing run stops after this statement, which is committed.
    ///
    /// Only a DELETE shows that a row is done. Another write may have claimed work that is still to come.
    func stopIfRowIsDone(by query: DqliteQuery, _ file: String, _ line: Int) async throws(DqliteError) {
        guard case .finishing(let rowsEnd) = self.phase, self.client.now >= rowsEnd || Task.isCancelled,
            SQLText.words(of: query.sql).first == "delete"
        else { return }
        let task = ReaderTask.current
        let isLoop = self.change { state in
            let count = state.loops.count
            state.loops = state.loops.filter { $0.value != task }
            return state.loops.count < count
        }
        if isLoop { await self.waitForCancellation() }
        guard Task.isCancelled else { return }
        throw DqliteError(
            .cancelled, outcome: .committed, reason: "the statement is committed, and the work on this leader ends",
            sql: query.sql, file: file, line: line)
    }
}
