import DqliteClient
import Logging
import NodeProcess
import Synchronization
import TestSupport
import TortureChecks

/// Runs generated SQL in rounds, and passes each round to ``SQLChecker``. Each round has its own database and its own
/// mix of clients, so the checker's memory does not grow with the length of a run.
struct SQLWorkload: Sendable {
    private static let roundLength = Duration.seconds(20)
    /// How long a round's database may be unreadable after the last fault.
    private static let patience = Duration.seconds(180)

    let run: RunState
    /// The configuration of a client for each encoding. Its database does not matter.
    let configuration: @Sendable (DqliteConnectionConfiguration.Encoding) -> DqliteClientConfiguration
    /// Whether the nodes have `--early-responses`.
    let hasEarlyResponses: Bool
    /// The factor by which the lag of a read may exceed its bound, because the clock that measures it is slow.
    var clockError = 1.0
    let logger: Logger

    /// Returns when the run is over and all rounds are checked.
    func perform(seed: UInt64) async {
        // Two clients with the protobuf encoding exchange tokens.
        let clients = [.protobuf, .protobuf, .dqlite].map {
            DqliteClient(configuration: self.configuration($0), logger: self.logger)
        }
        await withTaskGroup(of: Void.self) { group in
            defer { group.cancelAll() }
            for client in clients { group.addTask { await client.run() } }
            await withDiscardingTaskGroup { checks in
                var random = SeededRandom(seed: seed)
                for number in 1... {
                    if self.run.isOver || Task.isCancelled { break }
                    guard let round = await self.persist({ try await self.makeRound("sql-\(number).db", clients) })
                    else { break }
                    // The next round need not wait for slow calls.
                    let (end, seed) = (self.run.clock.now + Self.roundLength, random.next())
                    checks.addTask {
                        await round.withLiveQueries(seed: ~seed) { await round.perform(seed: seed, until: end) }
                        await self.check(round)
                    }
                    try? await self.run.rest(Self.roundLength)
                }
            }
        }
    }

    private func makeRound(_ name: String, _ clients: [DqliteClient]) async throws -> SQLRound {
        var databases: [DqliteClient] = []
        for client in clients { databases.append(try await client.database(named: name)) }
        try await databases[0].transact([SQLGenerator.schema])
        return SQLRound(self, database: name, clients: databases)
    }

    private func check(_ round: SQLRound) async {
        let client = round.clients[0]
        let journal = await self.persist {
            let sender = SQLSender(round: round, source: client, encoding: .protobuf, client: 0)
            for unit in await sender.send(SQLGenerator.dump, .calm) {
                if case .refusal(let text, _) = unit.calls.last?.response {
                    throw HarnessFailure(text)
                }
            }
            return try await client.values(DqliteQuery(unsafeSQL: SQLGenerator.journal), as: Int.self).collect()
        }
        guard let journal else { return }
        let units = round.units
        let (violations, responses) = await onOwnThread {
            let checker = SQLChecker(schema: SQLGenerator.schema, units: units, journal: journal)
            return (checker.violations, checker.responses)
        }
        self.run.countResponses(responses)
        for violation in violations {
            self.run.report(Violation(violation.kind, "in \(round.database), \(violation.message)"))
        }
        try? await client.deleteDatabase(named: round.database)
    }

    /// Repeats a closure until it succeeds. Reports a violation if it still fails long after the last fault.
    @discardableResult
    func persist<Value>(_ body: () async throws -> Value) async -> Value? {
        var end = self.run.clock.now + Self.patience
        while !Task.isCancelled {
            do {
                return try await body()
            } catch {
                if !self.run.isOver { end = self.run.clock.now + Self.patience }
                if self.run.clock.now > end {
                    self.run.report(
                        Violation(.node, "a database for generated SQL fails: \(String(reflecting: error))"))
                    break
                }
                await pause(.milliseconds(300))
            }
        }
        return nil
    }
}

/// The clients of one database, and their history.
final class SQLRound: Sendable {
    /// The clients stop after so many units, which limits the memory of the checker.
    private static let maximumUnits = 20_000

    let workload: SQLWorkload
    let database: String
    /// The last one uses the dqlite encoding.
    let clients: [DqliteClient]
    private let history = Mutex<[SQLUnit]>([])
    private let version = Atomic(0)

    init(_ workload: SQLWorkload, database: String, clients: [DqliteClient]) {
        (self.workload, self.database, self.clients) = (workload, database, clients)
    }

    var run: RunState { self.workload.run }
    var units: [SQLUnit] { self.history.withLock { $0 } }
    var isFull: Bool { self.history.withLock { $0.count >= Self.maximumUnits } }

    /// The newest result of a poll.
    var knownVersion: Int { self.version.load(ordering: .relaxed) }

    func record(_ unit: SQLUnit) {
        self.history.withLock { $0.append(unit) }
        guard [unit.calls[0].request] == SQLGenerator.poll.requests,
            case .results(let results) = unit.calls[0].response,
            case .integer(let version) = results.first?.rows.first?.first
        else { return }
        self.version.max(version, ordering: .relaxed)
    }

    func perform(seed: UInt64, until end: Duration) async {
        var random = SeededRandom(seed: seed)
        // A newer write holds back a response, so many writers would hide most faults.
        let roles: [SQLClient.Role] =
            Array(repeating: .writer, count: random.pick([1, 1, 1, 2, 4])) + [.poller]
            + Array(repeating: .reader, count: 3) + Array(repeating: .sleeper, count: 6)
        await withDiscardingTaskGroup { group in
            for role in roles {
                group.addTask { [seed = random.next()] in
                    var client = SQLClient(role: role, round: self, end: end, random: SeededRandom(seed: seed))
                    await client.run()
                }
            }
        }
    }
}
