import Dqlite

/// Transactions and savepoints.
extension Context {
    func transact(_ kind: Step.Closure, _ steps: [Step], escapes: Bool) async throws {
        var context = self
        if kind == .deferredTransaction, self.transaction == nil { context.causes.insert(.deferredLock) }
        if !kind.onlyReads { self.transaction?.update { $0.needsSession = true } }
        var call = ClosureCall(
            "\(kind)", at: context, onlyReads: kind.onlyReads, repeats: kind.isRepeatable)
        var escaped: DqliteTransaction?
        do {
            try await self.open(kind) { transaction in
                if escapes { escaped = transaction }
                try await call.run(on: transaction) { try await $0.perform(steps) }
            }
            call.succeed()
        } catch {
            call.fail(with: error)
            // In a read, a nested write may have had no savepoint to undo.
            if kind.onlyReads || !self.isReadOnly { try await self.use(escaped, isUndone: !kind.onlyReads) }
            throw error
        }
        try await self.use(escaped)
    }

    private func open(_ kind: Step.Closure, _ body: (DqliteTransaction) async throws -> Void) async throws {
        let (source, options) = (self.source, self.options)
        switch kind {
        case .write, .repeatableWrite:
            try await source.write(repeatable: kind.isRepeatable, timeout: self.timeout, body)
        case .read, .repeatableRead: try await source.read(repeatable: kind.isRepeatable, timeout: self.timeout, body)
        case .transaction: try await source.withTransaction(options: options) { try await body($0) }
        case .deferredTransaction: try await source.withTransaction(.deferred, options: options) { try await body($0) }
        }
    }

    /// The handle of a savepoint works for as long as its transaction, unless the savepoint is undone.
    private func use(_ escaped: DqliteTransaction?, isUndone: Bool = false) async throws {
        guard let escaped else { return }
        if self.transaction != nil, !isUndone {
            let step: Step = self.isReadOnly ? .select(rows: 1, .drop) : .insert(.statement)
            try await self.with { $0.source = escaped }.perform(step)
        } else if (try? await escaped.value(Schema.version, as: Int.self)) != nil {
            self.run.report("a transaction works after its end")
        }
    }

    func transactOptimistically(_ steps: [Step], violates: Bool, repeatable: Bool) async throws {
        let context = self.with { if violates { $0.causes.insert(.violatedConstraint) } }
        var call = ClosureCall("withOptimisticTransaction", at: context, onlyReads: false, repeats: repeatable)
        do {
            try await self.source.withOptimisticTransaction(repeatable: repeatable, options: self.options) {
                snapshot, writes in
                try await call.run(on: snapshot) { inner in
                    try await inner.perform(steps)
                    for violates in [false, violates] {
                        let mark = inner.begin("add", rows: 1)
                        let sql = Schema.insert(run: self.run.id, mark: mark, rows: 1, violates: violates)
                        writes.add(DqliteQuery(unsafeSQL: sql))
                        inner.end(mark, as: .succeeded)
                    }
                }
            }
            call.succeed()
        } catch {
            call.fail(with: error)
            throw error
        }
    }
}
