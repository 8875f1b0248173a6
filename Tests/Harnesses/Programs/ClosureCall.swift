import Dqlite

/// Records the runs of one call's closure. Each has its own scope, and voids the one before.
struct ClosureCall {
    private let name: String
    /// The place of the call, together with its transaction.
    private let context: Context
    private let isOutermost: Bool
    private let repeats: Bool
    private var lastRun: Int?
    private var lastError: (any Error)?

    /// - Parameter repeats: Whether the call runs its closure again if it loses its transaction.
    init(_ name: String, at context: Context, onlyReads: Bool, repeats: Bool) {
        let isOutermost = context.transaction == nil
        (self.name, self.isOutermost, self.repeats) = (name, isOutermost, repeats && isOutermost)
        self.context = context.with {
            $0.transaction = $0.transaction ?? Shared(Context.Transaction())
            if onlyReads { $0.isReadOnly = true } else { $0.mayWrite = true }
        }
    }

    mutating func run(on source: any DqliteQueryable, _ body: (Context) async throws -> Void) async throws {
        if let lastRun {
            self.context.end(lastRun, as: .notCommitted)
            self.judgeRepetition()
            self.context.transaction?.update { $0.version = nil }
        }
        let scope = self.context.begin(self.name)
        (self.lastRun, self.lastError) = (scope, nil)
        do {
            try await body(self.context.with { ($0.source, $0.scope, $0.timeout) = (source, scope, nil) })
        } catch {
            self.lastError = error
            throw error
        }
    }

    private func judgeRepetition() {
        guard self.repeats else { return self.context.run.report("the closure of \(self.name) runs twice") }
        if self.context.isReadOnly, self.context.transaction?.value.needsSession == true { return }
        self.context.require(Cause.ofLoss.union([.shortTimeout]), for: "the closure of \(self.name) runs again")
    }

    func succeed() {
        if let lastRun { self.context.end(lastRun, as: .succeeded) }
        guard self.lastRun == nil || self.lastError != nil else { return }
        self.context.run.report("\(self.name) succeeds, although its closure has not returned")
    }

    func fail(with error: any Error) {
        // A savepoint that throws is undone, whatever the error says.
        var outcome = self.isOutermost ? Ledger.Outcome(error) : .notCommitted
        if outcome != .notCommitted {
            let causes = Cause.ofLoss.union([.interruption])
            self.context.require(causes, for: "\(self.name) may be committed: \(String(reflecting: error))")
        }
        if outcome == .unknown, self.context.instance.encoding == .dqlite { outcome = .partial }
        if let lastRun { self.context.end(lastRun, as: outcome) }
        if !self.isFromClosure(error) { self.context.judge(error, of: self.name) }

        // A transfer explains the errors in the closure, but the call must survive it.
        guard self.repeats, outcome == .notCommitted, let inner = ProgramError(wrapping: error).wrapped,
            inner.code == .notLeader || inner.code == .leadershipLost
        else { return }
        self.context.require([.outage, .interruption], for: "\(self.name) does not run again after \(inner)")
    }

    /// Returns `true` if the call only passes on an error, which was judged where it arose.
    private func isFromClosure(_ error: any Error) -> Bool {
        guard let error = error as? DqliteError else { return self.lastError != nil }
        return (self.lastError as? DqliteError).map { $0.code == error.code && $0.server == error.server } ?? false
    }
}
