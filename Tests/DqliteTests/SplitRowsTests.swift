import CDqliteSQLite
import Dqlite
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteClient

/// Tests the parts of an INSERT with small limits. The expected results are those of one statement with the same rows.
@Suite(.exclusive, .timeLimit(.minutes(2))) struct SplitRowsTests {
    private typealias Row = (id: Int, parent: Int?, owner: Int?)

    private static let schema: DqliteQuery = """
        CREATE TABLE owner (id INTEGER PRIMARY KEY); INSERT INTO owner VALUES (1), (2);
        CREATE TABLE pet (owner REFERENCES owner ON DELETE RESTRICT); INSERT INTO pet VALUES (2);
        CREATE TABLE node (
            id INTEGER PRIMARY KEY, parent REFERENCES node, owner REFERENCES owner DEFERRABLE INITIALLY DEFERRED);
        """
    /// The first row refers to the last part.
    private static let forward: [Row] = [(1, 5, 1), (2, 1, 1), (3, nil, 1), (4, 3, nil), (5, 4, 1)]
    private static let small = RowParts.Limits(values: 6, partValues: 6)

    private static func insert(_ rows: [Row], _ limits: RowParts.Limits = small, tail: String = "") -> DqliteQuery {
        var query = DqliteQuery(unsafeSQL: "INSERT INTO node ", isReadOnly: false)
        query.append(manyRows: rows, "(?, ?, ?)", ifEmpty: "") { bindings, row in
            for value in [row.id, row.parent, row.owner] { bindings.append(value) }
        }
        query.sql += tail
        query.finishRows(deferringKeys: true, limits: limits)
        return query
    }

    private static func texts(_ sizes: [Int], _ limits: RowParts.Limits) -> DqliteQuery {
        var query = DqliteQuery(unsafeSQL: "INSERT INTO t ", isReadOnly: false)
        query.append(manyRows: sizes, "(?)", ifEmpty: "") { $0.append(String(repeating: "x", count: $1)) }
        query.finishRows(deferringKeys: false, limits: limits)
        return query
    }

    /// Returns the result or the error of a call with the rows that it has stored, and deletes them.
    private static func outcome(on client: DqliteClient, _ call: () async throws -> String) async throws -> String {
        var text: String
        do { text = try await call() } catch let error as DqliteError {
            text = "\(error.server?.extendedResultCode ?? 0) \(error.outcome)"
        }
        text +=
            try await client.value("SELECT ' ' || json_group_array(json_array(id, parent, owner)) FROM node") as String
        try await client.execute("DELETE FROM node")
        return text
    }

    @Test(arguments: [Route.ownNode, .dqliteEncoding])
    func partsHaveTheResultOfOneStatement(route: Route) async throws {
        try await route.with { client, _ in
            try await client.execute(Self.schema)
            let calls: [(DqliteQuery) async throws -> String] = [
                { "\(try await client.execute($0))" },
                { query in try await client.withConnection { "\(try await $0.values(query, as: Int.self).collect())" }
                },
                { query in try await client.write { "\((try? await $0.execute(query))?.changes ?? -1)" } },
                { query in
                    var batch = DqliteBatch()
                    let statement = batch.add(query)
                    return "\(try await client.execute(batch)[statement].result.changes)"
                },
            ]
            // A missing parent, a missing owner, and a conflict after a missing parent.
            let extras: [[Row]] = [[], [(6, 9, 1)], [(6, 1, 9)], [(6, 9, 1), (7, 1, 1), (1, 1, 1)]]
            for (index, call) in calls.enumerated() {
                // In a transaction, the parts report the deferred key at once, and one statement only at COMMIT.
                for rows in extras.map({ Self.forward + $0 }) where index != 2 || rows.last?.owner != 9 {
                    let tail: String = index == 1 ? " RETURNING id" : ""
                    let whole: DqliteQuery = Self.insert(rows, RowParts.Limits(), tail: tail)
                    let expected: String = try await Self.outcome(on: client) { try await call(whole) }
                    let actual = try await Self.outcome(on: client) { try await call(Self.insert(rows, tail: tail)) }
                    #expect(actual == expected, "call \(index) with \(rows)")
                }
            }
        }
    }

    @Test(arguments: [Route.ownNode, .dqliteEncoding]) func failKeepsNoRowOfASmallCall(route: Route) async throws {
        try await route.with { client, _ in
            try await client.execute(
                "CREATE TRIGGER g BEFORE INSERT ON t WHEN new.n < 0 BEGIN SELECT RAISE(FAIL, 'negative'); END")
            func insert(_ numbers: [Int], _ tail: DqliteQuery = "") -> DqliteQuery {
                var query: DqliteQuery = "INSERT INTO t \(rows: numbers) \(tail)"
                query.undoesRowsOnFailure = true
                return query
            }
            var batch = DqliteBatch()
            batch.add(insert([1, -1]))
            let calls: [() async throws -> Void] = [
                { try await client.execute(insert([1, -1])) }, { try await client.execute(batch) },
                { _ = try await client.query(insert([1, -1], "RETURNING n")).collect() },
                { _ = try await client.withConnection { try await $0.execute(insert([1, -1])) } },
            ]
            for call in calls {
                let error = await #expect(throws: DqliteError.self) { try await call() }
                #expect(error?.isConstraintViolation == true && error?.outcome == .notCommitted)
            }
            try await client.write { transaction in
                try await transaction.add(2)
                let error = await #expect(throws: DqliteError.self) { try await transaction.execute(insert([1, -1])) }
                #expect(error?.isConstraintViolation == true)
            }
            #expect(try await client.execute(insert([3, 4])).changes == 2)
            #expect(try await client.values(insert([5], "RETURNING n"), as: Int.self).collect() == [5])
            #expect(try await client.numbers() == [2, 3, 4, 5])
            // SQLite alone keeps the first row.
            await #expect(throws: DqliteError.self) { try await client.execute("\(insert([1, -1]))") }
            #expect(try await client.numbers() == [1, 2, 3, 4, 5])
        }
    }

    @Test func keysOfTheCallerStayAsTheyWere() async throws {
        try await Route.ownNode.with { client, _ in
            try await client.execute(Self.schema)
            for succeeds in [false, true] {
                try await client.write { transaction in
                    let result = try? await transaction.execute(
                        Self.insert(Self.forward + (succeeds ? [] : [(6, 9, 1)])))
                    #expect((result != nil) == succeeds)
                    for query: DqliteQuery in ["DELETE FROM owner WHERE id = 2", "INSERT INTO node VALUES (7, 9, 1)"] {
                        await #expect(throws: DqliteError.self) { try await transaction.execute(query) }
                    }
                }
                #expect(try await client.value("SELECT count(*) FROM node", as: Int.self) == (succeeds ? 5 : 0))
            }

            // The end of the deferral must not make SQLite forget a violation.
            let error = await #expect(throws: DqliteError.self) {
                try await client.write { transaction in
                    try await transaction.execute("DELETE FROM node; INSERT INTO node VALUES (8, NULL, 9)")
                    _ = try? await transaction.execute(Self.insert(Self.forward))
                }
            }
            #expect(error?.isForeignKeyViolation == true && error?.sql == "COMMIT")
            _ = try await client.write { try? await $0.execute(Self.insert([(11, 13, 9), (12, 11, 1), (13, 11, 1)])) }
            #expect(try await client.query("PRAGMA foreign_key_check").collect().isEmpty)
        }
    }

    @Test(arguments: [Route.ownNode, .dqliteEncoding]) func failedCallUndoesNoWriteOfAnotherTask(route: Route)
        async throws
    {
        try await route.with { client, database in
            try await client.execute(Self.schema)
            var batch = DqliteBatch()
            for id in [1, 2, 1] { batch.add("INSERT INTO node (id) VALUES (\(id))") }
            try await client.withConnection { [batch] connection in
                try await inTasks(3) { task in
                    for number in 0..<(task == 0 ? 40 : 5) {
                        guard task > 0 else {
                            try await connection.add(number)
                            continue
                        }
                        let error = await #expect(throws: DqliteError.self) {
                            if task == 1 { try await connection.execute(batch) }
                            try await connection.execute(Self.insert([(1, nil, 1), (2, 1, 1), (1, 1, 1)]))
                        }
                        #expect(error?.isUniqueViolation == true)
                    }
                }
            }
            #expect(try await database.numbers() == Array(0..<40))
        }
    }

    @Test func rowsAreBoundWhenTheirPartIsBuilt() throws {
        let bound = Mutex(0)
        var query = DqliteQuery(unsafeSQL: "INSERT INTO t ")
        query.append(manyRows: Array(0..<4000), "(?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", ifEmpty: "") { bindings, row in
            bound.withLock { $0 += 1 }
            for _ in 0..<10 { bindings.append(row) }
        }
        query.sql += " ON CONFLICT DO UPDATE SET n = :n"
        query.bindings.append(-1)
        query.finishRows()
        #expect(bound.withLock { $0 } == 0)
        // A wrapper can change the SQL.
        query.sql = "/* é */ " + query.sql
        let part = try #require(RowParts(query)?.statements(maximumParameters: 32_766).first { _ in true })
        #expect(
            bound.withLock { $0 } == 400 && part.bindings.count == 4001 && part.bindings.values.last == .integer(-1))
        #expect(
            part.sql.hasPrefix("/* é */ INSERT INTO t VALUES (?,")
                && part.sql.hasSuffix("?) ON CONFLICT DO UPDATE SET n = :n"))
        #expect(throws: DqliteError.self) {
            try DqliteQuery(unsafeSQL: query.sql, bindings: query.bindings).checkValueCount()
        }
    }

    @Test func partsEndAtTheirSize() throws {
        let parts = try #require(RowParts(Self.texts([4, 4, 4, 4, 30, 1], RowParts.Limits(partSize: 10))))
        #expect(parts.statements(maximumParameters: 99).map(\.bindings.count) == [3, 1, 1, 1])
        #expect(parts.whole(upTo: 47)?.bindings.count == 6 && parts.whole(upTo: 46) == nil)
    }

    @Test func rowsThatFitAreOneStatement() async throws {
        #expect(Self.insert(Array(Self.forward.prefix(2))).sql == "INSERT INTO node VALUES (?, ?, ?), (?, ?, ?)")
        try await Route.socket.with { client, _ in
            // Parts would fail after a BEGIN of the program.
            try await client.withConnection { connection in
                try await connection.execute("BEGIN")
                #expect(try await connection.execute(Self.texts([20, 21], RowParts.Limits(partSize: 10))).changes == 2)
                try await connection.execute("COMMIT")
            }
        }
    }

    /// The node limits the values of a statement with so many instructions to about 4 MiB.
    @Test func statementThatTheNodeRejectsIsSplit() async throws {
        try await Route.ownNode.with { client, _ in
            try await client.execute("DROP TABLE t; CREATE TABLE t (n)")
            let query: DqliteQuery = Self.texts(Array(repeating: 0, count: 8000) + [5 << 20], RowParts.Limits())
            let whole = try #require(RowParts(query)?.whole(upTo: .max))
            await #expect(throws: DqliteError.self) { try await client.execute(whole) }
            try await client.execute(query)
            // From 3.55 on, SQLite rolls back the whole transaction after such a value, so no parts can follow.
            let endsTransaction = sqlite3_libversion_number() >= 3_055_000
            let result = try? await client.write { try await $0.execute(query) }
            #expect((result == nil) == endsTransaction)
            let count = try await client.value("SELECT count(*) FROM t", as: Int.self)
            #expect(count == (endsTransaction ? 8001 : 16_002))
        }
    }
}
