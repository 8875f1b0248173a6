import Dqlite
import TestTraits
import Testing

/// Has the members of a generated row.
private struct Customer: DqliteRecord {
    var text: String

    init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError) {
        self.text = try row.decode(String.self) + " " + row.decode(String.self)
    }

    static var dqliteColumnNames: [String] { ["name", "fax"] }
}

/// A generated row whose names have the same spelling in Swift, or in uppercase.
private struct Place: DqliteRecord {
    var values: [Int]

    init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError) {
        self.values = try [row.decode(), row.decode(), row.decode(), row.decode()]
    }

    static var dqliteColumnNames: [String] { ["addr:street", "addr_street", "maße", "masse"] }
}

/// A record that a program has written, which has no names.
private struct Pair: DqliteRecord {
    var text: String

    init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError) {
        self.text = try row.decode(String.self) + " " + row.decode(String.self)
    }
}

@Suite(.exclusive, .timeLimit(.minutes(1))) struct ChangedColumnTests {
    @Test(arguments: Route.writing) func rowTakesNoOtherColumnForADroppedOne(route: Route) async throws {
        try await route.with { client, _ in
            // The own node runs a repeated query on the calling thread.
            func check(_ statements: [String], return expected: String?) async throws {
                for sql in statements {
                    var batch = DqliteBatch()
                    batch.add(DqliteQuery(unsafeSQL: sql))
                    var rows: [DqliteRow] =
                        route == .dqliteEncoding ? [] : try await client.execute(batch).outputs[0].rows
                    for _ in 0..<3 { rows += try await client.query(DqliteQuery(unsafeSQL: sql)).collect() }
                    #expect(Set(rows.map { try? $0.decode(Customer.self).text }) == [expected], "\(sql)")
                }
            }
            try await client.execute("CREATE TABLE customer AS SELECT 'Ada' AS name, '555' AS fax")
            let stars: [String] = [
                "SELECT * FROM customer", "SELECT c.* FROM customer c", "UPDATE customer SET name = name RETURNING *",
            ]
            try await check(stars + ["SELECT 1, fax AS FAX, trim(name) AS name FROM customer"], return: "Ada 555")
            for change: DqliteQuery in ["ALTER TABLE customer DROP fax", "ALTER TABLE customer ADD token DEFAULT 'x'"] {
                try await client.execute(change)
                try await check(stars, return: nil)
            }
        }
    }

    @Test(arguments: [
        ("'Ada' AS name, 'x' AS secret", "lacks \"fax\""), ("'Ada', '555' AS fax", "lacks \"name\""),
        ("'Ada' AS name, '555' AS f_a_x", "lacks \"fax\""), ("'Ada' AS name", "lacks \"fax\""),
        ("'Ada' AS name, '555' AS fax, 'Bob' AS name", "another column \"name\""),
    ])
    func rowNeedsEachOfItsNamesOnce(columns: String, reason: String) async throws {
        try await Route.socket.with { client, _ in
            let row = try #require(try await client.query("SELECT \(unescaped: columns)").collect().first)
            let error = #expect(throws: DqliteDecodingError.self) { try row.decode(Customer.self) }
            #expect(String(reflecting: error).contains(reason))
        }
    }

    @Test func similarNamesKeepTheirValues() async throws {
        try await Route.socket.with { client, _ in
            let rows = try await client.query("SELECT 4 masse, 3 maße, 2 addr_street, 1 [addr:street]").collect()
            #expect(try rows.map { try $0.decode(Place.self).values } == [[1, 2, 3, 4]])
        }
    }

    @Test func recordWithoutNamesTakesPositions() async throws {
        try await Route.socket.with { client, _ in
            let rows = try await client.query("SELECT '555' AS fax, 'Ada', 3").collect()
            #expect(try rows.map { try $0.decode(Pair.self).text } == ["555 Ada"])
        }
    }
}
