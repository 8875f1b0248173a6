import DqliteNode
import ServiceLifecycle

extension DqliteDatabase {
    /// Runs a closure each time this copy becomes the leader, and cancels it when the leadership ends.
    ///
    /// ```swift
    /// try await database.whileLeading {
    ///     for try await mails in database.observe({ try await $0.unsentMails().collect() }) { try await send(mails) }
    /// }
    /// ```
    /// The first run waits for the migrations. On one copy, a run begins only after the previous one has returned. Runs
    /// on two copies can overlap, because a former leader may be frozen, may not know of its successor yet, or may be
    /// slow to stop. Make the work safe to repeat, or claim it in a transaction.
    ///
    /// Returns when the task is canceled, a graceful shutdown begins, or the database stops.
    ///
    /// - Throws: The error of the closure, unless it was canceled, or that of ``run()`` if the database cannot start.
    public func whileLeading(_ body: @escaping @Sendable () async throws -> Void) async throws {
        do {
            try await cancelWhenGracefulShutdown {
                try await self.waitUntilReady()
                try await self.lead(body)
            }
        } catch is CancellationError {
            return
        }
    }

    private func lead(_ body: @escaping @Sendable () async throws -> Void) async throws {
        var lastTerm: UInt64?
        for await leadership in self.node.leadership where leadership.isServing && leadership.term != lastTerm {
            lastTerm = leadership.term
            try await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask {
                    for await now in self.node.leadership where !now.isServing || now.term != leadership.term { return }
                }
                group.addTask {
                    do { try await body() } catch { if !Task.isCancelled { throw error } }
                }
                defer { group.cancelAll() }
                try await group.next()
            }
        }
    }
}
