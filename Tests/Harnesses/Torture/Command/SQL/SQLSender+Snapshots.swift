import DqliteClient
import NodeProcess
import Synchronization
import TestSupport
import TortureChecks

/// Optimistic transactions and live queries.
extension SQLSender {
    /// Returns the last run of the closure. If an earlier one is committed, the journal has a unit that nobody knows.
    func runOptimistically(_ requests: [SQLRequest], commits: Bool, timeout: Duration) async -> [SQLUnit] {
        let (began, options) = (self.now, DqliteCallOptions(timeout: timeout))
        let statements: [SQLStatement] = requests.flatMap { (request: SQLRequest) -> [SQLStatement] in
            if case .batch(let statements) = request { statements } else { [] }
        }
        var (last, sent, response) = (SQLUnit?.none, began, SQLResponse.confirmation)
        do {
            let results = try await self.source.withOptimisticTransaction(repeatable: true, options: options) {
                snapshot, writes in
                var unit = await self.read(requests.filter { $0.kind == .read }, from: snapshot, options)
                if last == nil, unit.number % 2 == 0 { await self.provokeConflict() }
                unit.acceptsEarlyResponses = true
                (last, sent) = (unit, self.now)
                for statement in statements {
                    writes.add(Self.query(statement, unit: unit.number), requiringChanges: statement.requiredChanges)
                }
                if !commits { throw Rollback() }
            }.results
            if !statements.isEmpty { response = .results(try Self.results(of: results)) }
        } catch is Rollback {
        } catch {
            response = self.response(for: error, timeout: timeout)
        }
        guard var unit = last else { return [] }
        // A batch says that it has ended the transaction only in a run with the write lock.
        if case .error(let code, let message, let statement, let outcome) = response {
            let message = message.replacing("; the transaction was rolled back", with: "")
            response = .error(code: code, message: message, statement: statement, outcome)
        }
        let writes = commits && !statements.isEmpty
        unit.calls.append(SQLCall(writes ? .batch(statements) : .rollback, response, from: sent, to: self.now))
        if writes, case .error = response {
            unit.calls.append(SQLCall(.rollback, .confirmation, from: sent, to: self.now))
        }
        unit.calls[0].began = began
        return [unit]
    }

    /// Commits a change through another client.
    private func provokeConflict() async {
        let client = self.round.clients.count - 1
        let other = SQLSender(round: self.round, source: self.round.clients[client], encoding: .dqlite, client: client)
        _ = await other.send(SQLGenerator.tick, Manner(timeout: .milliseconds(300)))
    }

    /// Records each result of a live query until the task is canceled, and passes its responses to `receive`.
    func observe(_ requests: [SQLRequest], receive: ([SQLResponse]) -> Void) async {
        guard let client = self.source as? DqliteClient else { preconditionFailure("only clients observe") }
        let units = client.observe { snapshot in
            let unit = await self.read(requests, from: snapshot, .defaults)
            guard unit.calls.allSatisfy(\.response.isAnswer) else { throw Rollback() }
            return unit
        }
        while !Task.isCancelled {
            do {
                for try await var unit in units {
                    (unit.client, unit.route, unit.beginsImplicitly) = (nil, "of a live query", true)
                    unit.staleness = SQLUnit.Staleness(maximumLag: .seconds(1) * self.round.workload.clockError)
                    self.round.record(unit)
                    receive(unit.calls.map(\.response))
                }
            } catch {
                await pause(.milliseconds(200))
            }
        }
    }

    private func read(_ requests: [SQLRequest], from snapshot: DqliteSnapshot, _ options: DqliteCallOptions) async
        -> SQLUnit
    {
        var (unit, calm) = (self.makeUnit(), SeededRandom?.none)
        for request in requests {
            unit.calls.append(await self.call(request, of: unit.number, on: snapshot, options, &calm))
        }
        return unit
    }
}

extension SQLRound {
    /// Runs live queries beside `body`. Afterwards, each must arrive at the result that the database has then.
    func withLiveQueries(seed: UInt64, _ body: () async -> Void) async {
        var generator = SQLGenerator(seed: seed, changes: 0, hasSession: false, hasBatches: true)
        let queries = (0..<3).map { _ in generator.observed() }
        let latest = LatestResponses()
        await withDiscardingTaskGroup { group in
            defer { group.cancelAll() }
            for (index, requests) in queries.enumerated() {
                let sender = SQLSender(
                    round: self, source: self.clients[index % 2], encoding: .protobuf, client: index % 2)
                group.addTask { await sender.observe(requests) { new in latest.all.withLock { $0[index] = new } } }
            }
            await body()
            let sender = SQLSender(round: self, source: self.clients[0], encoding: .protobuf, client: 0)
            for (index, requests) in queries.enumerated() {
                await self.workload.persist {
                    let plan = SQLPlan(.closure(isDeferred: true, commits: true), requests)
                    let calls = await sender.send(plan, .calm).last?.calls ?? []
                    let current = calls.filter { $0.request.kind == .read }.map(\.response)
                    let seen = latest.all.withLock { $0[index] }
                    guard seen != current else { return }
                    throw HarnessFailure("the live query \(requests) has \(seen ?? []) instead of \(current)")
                }
            }
        }
    }
}

private final class LatestResponses: Sendable {
    let all = Mutex<[Int: [SQLResponse]]>([:])
}
