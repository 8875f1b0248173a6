import Dqlite

/// Statements and their rows.
extension Context {
    func insert(_ insertion: Step.Insertion, rows: Int, violates: Bool, mark: Int? = nil) async throws {
        let name = "insert(\("\(insertion)".prefix { $0 != "(" }))"
        let mark = mark ?? self.begin(name, rows: rows)
        var writer = self
        (writer.scope, writer.mayWrite) = (mark, true)
        if violates { writer.causes.insert(.violatedConstraint) }
        if self.isReadOnly { writer.causes.insert(.writeInRead) }
        if case .scriptWithBegin = insertion { writer.causes.insert(.missingSession) }
        self.transaction?.update { $0.needsSession = true }
        let result: DqliteRowSequence?
        do {
            result = try await writer.call(name) { try await writer.send(insertion, mark, rows, violates: violates) }
        } catch {
            self.end(mark, as: Ledger.Outcome(error))
            self.checkOutcome(of: error, after: insertion)
            throw error
        }
        self.end(mark, as: .succeeded)
        if violates || self.isReadOnly { self.run.report("\(name) succeeds, although it must fail") }
        guard let result, case .returning(let use) = insertion else { return }
        try await self.use(result, of: rows, use) { error in
            writer.judge(error, of: "a loop over \(name)")
            self.end(mark, as: Ledger.Outcome(error))
        }
    }

    /// An unknown outcome needs a cause too. A violated constraint is one only after another statement.
    private func checkOutcome(of error: any Error, after insertion: Step.Insertion) {
        guard let error = error as? DqliteError, error.isCheckViolation, error.outcome != .notCommitted else { return }
        switch insertion {
        case .script, .scriptWithBegin: break
        default: self.require(Cause.ofLoss.union([.interruption]), for: "a rejected write may be committed: \(error)")
        }
    }

    private func send(
        _ insertion: Step.Insertion, _ mark: Int, _ rows: Int, violates: Bool
    ) async throws -> DqliteRowSequence? {
        func sql(_ mark: Int, violates: Bool) -> String {
            Schema.insert(run: self.run.id, mark: mark, rows: rows, violates: violates)
        }
        func execute(_ statements: [String]) async throws {
            let query = DqliteQuery(unsafeSQL: statements.joined(separator: "; "))
            try await self.source.execute(query, options: self.options)
        }
        /// Unless the statements are atomic, a failed call can leave only the first one.
        func sendTwo(areAtomic: Bool, _ send: ([String]) async throws -> Void) async throws {
            let second = self.begin("the second statement", rows: rows)
            if areAtomic { self.end(second, as: .succeeded) }
            try await send([sql(mark, violates: false), sql(second, violates: violates)])
            self.end(second, as: .succeeded)
        }
        let single = sql(mark, violates: violates)
        switch insertion {
        case .statement: try await execute([single])
        case .slowStatement: try await execute(["\(single) AND \(Schema.slowCondition)"])
        case .returning:
            let query = DqliteQuery(unsafeSQL: "\(single) RETURNING \(Schema.wideRow)")
            return try await self.source.query(query, options: self.options)
        case .script: try await sendTwo(areAtomic: false, execute)
        case .scriptWithBegin(let commits):
            try await sendTwo(areAtomic: true) { try await execute(["BEGIN"] + $0 + (commits ? ["COMMIT"] : [])) }
        case .batch:
            try await sendTwo(areAtomic: true) { statements in
                var batch = DqliteBatch()
                for sql in statements { batch.add(DqliteQuery(unsafeSQL: sql), requiringChanges: rows) }
                try await self.source.execute(batch, options: self.options)
            }
        case .list:
            let list = (0..<rows).map { (self.run.id, mark, violates && $0 == rows * 9 / 10 ? 0 : 1) }
            try await self.handle.insert(
                into: "mark", columns: ["run", "mark", "n"], rows: list, options: self.options)
        case .prepared:
            try await self.handle.withPreparedStatement(single + " AND ?", options: self.options) {
                _ = try await $0.execute(true, options: self.options)
            }
        }
        return nil
    }

    func select(_ rows: Int, _ use: Step.RowUse, isPrepared: Bool) async throws {
        let sql = Schema.select(rows: rows)
        func read(_ query: () async throws -> DqliteRowSequence) async throws {
            try await self.use(self.call("select", query), of: rows, use) { self.judge($0, of: "a loop over select") }
        }
        guard isPrepared else {
            return try await read { try await self.source.query(DqliteQuery(unsafeSQL: sql), options: self.options) }
        }
        var errorOfBody: (any Error)?
        try await self.call("prepare") {
            try await self.handle.withPreparedStatement(sql, options: self.options) { statement in
                do { try await read { try await statement.query(options: self.options) } } catch { errorOfBody = error }
            }
        }
        if let errorOfBody { throw errorOfBody }
    }

    /// - Parameter failed: Receives an error of the result itself, but none of the steps in the loop.
    private func use(
        _ result: DqliteRowSequence, of count: Int, _ use: Step.RowUse, failed: (any Error) -> Void
    ) async throws {
        guard case .loop(let steps, let leaves) = use else { return }
        var (seen, isInBody) = ([Int](), false)
        do {
            for try await row in result {
                seen.append(try row[0].decode(Int.self))
                guard seen.count == 1 else { continue }
                isInBody = true
                try await self.perform(steps)
                isInBody = false
                if leaves { return }
            }
        } catch {
            if !isInBody { failed(error) }
            throw error
        }
        if seen != Array(1...count) { self.run.report("a loop over \(count) rows has ended after \(seen)") }
    }

    func checkSnapshot() async throws {
        let version = try await self.call("select") { try await self.source.value(Schema.version, as: Int.self) }
        guard let first = self.transaction?.update({ exchange(&$0.version, with: version) }) else { return }
        if first != version { self.run.report("a snapshot has changed from version \(first) to \(version)") }
    }

    func forbidWrites() async throws {
        try await self.with { $0.causes.insert(.missingSession) }.call("a PRAGMA") {
            try await self.source.execute("PRAGMA query_only = ON", options: self.options)
        }
    }
}
