import DqliteClient
import DqliteNode
import ServiceLifecycle

extension DqliteDatabase {
    /// Runs a closure each time this instance becomes the leader, and cancels it when the leadership ends.
    ///
    /// To work through the rows of a table, use ``runJobs(refreshingEvery:file:line:_:perform:)``, which survives
    /// errors.
    ///
    /// The first run waits for the migrations. Writes in the closure wait up to 10 minutes for the write lock or for
    /// space, unless their options have a timeout. After a temporary error of the database, the closure runs again.
    ///
    /// A planned change of the leader, or a graceful shutdown, waits up to ``DqliteConfiguration/handoverTimeout`` for
    /// the closure to finish the current result of its live queries. A loop that is still busy after a second stops at
    /// its next `execute` of any DELETE, which commits and then throws an error with the code `cancelled`.
    ///
    /// After a failure or a freeze, runs on two instances can overlap, so make the work safe to repeat. On one
    /// instance, a run begins only after the previous one has returned. `docs/background.md` has the details.
    ///
    /// Returns when the task is canceled, a graceful shutdown begins, or the database stops.
    ///
    /// - Throws: Any other error of the closure while this instance leads, or that of ``run()`` if the database has
    ///   failed.
    public func whileLeading(_ body: @escaping @Sendable () async throws -> Void) async throws {
        do {
            try await self.waitUntilReady()
        } catch {
            if error is CancellationError || (error as? DqliteError)?.code == .clientIsShutDown { return }
            throw error
        }
        var doneTerm: UInt64?
        while let term = await self.beginRun(after: doneTerm) {
            do {
                if try await self.lead(in: term, body) { doneTerm = term }
            } catch {
                guard self.node.leaderWork.term == term else { continue }
                WorkerRun.logEnd(after: error, on: self.client)
                throw error
            }
        }
    }

    /// Waits until the closure may run, and returns the term, or `nil` if it may never run again.
    private func beginRun(after doneTerm: UInt64?) async -> UInt64? {
        let work = self.node.leaderWork
        return await cancelWhenGracefulShutdown { () -> UInt64? in
            for await state in work.changes {
                if Task.isCancelled || Task.isShuttingDownGracefully { break }
                if let term = state.term, term != doneTerm, work.beginRun(in: term) { return term }
            }
            return nil
        }
    }

    /// Runs the closure until the leadership ends or has to end. Returns `true` if the closure has returned by itself.
    private func lead(in term: UInt64, _ body: @escaping @Sendable () async throws -> Void) async throws -> Bool {
        let work = self.node.leaderWork
        let run = WorkerRun(on: self.client) { work.term == term ? self.node.runningAddress : nil }
        return try await withThrowingTaskGroup(of: Bool.self) { group in
            group.addTask { try await run.perform(body) }
            group.addTask {
                for await state in work.changes where state.term != term { break }
                return false
            }
            group.addTask {
                await cancelWhenGracefulShutdown { for await state in work.changes where state.handovers > 0 { break } }
                if !Task.isCancelled { await run.finish(within: self.configuration.handoverTimeout) }
                return false
            }
            // The node does not wait for a closure that ignores its cancellation, but the group does.
            defer {
                group.cancelAll()
                run.end()
                work.endRun()
            }
            return try await group.next() ?? false
        }
    }
}
