import DqliteProtocol
import Synchronization

/// One call of the closure of a job. Its tasks find it in a task-local value, and report what their statements did.
final class RunningJob: Sendable {
    @TaskLocal private static var innermost: RunningJob?

    private let hasReturned: Atomic<Bool> = Atomic(false)
    private let hasChanges: Atomic<Bool> = Atomic(false)

    /// The job of the current task, or `nil` if it has none, or has outlived it.
    static var current: RunningJob? {
        guard let job = self.innermost, !job.hasReturned.load(ordering: .acquiring) else { return nil }
        return job
    }

    /// Runs a job. Returns `true` if its statements have committed changes.
    static func perform(_ body: () async throws -> Void) async rethrows -> Bool {
        let job = RunningJob()
        defer { job.hasReturned.store(true, ordering: .releasing) }
        try await self.$innermost.bind(job, body)
        return job.hasChanges.load(ordering: .relaxed)
    }

    /// Records the node's report on a request.
    func note(_ end: StatementEnd?) {
        // In a session, even the COMMIT of an empty transaction counts as a commit.
        guard let end, end.hasCommitted, end.session?.totalChanges != 0 else { return }
        self.hasChanges.store(true, ordering: .relaxed)
    }

    /// Records a part of the rows of a write.
    ///
    /// - Parameter isCommitted: Whether the node has committed the write before sending its rows. The job may then
    ///   never read the last part, which has the report.
    func note(_ part: RowsResponse, isCommitted: Bool) {
        self.note(part.more ? StatementEnd(inTransaction: false, hasCommitted: isCommitted) : part.end)
    }
}
