import DqliteNode
import DqliteSQL
import DqliteTesting
import Foundation
import TestSupport
import TestTraits
import Testing

@testable import QueryGeneration

/// Writes each comparison in equivalent ways, and runs it as SQL in Swift and as a generated function. Swift's own
/// comparison provides the expected rows.
@Suite(.exclusive, .timeLimit(.minutes(5)))
struct SpellingTests {
    /// An expression over the table, with the type of its values.
    struct Operand: CustomTestStringConvertible {
        let sql: String
        let type: String

        var testDescription: String { self.sql }
    }

    static let operands = [
        Operand(sql: "price", type: "Decimal"), Operand(sql: "exact", type: "Decimal"),
        Operand(sql: "amount", type: "Decimal"), Operand(sql: "amount + 0", type: "Decimal"),
        Operand(sql: "at", type: "Date"), Operand(sql: "owner", type: "UUID"),
        Operand(sql: "data ->> 'price'", type: "Decimal"), Operand(sql: "data ->> 'at'", type: "Date"),
        Operand(sql: "data ->> 'owner'", type: "UUID"), Operand(sql: "same ->> 'at'", type: "Date"),
    ]

    /// `X` is the operand, `%` the operator, and `:p` the parameter. The view `shown` has the operand as `v`.
    static let spellings = [
        "SELECT id FROM item WHERE X % :p",
        "SELECT id FROM item WHERE NOT (NOT X % (:p))",
        "SELECT id FROM (SELECT id, X AS v FROM item WHERE v % :p)",
        "SELECT id FROM (SELECT id, X AS v FROM item) AS s WHERE s.v % :p",
        "WITH c (id, v) AS (SELECT id, X FROM item) SELECT id FROM c WHERE v % :p",
        "WITH c AS MATERIALIZED (SELECT id, X v FROM item) SELECT id FROM c WHERE c.v % :p",
        "SELECT id FROM shown WHERE v % :p",
        "SELECT a.id FROM (SELECT id FROM item) a JOIN item b ON a.id = b.id AND X % :p",
        "SELECT id FROM item WHERE CASE WHEN X % :p THEN 1 END",
        "SELECT id FROM item WHERE CASE WHEN id > 0 THEN X END % :p",
        "SELECT id FROM item WHERE iif(id > 0, X, NULL) % :p",
        "SELECT id FROM item WHERE coalesce(X, NULL) % :p",
        "SELECT id FROM item a WHERE (SELECT X FROM item b WHERE b.id = a.id) % :p",
        "SELECT id FROM item a WHERE EXISTS (SELECT 1 FROM item b WHERE b.id = a.id AND X % :p)",
        "SELECT id FROM item GROUP BY id HAVING max(X) % :p",
        "SELECT id FROM item WHERE (X, 1) % (:p, 1)",
        "SELECT id FROM shown WHERE (v, 1) % (:p, 1)",
    ]

    /// `:p` is an array in JSON.
    static let arraySpellings = [
        "SELECT id FROM item WHERE X IN (SELECT value FROM json_each(:p))",
        "SELECT id FROM item EXCEPT SELECT id FROM item WHERE X NOT IN (SELECT j.value FROM json_each(:p) j)",
        "SELECT id FROM item WHERE X IN (SELECT value FROM json_each(:p) WHERE key >= 0)",
        "SELECT id FROM item WHERE EXISTS (SELECT 1 FROM json_each(:p) AS e WHERE e.value = X)",
        "SELECT item.id FROM item JOIN json_each(:p) j ON X = j.value",
    ]

    /// Returns the row of the manual's list that covers a comparison, or `nil` if none does.
    private static func limit(_ operand: Operand, _ spelling: String) -> String? {
        if operand.sql == "price", spelling.contains(", 1)") {
            return "A row value with a `Decimal` in a `TEXT` column"
        }
        if operand.sql.hasPrefix("data"), operand.type != "Decimal", spelling.contains("shown") {
            return "A date or a UUID that a view takes from JSON"
        }
        return spelling.contains("shown WHERE (") && operand.type == "Decimal" && operand.sql.contains(" ")
            ? "A row value with a number that a view computes" : nil
    }

    @Test(arguments: stride(from: 0, to: operands.count, by: sized(6, full: 1)).map { operands[$0] })
    func eachSpellingIsRightRefusedOrListed(_ operand: Operand) async throws {
        let listed = try DocumentationPage.table(after: "## Limits without the schema", in: "docs/comparisons.md")
        try await Items.with(view: operand.sql) { items in
            var (random, right) = (SeededRandom(seed: 2), 0)
            for spelling in Self.spellings + Self.arraySpellings {
                let isArray = Self.arraySpellings.contains(spelling)
                var isEverWrong = false
                for (sign, holds) in Items.operators where !isArray || sign == "=" {
                    let sql = spelling.replacing(/\bX\b/, with: operand.sql).replacing("%", with: sign) + " ORDER BY 1"
                    let chosen = items.rows.randomElement(using: &random)!
                    let expected = items.rows.filter { holds($0.order(to: chosen, operand.type)) }.map(\.id)
                    let value = chosen.value(operand.type, isArray: isArray)
                    var query = DqliteQuery(unsafeSQL: sql)
                    query.bindings.append(value.stored)
                    let found = try await items.ids(query)
                    if found == expected { right += 1 } else if found != nil { isEverWrong = true }

                    let type = isArray ? "[\(operand.type)] json" : operand.type
                    guard let function = try items.function(sql, "-- param: p \(type)") else { continue }
                    // A row value is documented to compare as ORDER BY does.
                    if operand.sql == "price", spelling.contains(", 1)") { continue }
                    #expect(try await items.ids(function.query([value])) == expected, "generated: \(sql)")
                    right += 1
                }
                let limit = Self.limit(operand, spelling)
                #expect(isEverWrong == (limit != nil), "\(spelling)")
                #expect(limit == nil || listed.contains { $0[0] == limit })
            }
            // Refusing everything would not do.
            #expect(right > 100)
        }
    }

    /// The flag says whether the manual recommends the form for SQL in Swift.
    @Test(arguments: [
        ("price", false), ("exact", true), ("amount", true), ("amount + 0", false), ("at", true), ("owner", true),
        ("data ->> 'price'", false), ("data ->> 'at'", false), ("same ->> 'at'", true),
    ])
    func pagingVisitsEachRowOnce(_ sql: String, isRecommended: Bool) async throws {
        let type = try #require(Self.operands.first { $0.sql == sql }).type
        try await Items.with(view: sql) { items in
            var accepted = 0
            for (from, x) in [("item", sql), ("shown", "v")] {
                for condition in ["(X, id) > (:p, :id)", "X > :p OR (X = :p AND id > :id)"] {
                    let page = "SELECT id FROM \(from) WHERE \(condition) ORDER BY X, id LIMIT 2".replacing(
                        "X", with: x)
                    func visit(_ query: (Items.Row) -> DqliteQuery) async throws -> [Int]? {
                        var ids = try await items.ids("SELECT id FROM shown ORDER BY v, id LIMIT 1") ?? []
                        while ids.count <= items.rows.count {
                            guard let next = try await items.ids(query(items.rows[ids[ids.count - 1] - 1])) else {
                                return nil
                            }
                            if next.isEmpty { break }
                            ids += next
                        }
                        return ids.sorted()
                    }
                    if let function = try items.function(page, "-- param: p \(type)") {
                        let ids = try await visit { function.query([$0.value(type), Items.Value($0.id)]) }
                        #expect(ids == items.rows.map(\.id), "generated: \(page)")
                        accepted += 1
                    }
                    guard isRecommended else { continue }
                    let ids = try await visit { row in
                        var query = DqliteQuery(unsafeSQL: page)
                        query.bindings.append(row.value(type).stored)
                        query.bindings.append(row.id)
                        query.sendsSQLUnchanged = true
                        return query
                    }
                    #expect(ids == items.rows.map(\.id), "\(page)")
                }
            }
            #expect(accepted == (sql == "price" ? 2 : 4))
        }
    }
}

/// A table with the same values in several forms.
private struct Items {
    /// A parameter in each form that ``FunctionCode`` can bind.
    struct Value {
        var stored: any DqliteEncodable
        var json: (any DqliteEncodable)?
        var appendElements: ((inout DqliteBindings) -> Void)?

        init(_ stored: any DqliteEncodable) { self.stored = stored }

        init(_ value: some DqliteEncodable & Codable & Sendable, isArray: Bool) {
            (self.stored, self.json) = (
                isArray ? DqliteJSON([value]) : value, isArray ? DqliteJSON([value]) : DqliteJSON(value)
            )
            self.appendElements = { $0.append(list: [value]) }
        }
    }

    struct Row: Codable, DqliteCodable {
        var id: Int
        var price: Decimal
        var at: Date
        var owner: UUID

        func value(_ type: String, isArray: Bool = false) -> Value {
            switch type {
            case "Decimal": Value(self.price, isArray: isArray)
            case "Date": Value(self.at, isArray: isArray)
            default: Value(self.owner, isArray: isArray)
            }
        }

        func order(to other: Row, _ type: String) -> Int {
            func order<T: Comparable>(_ key: (Row) -> T) -> Int {
                key(self) < key(other) ? -1 : key(self) == key(other) ? 0 : 1
            }
            return type == "Decimal" ? order(\.price) : type == "Date" ? order(\.at) : order(\.owner)
        }
    }

    private struct AsColumns: Codable, DqliteCodable { @DqliteAsColumn var at: Date }

    static let operators: [(String, @Sendable (Int) -> Bool)] = [
        ("=", { $0 == 0 }), ("<>", { $0 != 0 }), ("<", { $0 < 0 }), (">=", { $0 >= 0 }),
    ]

    let rows: [Row]
    private let database: DqliteClient
    private let analyzer: QueryAnalyzer

    static func with(view: String, _ body: (Items) async throws -> Void) async throws {
        let schema = """
            CREATE TABLE item (
                id INTEGER PRIMARY KEY, price MONEY_TEXT NOT NULL, exact MONEY_TEXT COLLATE decimal NOT NULL,
                amount DECIMAL NOT NULL, at DATETIME NOT NULL, owner UUID NOT NULL,
                data TEXT NOT NULL, same TEXT NOT NULL
            );
            CREATE VIEW shown AS SELECT id, \(view) AS v FROM item
            """
        var (diagnostics, random) = (Diagnostics(), SeededRandom(seed: 1))
        let settings = Configuration(
            SourceFile(path: "queries.conf", text: "type: MONEY_TEXT Decimal\ncollation: decimal"),
            &diagnostics)
        let plain = Database()
        plain.define(settings, &diagnostics)
        FunctionCall.declareVariadic(in: plain)
        for sql in schema.split(separator: ";") { try plain.run(String(sql)) }
        let analyzer = try QueryAnalyzer(
            database: plain, schema: Schema(plain, types: TypeMap(settings.types)), settings)

        // Text and numbers have different orders for these.
        let prices = ["5", "7", "9.5", "10", "10", "25", "100", "-3", "-20.25", "0", "0.5", "9.5"].shuffled(
            using: &random)
        let rows = prices.enumerated().map { index, price in
            let digit = "09afAF".randomElement(using: &random)!
            return Row(
                id: index + 1, price: Decimal(string: price)!,
                at: Date(timeIntervalSince1970: 999_999_998 + Double(random.below(8)) / 2),
                owner: UUID(uuidString: "\(digit)81d4fae-7dec-11d0-a765-00a0c91e6bf\(random.below(2))")!)
        }
        try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([DqliteMigration("1", sql: schema)])) {
            $0.collations = [DqliteCollation("decimal", version: 1) { Decimal(string: $0) ?? 0 }]
        } _: { _, database in
            let values = rows.map { row in
                let price = DqliteStored<DqliteForm.DecimalAsText>(row.price)
                return (row.id, price, price, price, row.at, row.owner, row, AsColumns(at: row.at))
            }
            try await database.execute("INSERT INTO item \(rows: values)")
            try await body(Items(rows: rows, database: database, analyzer: analyzer))
        }
    }

    /// Returns `nil` if the client refuses the statement.
    func ids(_ query: DqliteQuery) async throws -> [Int]? {
        do {
            return try await self.database.values(query, as: Int.self).collect()
        } catch  where error.code == .invalidQuery {
            return nil
        }
    }

    /// Returns `nil` if the generator refuses a comparison. The order of text is accepted, because pages can use it.
    func function(_ sql: String, _ annotation: String) throws -> QueryFunction? {
        var (parser, diagnostics) = (
            QueryFileParser(SampleSchema.file("-- accept: decimal\n\(annotation)\n\(sql)")), Diagnostics()
        )
        let query = try #require(parser.parse(&diagnostics).first)
        let function = try? self.analyzer.function(for: query, &diagnostics)
        return diagnostics.list.contains { $0.message.contains("accept: comparison") } ? nil : function
    }
}

extension QueryFunction {
    /// Builds the query as the generated code does. `QueryPluginTests` compiles that code for each form.
    fileprivate func query(_ values: [Items.Value]) -> DqliteQuery {
        var query = DqliteQuery(unsafeSQL: "")
        query.sendsSQLUnchanged = true
        for case .text(let text, let indexes) in self.pieces {
            query.sql += text
            for index in indexes {
                let (source, form) = index < values.count ? (index, .stored) : self.otherForms[index - values.count]
                switch form {
                case .stored, .exactNumber: query.bindings.append(values[source].stored)
                case .json, .number: query.bindings.append(values[source].json!)
                case .storedElements: values[source].appendElements!(&query.bindings)
                }
            }
        }
        return query
    }
}
