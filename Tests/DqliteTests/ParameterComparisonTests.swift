import DqliteTesting
import Foundation
import Logging
import TestSupport
import TestTraits
import Testing

/// Compares parameters that are text in SQLite with what SQL computes, or finds in JSON.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct ParameterComparisonTests {
    private typealias Amount = DqliteStored<DqliteForm.DecimalAsText>

    private func withAmounts(_ body: (DqliteClient) async throws -> Void) async throws {
        let setup = """
            CREATE TABLE m (i INTEGER, d DECIMAL(20,2), t TEXT, u); CREATE INDEX m_d ON m (d);
            INSERT INTO m VALUES (1, 9, '9', '9'), (2, 100, '100', '100'), (3, 200.5, '200.5', '200.5'),
                (4, -5, '-5', '-5'), (5, NULL, NULL, NULL), (6, 50, '50', '50');
            CREATE VIEW v AS SELECT i, d + 0 AS total FROM m
            """
        let migrations = DqliteMigrations([DqliteMigration("1", sql: setup)])
        try await DqliteTestCluster.with(nodes: 1, migrations: migrations) { try await body($1) }
    }

    private func rows(_ query: DqliteQuery, in database: some DqliteQueryable) async throws -> [[DqliteValue]] {
        try await database.query(query).collect().map { try $0.map { try $0.decode(DqliteValue.self) } }
    }

    /// The expected rows are those of the same SQL with the number 50 as a literal, and with the numeric column.
    private func check(_ sql: String, in database: DqliteClient) async throws {
        var query = DqliteQuery(unsafeSQL: sql.replacing("#", with: "?"))
        for _ in 0..<sql.count(where: { $0 == "#" }) { query.bindings.append(Amount(50)) }
        let textColumn = /\b[tu]\b/.wordBoundaryKind(.simple)
        let literal = DqliteQuery(unsafeSQL: sql.replacing("#", with: "50").replacing(textColumn, with: "d"))
        let (found, expected) = (try await self.rows(query, in: database), try await self.rows(literal, in: database))
        #expect(found == expected, "\(sql)")
    }

    @Test func decimalComparesAsNumber() async throws {
        try await self.withAmounts { database in
            for sql in [
                "SELECT i FROM m WHERE d + 10 <= #", "SELECT i FROM m GROUP BY i HAVING sum(d) > #",
                "SELECT i, min(d, #), max(#, d), max(t, #) + 0 FROM m",
                "SELECT i, +t < #, +u >= #, # < +m.t, # > 7 FROM m",
                "SELECT i, sum(d) AS s FROM m GROUP BY i HAVING s = # OR s > # * 2",
                "SELECT i, sum(d) \"S\" FROM m GROUP BY i HAVING [s] IN (#, 9)", "SELECT i FROM v WHERE +total < #",
                "WITH c (n, s) AS (SELECT i, d * 1 FROM m) SELECT n FROM c WHERE c.s <> #",
                "SELECT (SELECT sum(d) FROM m WHERE +t > #) > (#), # IN (SELECT d * 1 FROM m), # = 50.0, # IS NULL",
                "SELECT sum(d) FILTER (WHERE +t < #) OVER (ORDER BY i) > # FROM m",
                "SELECT i FROM m WHERE NOT abs(d) NOT BETWEEN -1 AND # AND # BETWEEN d - 1 AND +t",
                "SELECT CASE WHEN -d < # THEN d END >= #, iif(d * 1 IS DISTINCT FROM #, 1, 2) FROM m",
                "SELECT d * 1 /* < ? */ <= coalesce(#, d), '= ?' || i, d * 1 == ifnull(#, 0) FROM m -- > ?",
                "SELECT max(t) = #, coalesce(t, 0) > #, nullif(d * 1, #) FROM m GROUP BY i",
                "SELECT CASE d * 1 WHEN # THEN 1 WHEN 9 THEN 2 END, 1e-1 + d > #, .5 + d > # FROM m",
                "SELECT total = #, total NOT IN (9, #), total IS NOT # FROM v",
                "SELECT i, t = #, u <> #, d IN (#) FROM m",
                "SELECT (d * 1, i) >= (#, 6), (i, #) < (3, d + 0), (d * 1, d * 2, i) > (#, # * 2, 5) FROM m",
                "SELECT (d * 1, i) = (#, 6), (i, d * 1) <> (6, #), (d * 1, 1) IS NOT (#, 1) FROM m",
                "SELECT (d * 1, i) BETWEEN (#, 6) AND (#, 7), (d, i) > (#, 1) FROM m",
                "SELECT d * 1 < CASE WHEN i > 1 THEN # ELSE d END, CASE d * 1 WHEN # THEN # END = d * 1 FROM m",
                "SELECT d * 1 >= iif(i > 1, #, d), iif(#, d, 0) = d * 1, d * 1 < (SELECT DISTINCT # AS x) FROM m",
                "SELECT d * 1 IN (SELECT # UNION SELECT 9), d * 1 = (SELECT # FROM m WHERE t = #) FROM m",
                "SELECT (#, 6) IN (SELECT d * 1 AS x, i FROM m), (i, #) NOT IN (SELECT i, d + 0 FROM m) FROM m",
                "SELECT (#, #) IN (SELECT t, d * 1 FROM m)",
                // If the operand were evaluated twice, 0 could be below the range and then 100 above it.
                """
                WITH n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 200)
                SELECT count(*) FROM n WHERE (random() & 1) * 100 BETWEEN # AND #
                """,
            ] {
                try await self.check(sql, in: database)
            }
        }
    }

    /// Without parentheses, only SQLite's precedence decides what is compared.
    @Test func randomConditionsKeepTheirMeaning() async throws {
        var random = SeededRandom(seed: 1)
        func pick(_ words: String...) -> String { words[random.below(words.count)] }
        func operand(_ depth: Int) -> String {
            switch random.below(depth > 0 ? 7 : 3) {
            case 0: pick("+d", "+m.d", "+\"d\"", "50", "NULL")
            case 1: pick("- d", "abs(d)", "d * 1", "i + 49", "d | 0", "d << 0", "i * 25 COLLATE binary")
            case 2: pick("CAST(d AS REAL)", "json_array(d) ->> 0", "coalesce(d, 50)")
            case 3: "(\(condition(depth - 1))) * 50"
            case 4: "CASE WHEN \(condition(depth - 1)) THEN d ELSE 50 END"
            case 5: "(SELECT max(d) FROM m WHERE \(condition(depth - 1)))"
            default: "iif(\(condition(depth - 1)), 50, d)"
            }
        }
        func condition(_ depth: Int) -> String {
            let comparison = pick("<", "<=", ">", ">=", "=", "==", "<>", "!=", "IS", "IS NOT", "IS NOT DISTINCT FROM")
            let (x, not) = (operand(depth), pick("", "NOT "))
            return switch random.below(depth > 0 ? 9 : 6) {
            case 0, 1: "\(x) \(comparison) #"
            case 2: "# \(comparison) \(x)"
            case 3: "\(x) \(not)BETWEEN \(pick("#", "0")) AND \(pick("#", "d + 1"))"
            case 4: "\(x) \(not)IN (9, #)"
            case 5: "\(x) \(pick("ISNULL", "NOT NULL", "LIKE '5%'", "IS NOT NULL", "> 9")) \(pick("=", "IS")) +i < #"
            case 6: "NOT \(condition(depth - 1))"
            default: "\(condition(depth - 1)) \(pick("AND", "OR")) \(condition(depth - 1))"
            }
        }
        try await self.withAmounts { database in
            for _ in 0..<150 { try await self.check("SELECT i, \(condition(2)) FROM m ORDER BY i", in: database) }
        }
    }

    @Test func everyWayToRunSQLComparesNumbers() async throws {
        try await self.withAmounts { database in
            let (limit, exact) = (Amount(50), Amount(Decimal(string: "1.000000000000000001")!))
            #expect(try await database.execute("UPDATE m SET d = d WHERE d + 10 <= \(limit)").changes == 2)
            var named = DqliteQuery(
                unsafeSQL: "SELECT count(*) FROM m WHERE i < :i AND d * 1 < :limit AND t <> :limit AND ?1 > ?")
            for value in [5, limit, 0] as [any DqliteEncodable] { named.bindings.append(value) }
            #expect(try await database.value(named, as: Int.self) == 2)
            try await database.withTransaction { transaction in
                let found = try await transaction.withPreparedStatement("SELECT i FROM m WHERE d * 1 > ?") {
                    try await $0.query(limit).decode(Int.self).collect()
                }
                let updated = try await transaction.withPreparedStatement("UPDATE m SET d = d WHERE d * 1 = ?") {
                    try await $0.execute(limit).changes
                }
                #expect(found == [2, 3] && updated == 1)
                let queries: [DqliteQuery] = ["DELETE FROM m WHERE -d > \(Amount(0))"]
                #expect(try await transaction.pipeline(queries).map(\.changes) == [1])
            }
            // An assignment is no comparison, even if its column has the name of a result.
            try await database.execute(
                """
                UPDATE m SET t = \(exact), u = \(exact) FROM (SELECT 1 + 1 AS t, 2 * 2 AS u) WHERE d * 1 = \(limit);
                DELETE FROM m WHERE m.t IS NOT \(exact)
                """)
            let text = DqliteValue.text("1.000000000000000001")
            #expect(try await self.rows("SELECT i, t, u FROM m", in: database) == [[6, text, text]])
            let conditions: [DqliteQuery] = [
                "d > CAST(\(limit) AS NUMERIC)", "d = \(limit)", "d IN \(list: [limit])",
            ]
            for condition in conditions {
                let plan = try await self.rows("EXPLAIN QUERY PLAN SELECT i FROM m WHERE \(condition)", in: database)
                #expect("\(plan)".contains("SEARCH m USING INDEX m_d"), "\(condition.sql)")
            }
        }
    }

    @Test func comparisonThatCannotBeRightFails() async throws {
        try await self.withAmounts { database in
            let third = Amount(Decimal(1) / 3)
            let queries: [(DqliteQuery, String)] = [
                ("SELECT sum(d) > \(third) FROM m", "more than 15 digits"),
                ("SELECT d * 1 IN \(list: [third]) FROM m", "more than 15 digits"),
                ("SELECT max(d, t, \(Amount(5))) FROM m", "AS NUMERIC"),
                ("SELECT unixepoch() < \(Date())", "UnixSeconds"), ("SELECT i * 2 = \(Date()) FROM m", "UnixSeconds"),
                ("SELECT count(*) > \("5") FROM m", "a String is text"),
                ("SELECT d + 1 BETWEEN \("-1.5") AND 7 FROM m", "a String is text"),
                ("SELECT unixepoch() < (SELECT \(Date()))", "UnixSeconds"),
                ("SELECT CAST(t ->> '$' AS INTEGER) < \(Date()) FROM m", "UnixSeconds"),
                ("SELECT coalesce(unixepoch(t), 0) < \(Date()) FROM m", "UnixSeconds"),
                ("SELECT (\(Date()), 1) IN (SELECT unixepoch(), 1)", "UnixSeconds"),
                ("SELECT JulianDay () IN \(list: [DqliteDay("2027-01-01")!])", "UnixSeconds"),
            ]
            for (query, advice) in queries {
                let error = await #expect(throws: DqliteError.self) { try await self.rows(query, in: database) }
                #expect(error?.code == .invalidQuery && "\(error as Any)".contains(advice), "\(query.sql)")
            }
            let rounded = try await self.rows("SELECT sum(d) > CAST(\(third) AS NUMERIC) FROM m", in: database)
            #expect(rounded == [[1]])
            // SQLite converts text for a column, and `=` may be one of several alternatives.
            let text: DqliteQuery = "SELECT i FROM m WHERE d > \("60") AND t < \("2") OR i + 1 = \("7")"
            #expect(try await self.rows(text, in: database) == [[2]])
            // These comparisons with a number do depend on the date.
            let (date, none) = (Date(), Date?.none)
            let valid: DqliteQuery = """
                SELECT ifnull(\(date), 0) = 0, ifnull(\(none), 0) = 0, \(date) IN (SELECT 1 + 1 UNION SELECT \(date))
                """
            #expect(try await self.rows(valid, in: database) == [[0, 1, 1]])
        }
    }

    @Test func valuesMatchTheirFormInJSON() async throws {
        struct Meta: Codable, DqliteCodable {
            var owner = UUID(uuidString: "f81d4fae-7dec-11d0-a765-00a0c91e6bf6")!
            var due = Date(timeIntervalSinceReferenceDate: 821_000_000.123_456_7)
            var price = Decimal(199) / 10
        }
        try await self.withAmounts { database in
            let (meta, earlier) = (Meta(), Date(timeIntervalSince1970: 1))
            // SQL writes the second row, which therefore has the forms of columns.
            try await database.execute(
                """
                CREATE TABLE task (meta TEXT, owner TEXT); INSERT INTO task VALUES (\(meta), \(meta.owner)),
                (json_object('owner', \(meta.owner), 'due', \(meta.due), 'price', \(Amount(meta.price))), \(meta.owner))
                """)
            let conditions: [DqliteQuery] = [
                "meta ->> 'owner' = \(meta.owner)", "json_extract(meta, \("$.due")) = \(meta.due)",
                "NOT meta ->> 'due' < \(earlier)", "meta ->> 'price' = \(Amount(meta.price))",
                "meta ->> 'price' > \(Amount(5))", "(SELECT coalesce(task.meta ->> 'due', 0)) > \(earlier)",
                "owner IN (SELECT value FROM json_each(\(DqliteJSON([meta.owner]))))",
                "meta ->> 'due' IN (SELECT value FROM json_each(\(DqliteJSON([meta.due]))))",
                "\(meta.owner) IN (SELECT value FROM json_each(meta))",
                "EXISTS (SELECT 1 FROM json_each(meta) AS e WHERE e.value = \(meta.due))",
                "(meta ->> 'due', meta ->> 'owner') >= (\(meta.due), \(meta.owner))",
                "EXISTS (SELECT meta ->> 'owner' AS o WHERE o = \(meta.owner))",
            ]
            for condition in conditions {
                let count = try await database.value("SELECT count(*) FROM task WHERE \(condition)", as: Int.self)
                #expect(count == 2, "\(condition.sql)")
            }
        }
    }

    @Test func propertyHasFormOfItsColumn() async throws {
        struct Loan: Codable, DqliteCodable, Equatable {
            @DqliteAsColumn var due: Date?
            @DqliteAsColumn var fee: DqliteStored<DqliteForm.Cents>
            @DqliteAsColumn var rate: Decimal
        }
        let rate = try #require(Decimal(string: "1.000000000000000001"))
        var loan = Loan(due: Date(timeIntervalSince1970: 1.5), fee: .init(Decimal(-1999) / 100), rate: rate)
        #expect(try JSONDecoder().decode([String: Decimal].self, from: JSONEncoder().encode(loan))["rate"] == rate)
        try await self.withAmounts { database in
            let stored = #"{"due":"1970-01-01 00:00:01.5","fee":-1999,"rate":"1.000000000000000001"}"#
            let earlier = #"{"due":1500,"fee":-19.99,"rate":1.000000000000000001}"#
            let text = try await database.value("SELECT \(loan)", as: String.self)
            #expect(text == stored)
            for json in [stored, earlier] { #expect(try await database.value("SELECT \(json)", as: Loan.self) == loan) }
            loan.due = nil
            #expect(try await database.value("SELECT json_remove(\(stored), '$.due')", as: Loan.self) == loan)
            for amount in [rate, .nan, Decimal(Int64.max)] {
                loan.fee.value = amount
                await #expect(throws: DqliteError.self) { try await database.execute("SELECT \(loan)") }
            }
        }
    }

    @Test func misspelledEncodeIsAnError() async throws {
        struct Price: Codable, DqliteCodable {
            var cents = 5

            func encode(to bindings: inout DqliteBindings) { bindings.append(self.cents) }
        }
        try await self.withAmounts { database in
            let error = await #expect(throws: DqliteError.self) { try await database.execute("SELECT \(Price())") }
            #expect("\(error as Any)".contains("encode(into:)"))
        }
    }

    @Test func optionSendsTheSQLUnchanged() async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([])) { cluster, database in
            // For SQLite, every number is less than every text.
            let query: DqliteQuery = "SELECT 3 + 4 < \(Amount(5))"
            #expect(try await database.value(query, as: Bool.self) == false)
            #expect(try await database.value(query, as: Bool.self, options: .sendingSQLUnchanged))
            var configuration = DqliteClientConfiguration(seeds: cluster.addresses, database: "test")
            configuration.connection.sendsSQLUnchanged = true
            try await DqliteClient.withClient(configuration: configuration, logger: Logger(label: "test")) {
                client throws in
                #expect(try await client.value(query, as: Bool.self))
                #expect(try await client.withTransaction { try await $0.value(query, as: Bool.self) })
                var (batch, adapting) = (DqliteBatch(), DqliteCallOptions())
                let key = batch.add(query)
                #expect(try await client.execute(batch)[key].rows.map { try $0.decode(Bool.self) } == [true])
                adapting.sendsSQLUnchanged = false
                #expect(try await client.value(query, as: Bool.self, options: adapting) == false)
            }
        }
    }

    @Test func textThatSQLComputedEqualsItsDecimal() async throws {
        try await self.withAmounts { database in
            try await database.execute("UPDATE m SET t = t - \(Amount(Decimal(2005) / 10)) WHERE i = 3")
            try await database.execute("UPDATE m SET t = '19.90' WHERE i = 1")
            for (value, row) in [(Amount(0), 3), (Amount(Decimal(199) / 10), 1)] {
                #expect(try await database.value("SELECT i FROM m WHERE t = \(value)", as: Int.self) == row)
                #expect(try await database.value("SELECT count(*) FROM m WHERE t <> \(value)", as: Int.self) == 4)
            }
            let limit = Amount(50)
            var union = DqliteQuery(unsafeSQL: "SELECT d * 1 > :d FROM m UNION SELECT 1 ORDER BY d * 1 > :d")
            union.bindings.append(limit)
            #expect(try await self.rows(union, in: database) == [[.null], [0], [1]])
        }
    }

    @Test func rowsWithOneColumnKeepTheirValues() async throws {
        struct Tag { var name: String }
        try await self.withAmounts { database in
            let tags = [Tag(name: "a"), Tag(name: "b")]
            try await database.withTransaction { transaction in
                try await transaction.insert(into: "m", columns: ["u"], rows: tags.map { $0.name })
                try await transaction.insert(into: "m", columns: ["u"], rows: tags.map(\.name))
                try await transaction.execute("INSERT INTO m (u) \(rows: tags.map { $0.name })")
                await #expect(throws: DqliteError.self) {
                    try await transaction.insert(into: "m", columns: ["u", "t"], rows: tags.map(\.name))
                }
            }
            #expect(
                try await database.value("SELECT group_concat(u, '') FROM m WHERE i ISNULL", as: String.self)
                    == "ababab")
        }
    }
}
