import Dqlite
import DqliteTesting
import TestSupport
import TestTraits
import Testing

/// Tests `-- values: many` beyond the limit of parameters. The expected results come from one statement that has the
/// same rows as literals, to which no limit applies.
@Suite(.exclusive, .timeLimit(.minutes(5)))
struct ManyRowsTests {
    private typealias Row = (code: Int, name: String)

    /// Each row has eight parameters, so 4,095 fit into a statement.
    private static let rows: [Row] = (1...4096).map { ($0, "n\($0 % 7)") }
    /// The last part repeats codes of the first.
    private static let repeating: [Row] = rows + [(1, "a"), (2, "b")]

    private func with(_ body: @Sendable (DqliteDatabase) async throws -> Void) async throws {
        try await DqliteTestCluster.withDatabases(nodes: 1, migrations: Migrations.all) {
            try await body($0.database(1))
        }
    }

    private static func literal(_ rows: [Row], _ verb: String = "INSERT", _ tail: String = "") -> DqliteQuery {
        let values = rows.map { "(\($0), '\($1)', '\($1)\($1)\($0)\($1)\($1)\($1)')" }.joined(separator: ", ")
        return DqliteQuery(unsafeSQL: "\(verb) INTO part (code, name, note) VALUES \(values) \(tail)")
    }

    /// Returns the content of the tables, and empties them.
    private static func takeContent(_ database: some DqliteQueryable) async throws -> String {
        let content: String = try await database.value(
            """
            SELECT ifnull((SELECT group_concat(printf('%d %d %s %s', id, code, name, note)) FROM part), '')
                || ifnull((SELECT group_concat(part || ' ' || latest) FROM part_log), '')
                || ifnull((SELECT seq FROM sqlite_sequence WHERE name = 'part'), '')
            """)
        try await database.execute("DELETE FROM part; DELETE FROM part_log; DELETE FROM sqlite_sequence")
        return content
    }

    @Test func everyReceiverStoresWhatOneStatementStores() async throws {
        try await self.with { database in
            let rows = Self.rows
            try await database.execute(Self.literal(rows))
            let expected = try await Self.takeContent(database)
            let calls: [() async throws -> Int] = [
                { try await database.addParts(rows) },
                { try await database.client.addPartsForLastID(rows) },
                { try await database.client.withConnection { try await $0.addParts(rows) } },
                { try await database.write { try await $0.addParts(rows) } },
                {
                    var batch = DqliteBatch()
                    let count = batch.addParts(rows, requiringChanges: rows.count)
                    return try await database.execute(batch)[count]
                },
                {
                    let (id, results) = try await database.withOptimisticTransaction(repeatable: true) {
                        $1.addPartsForLastID(rows)
                    }
                    return try results[id]
                },
            ]
            for (index, call) in calls.enumerated() {
                #expect(try await call() == 4096, "call \(index)")
                let isEqual = try await Self.takeContent(database) == expected
                #expect(isEqual, "call \(index)")
            }
        }
    }

    @Test func conflictsAcrossPartsEqualThoseOfOneStatement() async throws {
        try await self.with { database in
            let ignored = try await database.execute(Self.literal(Self.repeating, "INSERT OR IGNORE"))
            var expected = try await Self.takeContent(database)
            #expect(try await database.addNewParts(Self.repeating) == ignored)
            var isEqual = try await Self.takeContent(database) == expected
            #expect(isEqual)

            let tail = "ON CONFLICT (code) DO UPDATE SET note = note || '!!' WHERE code NOT IN (2, 9) RETURNING id"
            let ids = try await database.values(Self.literal(Self.repeating, "INSERT", tail), as: Int.self).collect()
            expected = try await Self.takeContent(database)
            isEqual = try await database.mergeParts(Self.repeating, suffix: "!", kept: [2, 9]).collect() == ids
            #expect(isEqual && ids.count == 4097)
            isEqual = try await Self.takeContent(database) == expected
            #expect(isEqual)
        }
    }

    @Test func failureInTheLastPartStoresNothing() async throws {
        try await self.with { database in
            var error = await #expect(throws: DqliteError.self) { try await database.addParts(Self.repeating) }
            #expect(error?.violatedConstraint == "part.code" && error?.outcome == .notCommitted)
            // The parts behind the conflict are already on their way.
            error = await #expect(throws: DqliteError.self) {
                try await database.addPartsOrRollBack([(1, "a")] + Self.rows)
            }
            #expect(error?.violatedConstraint == "part.code" && error?.outcome == .notCommitted)
            var batch = DqliteBatch()
            batch.addParts([(0, "a")])
            batch.addParts(Self.rows, requiringChanges: 96)
            error = await #expect(throws: DqliteError.self) { _ = try await database.execute(batch) }
            #expect(error?.code == .unexpectedChanges && error?.failedStatement == 1)
            try await database.write { transaction in
                try await transaction.addParts([(-1, "a")])
                let error = await #expect(throws: DqliteError.self) { try await transaction.addParts(Self.repeating) }
                #expect(error?.violatedConstraint == "part.code" && error?.outcome == .notCommitted)
            }
            #expect(try await database.values("SELECT code FROM part", as: Int.self).collect() == [-1])
        }
    }

    @Test func rowsStayIfTheCallerDoesNotReadThem() async throws {
        try await self.with { database in
            let error = await #expect(throws: DqliteError.self) { try await database.addOnePart(Self.rows) }
            #expect(error?.code == .severalRows && error?.outcome == .committed)
            try await database.write { _ = try await $0.mergeParts(Self.rows, suffix: "!", kept: []) }
            #expect(try await database.value("SELECT count(*) FROM part WHERE note LIKE '%!!'", as: Int.self) == 4096)
        }
    }

    @Test func rowWithTheCurrentTimeCanReferToALaterPart() async throws {
        try await self.with { database in
            let count = try await database.addChain((1...16_384).map { ($0, 16_384) })
            #expect(count == 16_384)
        }
    }

    @Test func refusalNamesItsReasonOnlyBeyondTheLimit() async throws {
        try await self.with { database in
            var error = await #expect(throws: DqliteError.self) { try await database.addPartsOrFail(Self.rows) }
            #expect(error?.code == .invalidQuery && error?.description.contains("FAIL keeps the rows") == true)
            try await database.client.withConnection { connection in
                try await connection.execute("BEGIN")
                error = await #expect(throws: DqliteError.self) { try await connection.addParts(Self.rows) }
                try await connection.execute("COMMIT")
            }
            #expect(error?.code == .transactionInProgress)
            try await database.addPartsOrFail(Self.rows.map { (-$0, $1) }.dropLast())
            #expect(try await database.value("SELECT count(*) FROM part WHERE code < 0", as: Int.self) == 4095)
        }
    }

    @Test func importThatBeginsAtAFailoverRunsOnce() async throws {
        try await DqliteTestCluster.with(migrations: Migrations.all) { cluster, database in
            let leader = try await cluster.leader()
            async let count = database.addParts(Self.rows, options: DqliteCallOptions(timeout: .seconds(60)))
            cluster.kill(leader)
            let stored = try await count
            #expect(try await database.value("SELECT count(*) FROM part", as: Int.self) == 4096 && stored == 4096)
        }
    }
}
