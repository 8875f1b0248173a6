import Dqlite
import DqliteTesting
import NIOCore
import TestTraits
import Testing

/// Counts the round trips of reads, with the same delay on all links (rule 28). In real time, a busy machine adds to
/// each count, so only the results and the lower bounds are checked.
@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct RoundTripTests {
    private static let roundTrip = Duration.milliseconds(isTimeSimulated ? 80 : 2)
    /// Each row names the next one.
    private static let schema = """
        CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER);
        WITH s (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM s LIMIT 20) INSERT INTO t SELECT id, id + 1 FROM s
        """

    private static func with(_ body: (TurnCluster) async throws -> Void) async throws {
        try await TurnCluster.with(Self.schema, roundTrip: TimeAmount(Self.roundTrip), body)
    }

    /// Runs dependent selects.
    private static func select(_ count: Int, in database: some DqliteQueryable) async throws {
        var id = 1
        for _ in 0..<count { id = try await database.value("SELECT n FROM t WHERE id = \(id)") }
        #expect(id == count + 1)
    }

    /// Expects a number of round trips in the best of four runs. The first ones open connections, and let the nodes
    /// adapt their leases and their patience to the delay.
    private func expect(
        _ expected: Int, sourceLocation: SourceLocation = #_sourceLocation, _ body: () async throws -> Void
    ) async throws {
        var count = Double.infinity
        for _ in 0..<4 { count = min(count, try await ContinuousClock().measure(body) / Self.roundTrip) }
        #expect(count >= Double(expected), sourceLocation: sourceLocation)
        if isTimeSimulated { #expect(count < Double(expected) + 0.75, sourceLocation: sourceLocation) }
    }

    @Test func instancesPayOneRoundTrip() async throws {
        try await Self.with { turns in
            for database in [turns.leader, turns.follower] {
                try await self.expect(1) { try await Self.select(1, in: database) }
                try await self.expect(1) { try await database.read { try await Self.select(10, in: $0) } }
                try await self.expect(1) {
                    try await database.read(repeatable: true) { try await Self.select(10, in: $0) }
                }
                try await self.expect(1) {
                    try await database.reading(.local(maximumLag: .zero)).read { try await Self.select(10, in: $0) }
                }
                try await self.expect(1) {
                    for try await _ in database.observe({ try await Self.select(2, in: $0) }) { break }
                }
            }
        }
    }

    /// With one round in flight, a read that arrives just after its start would wait for two.
    @Test func readsThatArriveDuringARoundBeginTheirOwn() async throws {
        try await Self.with { turns in
            for database in [turns.leader, turns.follower] {
                try await inTasks(4) { number in
                    try await Task.sleep(for: Self.roundTrip / 5 * number)
                    try await self.expect(1) { try await Self.select(1, in: database) }
                }
            }
        }
    }

    /// A client has 64 permits for reads. Some reads of a burst arrive after four rounds have begun.
    @Test func burstHoldsNoPermitsWhileItWaits() async throws {
        try await Self.with { turns in
            for database in [turns.leader, turns.follower] {
                for _ in 0..<3 { try await Self.select(1, in: database) }
                let time = try await ContinuousClock().measure {
                    try await inTasks(sized(300, full: 3000)) { _ in try await Self.select(1, in: database) }
                }
                if isTimeSimulated { #expect(time / Self.roundTrip < 3) }
            }
        }
    }

    @Test func optimisticTransactionsPayOnlyForTheirCommit() async throws {
        try await Self.with { turns in
            func order(in database: some DqliteQueryable) async throws {
                _ = try await database.withOptimisticTransaction(repeatable: true) { snapshot, writes in
                    try await Self.select(2, in: snapshot)
                    writes.add("INSERT INTO t (n) VALUES (0)")
                }
            }
            try await self.expect(1) { try await order(in: turns.leader) }
            try await self.expect(2) { try await order(in: turns.follower) }
        }
    }

    @Test func remoteClientPaysOneMoreThanItsRequests() async throws {
        try await Self.with { turns in
            for reader in [nil, turns.follower] {
                try await turns.withClient(reader: reader) { client in
                    try await self.expect(2) { try await Self.select(1, in: client) }
                    try await self.expect(12) { try await client.read { try await Self.select(10, in: $0) } }
                    try await self.expect(11) {
                        try await client.read(repeatable: true) { try await Self.select(10, in: $0) }
                    }
                }
            }
        }
    }

    /// The dqlite encoding stands for go-dqlite, and the protobuf encoding for C and Python.
    @Test(arguments: [DqliteConnectionConfiguration.Encoding.dqlite, .protobuf])
    func transactionOfASessionPaysOnlyForItsRequests(encoding: DqliteConnectionConfiguration.Encoding) async throws {
        try await Self.with { turns in
            try await turns.withClient(encoding: encoding) { client in
                try await client.withConnection { connection in
                    try await self.expect(2) { try await Self.select(1, in: connection) }
                    try await self.expect(1) { _ = try await connection.prepare("SELECT n FROM t") }
                    for end: DqliteQuery in ["COMMIT", "ROLLBACK"] {
                        try await self.expect(12) {
                            try await connection.execute("BEGIN")
                            try await Self.select(10, in: connection)
                            try await connection.execute(end)
                        }
                    }
                    try await self.expect(6) {
                        try await connection.withTransaction(.deferred) { transaction in
                            try await Self.select(2, in: transaction)
                            try await transaction.execute("INSERT INTO t (n) VALUES (0)")
                        }
                    }
                }
            }
        }
    }
}
