import Dqlite
import DqliteTesting
import TestTraits
import Testing

/// All kinds of closure follow the same rules, wherever they run.
@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct ClosureKindTests {
    enum Kind: CaseIterable {
        case write, read, repeatableRead, transaction, nested, optimistic

        func run(
            on client: DqliteClient, timeout: Duration, _ body: (any DqliteQueryable) async throws -> Int
        ) async throws -> Int {
            let options = DqliteCallOptions(timeout: timeout)
            switch self {
            case .write: return try await client.write(timeout: timeout, body)
            case .read: return try await client.read(timeout: timeout, body)
            case .transaction: return try await client.withTransaction(options: options) { try await body($0) }
            case .repeatableRead: return try await client.read(repeatable: true, timeout: timeout, body)
            case .nested: return try await client.write { try await $0.write(timeout: timeout, body) }
            case .optimistic:
                return try await client.withOptimisticTransaction(repeatable: true, options: options) { reads, _ in
                    try await body(reads)
                }
                .value
            }
        }
    }

    @Test(arguments: Route.allCases) func timeoutOfACallOnlyLengthensThatOfItsStatements(route: Route) async throws {
        try await route.with(callTimeout: .seconds(1)) { client, _ async throws in
            for kind in Kind.allCases {
                let long = try? await kind.run(on: client, timeout: .seconds(30)) {
                    try await $0.value("SELECT count(pause(5)) FROM wide")
                }
                #expect(long == 300, "\(kind)")
                // The timeout of an optimistic transaction is that of each query.
                guard kind != .optimistic else { continue }
                let short = try? await kind.run(on: client, timeout: .milliseconds(250)) {
                    try await $0.value("SELECT count(pause(1)) FROM wide")
                }
                #expect(short == 300, "\(kind)")
            }
        }
    }

    @Test(arguments: Route.allCases) func everyTransactionCanPrepare(route: Route) async throws {
        try await route.with { client, _ async throws in
            for kind in Kind.allCases where kind != .optimistic {
                var runs = 0
                let count = try await kind.run(on: client, timeout: .seconds(30)) { queryable in
                    runs += 1
                    let transaction = try #require(queryable as? DqliteTransaction)
                    return try await transaction.withPreparedStatement("SELECT n FROM wide WHERE n <= ?") {
                        try await $0.query(7).collect().count
                    }
                }
                #expect(count == 7 && runs == 1, "\(kind)")
            }
        }
    }

    @Test(arguments: Route.allCases) func readAllowsTheSameEverywhere(route: Route) async throws {
        try await route.with { client, _ async throws in
            let error = await #expect(throws: DqliteError.self) { try await client.read { try await $0.add(1) } }
            try #require(error?.server?.resultCodeName == "SQLITE_READONLY")
            let endless: DqliteQuery =
                "WITH s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s) SELECT n, zeroblob(999) FROM s"
            let uses: [(DqliteTransaction) async throws -> Int?] = [
                { try await $0.values(endless, as: Int.self).first { _ in true } },
                { try await $0.write { try await $0.value("SELECT 1", as: Int.self) } },
                { try await $0.connection.value("SELECT 1", as: Int.self) },
                { try await $0.value("SELECT 1 + 0 * changes()", as: Int.self) },
                { try await 1 + Int($0.execute("SELECT 1").changes) },
            ]
            for (index, use) in uses.enumerated() {
                #expect(try await client.read(repeatable: true, use) == 1, "\(index)")
            }
            // Only a repeatable local read can have the session that changes() needs.
            for (index, use) in uses.enumerated() where index != 3 || route != .localReads {
                #expect(try await client.read(use) == 1, "\(index)")
            }
            let rows = try await client.read { try await $0.query("SELECT * FROM wide") }
            #expect(try await rows.collect().count == 300)
        }
    }

    @Test func readSurvivesATransferIfItPreparesOrWrapsErrors() async throws {
        try await DqliteTestCluster.with(migrations: Copies.migrations) { _, client in
            for prepares in [false, true] {
                var runs = 0
                let count = try? await client.read(repeatable: true) { transaction in
                    runs += 1
                    if runs == 1 { _ = try await client.cluster.transferLeadership() }
                    if prepares { try await transaction.withPreparedStatement("SELECT 1") { _ in } }
                    do { return try await transaction.eventCount() } catch { throw ProgramError() }
                }
                #expect(count == 0 && runs == 1)
            }
        }
    }
}
