import Dqlite

/// The place in a running program at which a step runs.
struct Context: Sendable {
    /// The state of an outermost transaction, which all its tasks and savepoints share.
    struct Transaction {
        var causes: Set<Cause> = []
        /// Whether a `read` has made a call for which it must run again in a session.
        var needsSession = false
        /// The version that the current run of its closure has seen first.
        var version: Int?
    }

    let run: ProgramRun
    let instance: Instance
    /// Another client of the same database.
    let witness: Instance
    let ledger: Shared<Ledger>
    /// The database, or the parameter of the innermost closure.
    var source: any DqliteQueryable
    var scope: Int?
    var transaction: Shared<Transaction>?
    var timeout: Duration?
    /// The causes that the steps around this place give.
    var causes: Set<Cause> = []
    /// Whether a closure around this place forbids writes.
    var isReadOnly = false
    /// Whether a transaction around this place, or the call itself, may write.
    var mayWrite = false

    init(run: ProgramRun, instance: Instance, witness: Instance, ledger: Shared<Ledger>) {
        (self.run, self.instance, self.witness, self.ledger) = (run, instance, witness, ledger)
        self.source = instance.source
    }

    var options: DqliteCallOptions { DqliteCallOptions(timeout: self.timeout) }

    /// The place for calls of the witness.
    var ofWitness: Context {
        Context(run: self.run, instance: self.witness, witness: self.witness, ledger: self.ledger)
    }

    var handle: DqliteTransaction {
        guard let handle = self.source as? DqliteTransaction else { preconditionFailure("a step needs a transaction") }
        return handle
    }

    func with(_ change: (inout Context) -> Void) -> Context {
        var context = self
        change(&context)
        return context
    }

    // MARK: Scopes

    func begin(_ name: String, rows: Int = 0) -> Int {
        self.ledger.update { $0.begin(name, in: self.scope, rows: rows) }
    }

    func end(_ scope: Int, as outcome: Ledger.Outcome) { self.ledger.update { $0.end(scope, as: outcome) } }

    // MARK: Errors

    /// Makes a call that runs no steps, and requires a cause for its error.
    @discardableResult
    func call<Value>(_ name: String, _ body: () async throws -> Value) async throws -> Value {
        defer { self.run.count("calls") }
        do {
            return try await body()
        } catch {
            self.judge(error, of: name)
            throw error
        }
    }

    func judge(_ error: any Error, of name: String) {
        let causes = Cause.all(of: error, onlyReads: !self.mayWrite)
        self.require(causes, for: "\(name) fails with \(String(reflecting: error))")
    }

    /// Reports an event, unless the program has given one of the causes.
    func require(_ causes: Set<Cause>, for event: @autoclosure () -> String) {
        var given = self.causes.union(self.transaction?.value.causes ?? [])
        if Task.isCancelled { given.insert(.cancellation) }
        if self.transaction != nil, !given.isDisjoint(with: [.cancellation, .shortTimeout]) {
            given.insert(.interruption)
        }
        if self.run.hasTransferred { given.insert(.transfer) }
        for cause in given.intersection(causes) { self.run.count(cause.rawValue) }
        if given.isDisjoint(with: causes) { self.run.report(event(), causes: causes) }
    }
}

extension Ledger.Outcome {
    /// An error of the program itself rolls its transaction back.
    init(_ error: any Error) {
        switch (error as? DqliteError)?.outcome {
        case .committed: self = .succeeded
        case .unknown: self = .unknown
        case .notCommitted, nil: self = .notCommitted
        }
    }
}
