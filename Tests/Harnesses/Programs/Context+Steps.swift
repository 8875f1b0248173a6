import Dqlite

/// An error of the program's own type.
struct ProgramError: Error {
    /// The error of the same transaction that it replaces.
    var wrapped: DqliteError?

    init(wrapping error: (any Error)? = nil) { self.wrapped = error as? DqliteError ?? (error as? Self)?.wrapped }
}

/// The flow of a program.
extension Context {
    func perform(_ steps: [Step]) async throws { for step in steps { try await self.perform(step) } }

    func perform(_ step: Step) async throws {
        switch step {
        case .insert(let insertion, let rows, let violates):
            try await self.insert(insertion, rows: rows, violates: violates)
        case .select(let rows, let use, let isPrepared): try await self.select(rows, use, isPrepared: isPrepared)
        case .checkSnapshot: try await self.checkSnapshot()
        case .forbidWrites: try await self.forbidWrites()
        case .liveQuery(let computesParameter): try await self.observeWrite(computesParameter: computesParameter)
        case .closure(let kind, let steps, let escapes): try await self.transact(kind, steps, escapes: escapes)
        case .optimistic(let steps, let violates, let repeatable):
            try await self.transactOptimistically(steps, violates: violates, repeatable: repeatable)
        case .whileLeading(let steps): try await self.performWhileLeading(steps)
        case .on(let target, let steps):
            // The outcome of such an error says nothing about the transaction around it.
            do { try await self.context(of: target).perform(steps) } catch { throw ProgramError() }
        case .fail: throw ProgramError()
        case .ignore(let step): try? await self.perform(step)
        case .wrap(let step): do { try await self.perform(step) } catch { throw ProgramError(wrapping: error) }
        case .cancel(let delay, let step): try await self.perform(step, cancelingAfter: delay)
        case .timeout(let timeout, let step): try await self.perform(step, timeout: timeout)
        case .children(let steps): try await self.performConcurrently(steps)
        case .work(let duration): try await Task.sleep(for: duration)
        case .transfer: if self.run.beginTransfer() { _ = try? await self.witness.client.cluster.transferLeadership() }
        }
    }

    private func context(of target: Step.Target) async throws -> Context {
        let outside = Context(run: self.run, instance: self.instance, witness: self.witness, ledger: self.ledger)
        switch target {
        case .database: return outside
        case .witness: return self.ofWitness
        case .tenant:
            return try await outside.with { $0.mayWrite = true }.call("opening a tenant") {
                Context(
                    run: self.run, instance: try await self.instance.open(Schema.tenant),
                    witness: try await self.witness.open(Schema.tenant), ledger: self.run.ledgerOfTenant)
            }
        }
    }

    private func perform(_ step: Step, timeout: Duration) async throws {
        var context = self
        context.timeout = timeout
        if timeout < .seconds(1) {
            context.causes.insert(.shortTimeout)
            self.transaction?.update { $0.causes.formUnion([.interruption]) }
        }
        try await context.perform(step)
    }

    private func perform(_ step: Step, cancelingAfter delay: Duration) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await self.perform(step) }
            group.addTask {
                guard (try? await Task.sleep(for: delay)) != nil else { return }
                self.transaction?.update { $0.causes.formUnion([.interruption]) }
            }
            try await group.next()
            group.cancelAll()
            try await group.next()
        }
    }

    /// An error cancels no other task, so that a calm program stays calm.
    private func performConcurrently(_ steps: [Step]) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            for step in steps { group.addTask { try await self.perform(step) } }
            var results: [Result<Void, any Error>] = []
            while let result = await group.nextResult() { results.append(result) }
            for result in results { try result.get() }
        }
    }
}
