import DqliteNode
import DqliteTesting
import Foundation
import TestSupport
import TestTraits
import Testing

// swift-format-ignore
/// Runs the examples of five pages. They are not formatted, because their lines must be those of the pages.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct SwiftGuideTests {
    @Test func uniqueViolationIsCaught() async throws {
        func sell(_ item: Int, as number: Int, in database: DqliteClient) async throws -> Bool {
            do throws {
                try await database.execute("INSERT INTO sale (number, item) VALUES (\(number), \(item))")
                return true
            } catch let error as DqliteError where error.isUniqueViolation {
                return false
            }
        }
        let migrations = DqliteMigrations([Self.setup])
        try await DqliteTestCluster.with(nodes: 1, migrations: migrations) { _, database async throws in
            #expect(try await sell(1, as: 7, in: database))
            #expect(try await !sell(1, as: 7, in: database))
        }
    }

    @Test(arguments: ["swift", "transactions", "advanced-transactions", "values", "imported-data"])
    func pageShowsOnlyExamplesOfThisFile(name: String) throws {
        let page = try DocumentationPage("docs/\(name).md")
        #expect(Set(page.examples.map(\.language)).subtracting(["sql"]) == ["swift"])
        #expect(try page.examples(missingFrom: ["Tests/DqliteTests/SwiftGuideTests.swift"]) == [])
    }

    @Test func checkFindsChangedExample() {
        let page = DocumentationPage(text: "Text\n```swift\nlet a = 1\nlet b = 2\n```\n```sh\nls\n```\n")
        #expect(page.examples(missingFromTexts: ["", "do {\n    let a = 1\n    let b = 2\n}"]) == [])
        for file in ["let a = 1\nlet b = 20", "let b = 2\nlet a = 1", "let a = 1\nrun()\nlet b = 2"] {
            #expect(page.examples(missingFromTexts: [file]).map(\.line) == [2])
        }
    }

    private static let schema = """
        CREATE TABLE book (id INTEGER PRIMARY KEY, title TEXT NOT NULL, year INTEGER, tags TEXT NOT NULL DEFAULT '[]');
        CREATE TABLE item (id INTEGER PRIMARY KEY, stock INTEGER NOT NULL, details TEXT);
        CREATE TABLE sale (number INTEGER NOT NULL UNIQUE, item INTEGER NOT NULL, cents INTEGER, amount TEXT);
        CREATE VIRTUAL TABLE search USING fts5 (title);
        """

    private static let setup = DqliteMigration(
        "1",
        sql: schema + """
            INSERT INTO book (title, year) VALUES ('Ubik', 1969), ('Emma', 1815), ('Solaris', 1961);
            INSERT INTO item (id, stock) VALUES (1, 5);
            INSERT INTO search VALUES ('Flann O''Brien'), ('Ubik');
            """)

    @Test func rowSurvivesKilledLeader() async throws {
        let migrations = DqliteMigrations([Self.setup])
        try await DqliteTestCluster.with(migrations: migrations) { cluster, database in
            try await database.execute("INSERT INTO book (title) VALUES ('Kindred')")
            try await cluster.kill(cluster.leader())
            #expect(try await database.value("SELECT count(*) FROM book WHERE title = 'Kindred'", as: Int.self) == 1)
        }
    }

    private func withDatabase(_ body: (DqliteClient) async throws -> Void) async throws {
        let migrations = DqliteMigrations([Self.setup])
        try await DqliteTestCluster.with(nodes: 1, migrations: migrations) { try await body($1) }
    }

    @Test func rowsAreRead() async throws {
        try await self.withDatabase { database in
            struct Book: Decodable, DqliteRecord {
                var title: String
                var year: Int?
                var tags: [String]
            }

            let year = 1960
            let books = try await database.records("SELECT * FROM book WHERE year > \(year)", as: Book.self).collect()
            #expect(books.map(\.title) == ["Ubik", "Solaris"] && books[0].tags == [])

            var years: [String: Int] = [:]
            let rows = try await database.query("SELECT title, year FROM book")
            for try await (title, year) in rows.decode((String, Int?).self) { years[title] = year }
            let count = try await database.value("SELECT count(*) FROM book", as: Int.self)
            #expect(count == 3 && years["Emma"] == 1815)

            struct Title: DqliteRecord {
                var text: String
                var year: Int?

                init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError) {
                    self.text = try row.decode()
                    self.year = try row.decode()
                }
            }
            #expect(try await database.record("SELECT 'a', 1", as: Title.self).text == "a")

            let ids = [2, 4]
            try await database.execute("INSERT INTO book (title, year) \(rows: books.map { ($0.title, $0.year) })")
            let found = try await database.values("SELECT title FROM book WHERE id IN \(list: ids)", as: String.self)
            #expect(try await found.collect() == ["Emma", "Ubik"])
            let sql = "WITH a AS (SELECT replace(title, 'a', 'b') FROM book) SELECT * FROM a"
            let titles = try await database.values(DqliteQuery(unsafeSQL: sql, isReadOnly: true), as: String.self)
            #expect(try await titles.collect().contains("Emmb"))

            let options = DqliteCallOptions(readConsistency: .stale(maximumLag: .seconds(1)))
            let recent = try await database.value("SELECT count(*) FROM book", as: Int.self, options: options)
            #expect(recent == 5)
        }
    }

    @Test func parentHasItsChildren() async throws {
        try await self.withDatabase { database in
            try await database.execute("INSERT INTO sale VALUES (7, 1, 499, NULL); INSERT INTO item VALUES (2, 0, '')")
            struct Sale: Decodable, DqliteRecord {
                var number: Int
                var price: DqliteMoney
            }
            struct Item: Decodable, DqliteRecord {
                var id: Int
                @DqliteChildren var sales: [Sale]
            }

            let query: DqliteQuery = """
                SELECT id, (SELECT json_group_array(json_object('number', number, 'price', cents))
                    FROM sale WHERE sale.item = item.id) AS sales
                FROM item
                """
            let items = try await database.records(query, as: Item.self).collect()
            #expect(items.map { $0.sales.map { "\($0.number) \($0.price)" } } == [["7 4.99"], []])
        }
    }

    @Test func orderIsStoredOnce() async throws {
        struct SoldOut: Error {}
        func order(_ item: Int, as number: Int, in database: some DqliteQueryable) async throws {
            try await database.write { transaction in
                try await transaction.execute("INSERT INTO sale (number, item) VALUES (\(number), \(item))")
                let stock: Int = try await transaction.value("SELECT stock FROM item WHERE id = \(item)")
                guard stock > 0 else { throw SoldOut() }
                try await transaction.execute("UPDATE item SET stock = stock - 1 WHERE id = \(item)")
            }
        }
        func status(_ item: Int, as number: Int, in database: DqliteClient) async throws -> Int {
            do throws {
                try await order(item, as: number, in: database)
                return 201
            } catch let error as DqliteError {
                if error.violatedConstraint == "sale.number" { return 200 }
                if error.outcome == .unknown || error.canBeRetried { return 503 }
                throw error
            }
        }
        try await self.withDatabase { database in
            try await order(1, as: 7, in: database)
            let error = await #expect(throws: DqliteError.self) { try await order(1, as: 7, in: database) }
            #expect(error?.violatedConstraint == "sale.number")
            let (stock, sales) = try await database.read { transaction in
                let stock: Int = try await transaction.value("SELECT sum(stock) FROM item")
                return (stock, try await transaction.value("SELECT count(*) FROM sale", as: Int.self))
            }
            #expect(stock == 4 && sales == 1)
            let first = try await status(1, as: 8, in: database)
            let repeated = try await status(1, as: 8, in: database)
            #expect(first == 201 && repeated == 200)
            let item = 1
            let left: Int = try await database.write(repeatable: true) { transaction in
                try await transaction.execute("UPDATE item SET stock = stock + 10 WHERE id = \(item)")
                return try await transaction.value("SELECT stock FROM item WHERE id = \(item)")
            }
            #expect(left == 13)
        }
    }

    @Test func batchFindsTheParentOfEachChild() async throws {
        try await self.withDatabase { database in
            try await database.execute("CREATE TABLE line (id INTEGER PRIMARY KEY, sale INTEGER, text TEXT)")
            try await database.execute("INSERT INTO sale (rowid, number, item) VALUES (40, 1, 1)")
            let (number, item, texts) = (7, 1, ["gift", "express"])
            var batch = DqliteBatch()
            batch.add("INSERT INTO sale (number, item) VALUES (\(number), \(item))")
            for text in texts {
                batch.add("INSERT INTO line (sale, text) SELECT rowid, \(text) FROM sale WHERE number = \(number)")
            }
            try await database.execute(batch)
            #expect(try await database.values("SELECT sale FROM line", as: Int.self).collect() == [41, 41])
        }
    }

    @Test func batchSellsOnlyWhatIsInStock() async throws {
        struct SoldOut: Error {}
        func sell(_ item: Int, as number: Int, in database: some DqliteQueryable) async throws -> Int {
            var batch = DqliteBatch()
            batch.add("INSERT INTO sale (number, item) VALUES (\(number), \(item))")
            batch.add("UPDATE item SET stock = stock - 1 WHERE id = \(item) AND stock > 0", requiringChanges: 1)
            let stock = batch.add("SELECT stock FROM item WHERE id = \(item)")
            do throws {
                let results = try await database.execute(batch)
                return try results[stock].value(as: Int.self)
            } catch let error as DqliteError where error.code == .unexpectedChanges {
                throw SoldOut()
            }
        }
        try await self.withDatabase { database throws in
            for number in 1...5 { #expect(try await sell(1, as: number, in: database) == 5 - number) }
            await #expect(throws: SoldOut.self) { try await sell(1, as: 6, in: database) }
            #expect(try await database.value("SELECT count(*) FROM sale", as: Int.self) == 5)
        }
    }

    private struct SoldOut: Error {}

    private func sell(_ item: Int, as number: Int, in database: some DqliteQueryable) async throws -> Int64 {
        let (sale, results) = try await database.withOptimisticTransaction(repeatable: true) { snapshot, writes in
            let stock: Int = try await snapshot.value("SELECT stock FROM item WHERE id = \(item)")
            guard stock > 0 else { throw SoldOut() }
            writes.add("UPDATE item SET stock = \(stock - 1) WHERE id = \(item)")
            return writes.add("INSERT INTO sale (number, item) VALUES (\(number), \(item))")
        }
        return try results[sale].result.lastInsertRowID
    }

    @Test func optimisticTransactionSellsOnlyWhatIsInStock() async throws {
        try await self.withDatabase { database throws in
            for number in 1...5 { #expect(try await self.sell(1, as: number, in: database) == number) }
            await #expect(throws: SoldOut.self) { try await self.sell(1, as: 6, in: database) }
        }
    }

    @Test func queriesAreComposed() async throws {
        func titles(year: Int?, ids: [Int]?, column: String, limit: Int) -> DqliteQuery {
            var filters: [DqliteQuery] = []
            if let year { filters.append("year >= \(year)") }
            if let ids { filters.append("id IN \(list: ids)") }

            var query: DqliteQuery = "SELECT title FROM book"
            if !filters.isEmpty { query.append("WHERE \(filters.joined(separator: " AND "))") }
            query.append("ORDER BY \(identifier: column) LIMIT \(limit)")
            return query
        }
        try await self.withDatabase { database in
            let all = titles(year: nil, ids: nil, column: "title", limit: 2)
            #expect(try await database.values(all, as: String.self).collect() == ["Emma", "Solaris"])
            let some = titles(year: 1900, ids: [1, 2], column: "year", limit: 9)
            #expect(try await database.values(some, as: String.self).collect() == ["Ubik"])

            let input = "o'brien"
            let pattern = DqliteSearchPattern(allWordsIn: input)
            let query: DqliteQuery = "SELECT title FROM search WHERE search MATCH \(pattern) ORDER BY rank"
            let hits = try await database.values(query, as: String.self)
            #expect(try await hits.collect() == ["Flann O'Brien"])
        }
    }

    enum Genre: String, DqliteCodable { case fantasy, science }
    struct BookID: RawRepresentable, DqliteCodable { var rawValue: Int64 }

    enum FilePath: DqliteStoredForm {
        static func encode(_ value: URL, into bindings: inout DqliteBindings) { bindings.append(value.path) }

        static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> URL {
            URL(filePath: try cell.decode(String.self))
        }
    }

    struct Loan: Codable, DqliteCodable {
        @DqliteAsColumn var reader: UUID
        @DqliteAsColumn var due: Date?
        var fee: DqliteMoney
    }

    enum Satoshis: DqliteFixedPointForm { static let decimalPlaces = 8 }

    @Test func ownFormsAreStored() async throws {
        try await self.withDatabase { database in
            let (file, loan) = (URL(filePath: "/a b"), Loan(reader: UUID(), due: nil, fee: .init(cents: 200)))
            let forms: DqliteQuery = """
                SELECT \(DqliteStored<FilePath>(file)) || (\(loan) ->> 'fee') || \(DqliteStored<Satoshis>(3))
                """
            let text = try await database.value(forms, as: String.self)
            #expect(text == "/a b200300000000")
            #expect(try await database.value("SELECT '/a b'", as: DqliteStored<FilePath>.self).value == file)
        }
    }

    @Test func ownTypesAreStored() async throws {
        try await self.withDatabase { database in
            let raw: DqliteQuery = "SELECT \(Genre.science) || \(BookID(rawValue: 7))"
            #expect(try await database.value(raw, as: String.self) == "science7")
            struct Details: Codable, DqliteCodable {
                var color: String
                var grams: Int
            }

            try await database.execute("UPDATE item SET details = \(Details(color: "red", grams: 250))")
            try await database.execute("UPDATE book SET tags = \(DqliteJSON(["fantasy", "classic"]))")
            let query: DqliteQuery = "SELECT details FROM item WHERE details ->> 'color' = 'red'"
            let red = try await database.values(query, as: Details.self)
            #expect(try await red.collect().map(\.grams) == [250])
            #expect(try await database.value("SELECT max(tags ->> 1) FROM book", as: String.self) == "classic")
        }
    }

    @Test func collationOrdersDecimals() async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([])) { configuration in
            configuration.collations = [DqliteCollation("decimal", version: 1) { Decimal(string: $0) ?? 0 }]
        } _: { _, database in
            try await database.execute("CREATE TABLE t (a TEXT COLLATE decimal UNIQUE)")
            try await database.execute("INSERT INTO t VALUES (10), (9), (8)")
            let limit = DqliteStored<DqliteForm.DecimalAsText>(8)
            let query: DqliteQuery = "SELECT a FROM t WHERE a > \(limit) ORDER BY a"
            let found = try await database.values(query, as: Decimal.self, options: .sendingSQLUnchanged).collect()
            #expect(found == [9, 10])
            let plan = try await database.query("EXPLAIN QUERY PLAN \(query)", options: .sendingSQLUnchanged)
            let steps = try await plan.decode((Int, Int, Int, String).self).collect()
            #expect(steps.map { $0.3.prefix(6) } == ["SEARCH"])
        }
    }

    @Test func moneyIsAddedExactly() async throws {
        try await self.withDatabase { database in
            let amount = try #require(Decimal(string: "1.123456789012345678"))
            let sales = (1...25).map { ($0, 1, DqliteStored<DqliteForm.DecimalAsText>(amount)) }
            try await database.execute("INSERT INTO sale (number, item, amount) \(rows: sales)")
            let price = DqliteMoney(cents: 59_97)
            try await database.execute("UPDATE sale SET cents = \(price)")
            let sum: DqliteQuery = "SELECT coalesce(sum(cents), 0) FROM sale"
            let revenue = try await database.value(sum, as: DqliteMoney.self)
            #expect(revenue.decimal == Decimal(string: "1499.25"))
            let amounts = try await database.values("SELECT amount FROM sale WHERE amount NOTNULL", as: Decimal.self)
            #expect(try await amounts.reduce(0, +) == Decimal(string: "28.08641972530864195"))
        }
    }

    @Test func importedRowsMatch() async throws {
        let conversion = """
            -- Dates as text, in any time zone.
            UPDATE player SET joined = rtrim(rtrim(strftime('%Y-%m-%d %H:%M:%f', joined), '0'), '.')
            WHERE typeof(joined) = 'text' AND julianday(joined) NOTNULL;

            -- Seconds since 1970. For milliseconds, write joined / 1000.0.
            UPDATE player SET joined = rtrim(rtrim(strftime('%Y-%m-%d %H:%M:%f', joined, 'unixepoch'), '0'), '.')
            WHERE typeof(joined) IN ('integer', 'real') AND julianday(joined, 'unixepoch') NOTNULL;

            -- Days that were stored with a time, for DqliteDay.
            UPDATE player SET birthday = substr(birthday, 1, 10) WHERE birthday GLOB '????-??-??[ T]*';

            -- UUIDs as 16 bytes or in uppercase. Convert each column that refers to them in the same migration.
            PRAGMA defer_foreign_keys = ON;
            UPDATE player SET id = format('%s-%s-%s-%s-%s', substr(hex(id), 1, 8), substr(hex(id), 9, 4),
                substr(hex(id), 13, 4), substr(hex(id), 17, 4), substr(hex(id), 21))
            WHERE typeof(id) = 'blob' AND length(id) = 16;
            UPDATE player SET id = lower(id) WHERE typeof(id) = 'text';
            """
        try await self.withDatabase { database in
            try await database.execute(
                """
                CREATE TABLE player (id BLOB, joined DATETIME, birthday DATE);
                INSERT INTO player VALUES
                    (x'f81d4fae7dec11d0a76500a0c91e6bf6', '2027-01-15 08:00:00.000', '2000-02-29 00:00:00'),
                    ('F81D4FAE-7DEC-11D0-A765-00A0C91E6BF6', '2027-01-15 10:00:00+02:00', '2000-02-29T00:00:00+02:00'),
                    ('f81d4fae-7dec-11d0-a765-00a0c91e6bf6', 1800000000, '2000-02-29'),
                    (NULL, 1800000000.25, NULL), (NULL, 'unknown', NULL)
                """)
            let uuid = try #require(UUID(uuidString: "f81d4fae-7dec-11d0-a765-00a0c91e6bf6"))
            let (date, day) = (Date(timeIntervalSince1970: 1_800_000_000), DqliteDay("2000-02-29"))
            let id = DqliteStored<DqliteForm.UUIDBlob>(uuid)
            let joined = try await database.value(
                "SELECT joined FROM player WHERE id = \(id)", as: DqliteStored<DqliteForm.DateMilliseconds>.self
            ).value
            #expect(joined == date)

            try await database.migrate(DqliteMigrations([Self.setup, DqliteMigration("2", sql: conversion)]))
            let count: DqliteQuery = "SELECT count(*) FROM player WHERE"
            let same: DqliteQuery = "\(count) id = \(uuid) AND joined = \(date) AND birthday = \(day)"
            #expect(try await database.value(same, as: Int.self) == 3)
            #expect(try await database.value("\(count) joined IN (\(date + 0.25), 'unknown')", as: Int.self) == 2)
        }
    }
}
