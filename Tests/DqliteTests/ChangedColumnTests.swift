import Dqlite
import TestTraits
import Testing

/// Has the members of a generated row.
private struct Customer: DqliteRecord {
    var text: String

    init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError) {
        self.text = try row.decode(String.self) + " " + row.decode(String.self)
    }

    static var dqliteColumns: [String] { ["name", "fax"] }
}

/// The generated row of the columns `time_µs` and `2fa`.
private struct Login: DqliteRecord {
    var values: [Int]

    init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError) {
        self.values = try [row.decode(), row.decode()]
    }

    static var dqliteColumns: [String] { ["time\u{39c}s", ""] }
}

/// A generated row whose names are equal in uppercase.
private struct Parcel: DqliteRecord {
    var values: [Int]

    init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError) {
        self.values = try [row.decode(), row.decode()]
    }

    static var dqliteColumns: [String] { ["maße", "masse"] }
}

/// The row that `defaults: 1` generates for the columns `addr`, `addr:street`, `read_µs`, and `write_µs`.
private struct Place: DqliteRecord {
    var values: [Int]

    init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError) {
        self.values = try [row.decode(), row.decode(), row.decode(), row.decode()]
    }

    static var dqliteColumns: [String] { ["addr", "addrStreet", "read\u{39c}s", "write\u{39c}s"] }
}

/// The row that `defaults: 1` generates for the columns `addr:street` and `addr_street`.
private struct Streets: DqliteRecord {
    var values: [Int]

    init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError) {
        self.values = try [row.decode(), row.decode()]
    }

    static var dqliteColumns: [String] { ["addrStreet", "addrStreet"] }
}

/// The row that `defaults: 1` generates for the columns `addr:street` and `addr:city`.
private struct Address: DqliteRecord {
    var values: [Int]

    init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError) {
        self.values = try [row.decode(), row.decode()]
    }

    static var dqliteColumns: [String] { ["addrStreet", "addrCity"] }
}

/// The row that `defaults: 1` generates for the columns `id` and `addr:street`.
private struct Shop: DqliteRecord {
    var values: [Int]

    init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError) {
        self.values = try [row.decode(), row.decode()]
    }

    static var dqliteColumns: [String] { ["id", "addrStreet"] }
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
            try await client.execute("CREATE TABLE person AS SELECT name FROM customer")
            let stars: [String] = [
                "SELECT * FROM customer", "SELECT c.* FROM customer c",
                "SELECT * FROM customer WHERE name <> 'token'", "UPDATE customer SET name = name RETURNING *",
            ]
            let lists: [String] = [
                "SELECT trim(name), fax AS number FROM customer", "SELECT * FROM (VALUES ('Ada', '555'))",
                "SELECT p.*, max(fax) FROM person p, customer", "SELECT p.*, fax AS 'n' FROM person p, customer",
                "SELECT trim(name), fax FROM customer WHERE EXISTS (SELECT * FROM person)",
                "SELECT * FROM (SELECT trim(name), fax AS [number] FROM customer)",
            ]
            try await check(stars + lists, return: "Ada 555")
            for change: DqliteQuery in ["ALTER TABLE customer DROP fax", "ALTER TABLE customer ADD token DEFAULT 'x'"] {
                try await client.execute(change)
                try await check(stars, return: nil)
            }
        }
    }

    @Test func columnThatBeginsWithADigitTakesNoOtherColumn() async throws {
        try await Route.socket.with { client, _ in
            func values(_ sql: String) async throws -> [[Int]?] {
                try await client.query(DqliteQuery(unsafeSQL: sql)).collect().map { try? $0.decode(Login.self).values }
            }
            try await client.execute("CREATE TABLE login AS SELECT 1 AS time_\u{3bc}s, 2 AS fax, 3 AS [2fa]")
            #expect(try await values("SELECT * FROM login") == [nil])
            #expect(try await values("SELECT time_\u{3bc}s, fax FROM login") == [[1, 2]])
            try await client.execute("ALTER TABLE login DROP fax")
            #expect(try await values("SELECT * FROM login") == [[1, 3]])
        }
    }

    @Test func capitalizedNameMatchesItsColumn() async throws {
        try await Route.socket.with { client, _ in
            // The capital of this micro sign is the Greek letter.
            try await client.execute("CREATE TABLE login AS SELECT 1 AS time_\u{b5}s, 2 AS [2fa]")
            let rows: [Login] = try await client.records("SELECT * FROM login", as: Login.self).collect()
            #expect(rows.map(\.values) == [[1, 2]])
        }
    }

    @Test func rowFindsColumnsWhoseNamesTheGeneratorHasChanged() async throws {
        try await Route.socket.with { client, _ in
            try await client.execute("CREATE TABLE place (addr, [addr:street], read_\u{b5}s, write_\u{b5}s)")
            try await client.execute("INSERT INTO place VALUES (1, 2, 3, 4)")
            for list in ["*", "[addr:street], addr, write_\u{b5}s, read_\u{b5}s"] {
                let rows = try await client.query(DqliteQuery(unsafeSQL: "SELECT \(list) FROM place")).collect()
                #expect(rows.map { try? $0.decode(Place.self).values } == [[1, 2, 3, 4]], "\(list)")
            }
        }
    }

    @Test func columnWithAColonDoesNotTakeThePropertyOfAnother() async throws {
        try await Route.socket.with { client, _ in
            let rows = try await client.query("SELECT 2 addr_street, 1 [addr:street], 3 read_\u{b5}s, 4 write_\u{b5}s")
            #expect(try await rows.collect().map { try $0.decode(Place.self).values } == [[1, 2, 3, 4]])
        }
    }

    @Test func rowRefusesTwoColumnsForOneProperty() async throws {
        try await Route.socket.with { client, _ in
            let rows = try await client.query("SELECT 1 [addr:street], 2 [addr:city], 3 addr_street").collect()
            #expect(rows.map { try? $0.decode(Address.self).values } == [nil])
        }
    }

    @Test func newColumnDoesNotTakeThePropertyOfAColumnWithAColon() async throws {
        try await Route.socket.with { client, _ in
            func values() async throws -> [[Int]?] {
                try await client.query("SELECT * FROM shop").collect().map { try? $0.decode(Shop.self).values }
            }
            try await client.execute("CREATE TABLE shop AS SELECT 1 id, 2 [addr:street]")
            #expect(try await values() == [[1, 2]])
            try await client.execute("ALTER TABLE shop ADD addr_street DEFAULT 3")
            #expect(try await values() == [nil])
        }
    }

    @Test func newColumnWithAColonDoesNotTakeThePropertyOfADroppedOne() async throws {
        try await Route.socket.with { client, _ in
            try await client.execute("CREATE TABLE place AS SELECT 1 addr, 2 [addr:street], 3 read_µs, 4 write_µs")
            try await client.execute("ALTER TABLE place DROP addr; ALTER TABLE place ADD [addr:city] DEFAULT 5")
            let rows = try await client.query("SELECT * FROM place").collect()
            #expect(rows.map { try? $0.decode(Place.self).values } == [nil])
        }
    }

    @Test func twoColumnsMayHaveTheSameKey() async throws {
        try await Route.socket.with { client, _ in
            try await client.execute("CREATE TABLE place AS SELECT 1 [addr:street], 2 addr_street")
            let rows = try await client.query("SELECT * FROM place").collect()
            #expect(try rows.map { try $0.decode(Streets.self).values } == [[1, 2]])
        }
    }

    @Test(arguments: ["note", "paid?"]) func starListsNoColumn(name: String) async throws {
        try await Route.socket.with { client, _ in
            try await client.execute(DqliteQuery(unsafeSQL: "CREATE TABLE note AS SELECT 'Ada' name, 'x' [\(name)]"))
            for sql in ["SELECT * FROM note", "SELECT note.* FROM [note]"] {
                let rows = try await client.query(DqliteQuery(unsafeSQL: sql)).collect()
                #expect(rows.map { try? $0.decode(Customer.self).text } == [nil], "\(sql)")
            }
        }
    }

    @Test func namesThatAreEqualInUppercaseKeepTheirValues() async throws {
        try await Route.socket.with { client, _ in
            let rows = try await client.query("SELECT 2 AS masse, 1 AS maße").collect()
            #expect(try rows.map { try $0.decode(Parcel.self).values } == [[1, 2]])
        }
    }
}
