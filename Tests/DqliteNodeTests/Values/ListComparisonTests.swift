import CDqliteSQLite
import DqliteClient
import DqliteTesting
import Foundation
import NIOCore
import TestSupport
import TestTraits
import Testing

/// A database of plain SQLite in memory.
private final class PlainDatabase {
    private var handle: OpaquePointer?

    init() { sqlite3_open(":memory:", &self.handle) }
    deinit { sqlite3_close(self.handle) }

    /// Runs a statement, and returns its first column as text.
    @discardableResult
    func run(_ sql: String, _ values: [DqliteValue] = []) throws -> [String] {
        var statement: OpaquePointer?
        try #require(sqlite3_prepare_v2(self.handle, sql, -1, &statement, nil) == SQLITE_OK, "\(sql)")
        defer { sqlite3_finalize(statement) }
        let copy = unsafeBitCast(-1, to: sqlite3_destructor_type.self)
        for (index, value) in zip(Int32(1)..., values) {
            switch value {
            case .null: break
            case .integer(let value): sqlite3_bind_int64(statement, index, value)
            case .real(let value): sqlite3_bind_double(statement, index, value)
            case .text(let value): sqlite3_bind_text(statement, index, value, Int32(value.utf8.count), copy)
            case .blob(let value):
                // A null pointer would bind NULL instead of an empty BLOB.
                sqlite3_bind_blob(statement, index, Array(buffer: value) + [0], Int32(value.readableBytes), copy)
            }
        }
        var rows: [String] = []
        while sqlite3_step(statement) == SQLITE_ROW { rows.append(String(cString: sqlite3_column_text(statement, 0))) }
        return rows
    }
}

/// Compares lists on a node with `IN (?, ?, …)` in plain SQLite.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct ListComparisonTests {
    private static let simple: [DqliteValue] = [
        nil, 0, 1, -1, 2, 10115, .integer(.min), .integer(1 << 53), "", "1", "1.0", " 1", "10115", "a", "A", "a ",
        "null", "[1]", "\"\\\n\u{1}é😀", "53.881691", "1e3", 1000,
    ]
    private static let special: [DqliteValue] = [
        .integer(.max), .integer(1 << 53 + 1), "9007199254740993", " 9007199254740993 ", 1.0, -0.0, 0.1, 53.881691,
        .real(.infinity), .real(.nan), .real(.leastNonzeroMagnitude), .real(.greatestFiniteMagnitude), "a\0b", "a\0",
        .blob(ByteBuffer()), .blob(ByteBuffer(string: "a")), .blob(ByteBuffer(bytes: [0, 255])),
    ]
    private static let columns = ["i INTEGER", "r REAL", "n NUMERIC", "t TEXT", "c TEXT COLLATE NOCASE", "b BLOB"]

    /// Returns all ways to write a list after the given SQL.
    private static func spellings(_ start: String, _ list: [DqliteValue], _ end: String) -> [DqliteQuery] {
        let (before, after) = (DqliteQuery(unsafeSQL: start), DqliteQuery(unsafeSQL: end))
        let fragment: DqliteQuery = "\(list: list)"
        var generated = DqliteQuery(unsafeSQL: start + " (", isReadOnly: true)
        generated.append(list: list)
        generated.sql += ") " + end
        return [
            "\(before) \(list: list) \(after)", "\(before)(\(list: list)) \(after)",
            "\(before) /* ( */ ( -- x\n \(list: list) ) \(after)", generated, "\(before) \(fragment) \(after)",
            "\(before) (\(fragment)) \(after)",
        ]
    }

    @Test(arguments: sampled([1, 2] as [UInt64]))
    func listBehavesLikeParameters(seed: UInt64) async throws {
        var random = SeededRandom(seed: seed)
        let reals = (0..<10).map { _ in DqliteValue.real(Double(random.below(180_000_000)) / 1e6) }
        let values = Self.simple + Self.special + reals
        try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([])) { _, client in
            let plain = PlainDatabase()
            func both(_ sql: String, _ values: [DqliteValue] = []) async throws {
                try plain.run(sql, values)
                try await client.execute(DqliteQuery(unsafeSQL: sql, bindings: DqliteBindings(values)))
            }
            try await both("CREATE TABLE v (id INTEGER PRIMARY KEY, \(Self.columns.joined(separator: ", ")))")
            let names = Self.columns.map { String($0.prefix(1)) }
            if seed == 2 { for name in names { try await both("CREATE INDEX v_\(name) ON v (\(name))") } }
            for value in values { try await both("INSERT INTO v VALUES (NULL, ?1, ?1, ?1, ?1, ?1, ?1)", [value]) }
            let operands = names + ["id", "+t", "t || ''", "CAST(b AS TEXT)", "t COLLATE RTRIM", "NULL"]
            for _ in 0..<sized(80, full: 500) {
                let pool = random.chance(50) ? Self.simple : values
                let list = (0..<random.below(6)).map { _ in pool[random.below(pool.count)] }
                let test = "\(operands[random.below(operands.count)]) \(random.chance(50) ? "IN" : "not in")"
                let (start, end) =
                    random.chance(50)
                    ? ("SELECT quote(id) FROM v WHERE \(test)", "ORDER BY id")
                    : ("SELECT quote(\(test)", ") FROM v ORDER BY id")
                let placeholders = list.map { _ in "?" }.joined(separator: ", ")
                let expected = try plain.run("\(start) (\(placeholders)) \(end)", list)
                for query in Self.spellings(start, list, end) {
                    let found = try await client.values(query, as: String.self).collect()
                    #expect(found == expected, "\(query.sql) with \(list)")
                }
            }
        }
    }

    @Test func listsUseIndexesAndCanBeLong() async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([])) { _, client in
            try await client.execute(
                """
                CREATE TABLE v (id INTEGER PRIMARY KEY, t TEXT UNIQUE, r REAL UNIQUE, b BLOB UNIQUE);
                INSERT INTO v VALUES (1, '1', 0.5, x'01'), (2, '2', 1.5, x'02'), (3, '3', 2.5, x'03')
                """)
            let blobs = (2..<20_000).map {
                DqliteValue.blob(ByteBuffer(bytes: $0 < 4 ? [UInt8($0)] : Array("\($0)".utf8)))
            }
            let integers = (2..<50_000).map(DqliteValue.integer)
            let reals = (1..<20_000).map { DqliteValue.real(Double($0) + 0.5) }
            for (column, list) in [("id", integers), ("t", integers), ("r", reals), ("b", blobs)] {
                let start = "SELECT id FROM v WHERE \(column) IN"
                for query in Self.spellings("EXPLAIN QUERY PLAN " + start, Array(list.prefix(2)), "") {
                    let plan = try await client.query(query).collect().map { try $0["detail"].decode(String.self) }
                    #expect(plan.contains { $0.hasPrefix("SEARCH v USING") }, "\(query.sql): \(plan)")
                }
                let query: DqliteQuery = "\(unescaped: start) (\(list: list)) ORDER BY id"
                #expect(try await client.values(query, as: Int.self).collect() == [2, 3])
            }
        }
    }

    /// Some versions of SQLite round the REAL values that they parse, so the client never sends one as text.
    @Test func listOfRealsIsExactOrFails() async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([])) { _, client in
            let reals = (0..<32_767).map { Double($0) + 0.1 }
            let fitting: DqliteQuery = "SELECT 1 IN \(list: reals.dropLast())"
            #expect(fitting.bindings.count == 32_766)
            let error = await #expect(throws: DqliteError.self) {
                _ = try await client.query("SELECT 1 IN \(list: reals)")
            }
            #expect(error?.server?.message.contains("the limit is 32766") == true)
        }
    }

    @Test func listWorksWithNamedParametersAndAsTable() async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([])) { _, client in
            var query = DqliteQuery(unsafeSQL: "SELECT :a || (:a IN (", isReadOnly: true)
            query.bindings.append(1.5)
            query.append(list: [0.5, 1.5])
            query.sql += ")) || :b || :a"
            query.bindings.append("b")
            let text = try await client.value(query, as: String.self)
            #expect(text == "1.51b1.5")
            let blobs = [Data([1]), Data()]
            #expect(try await client.values("SELECT value FROM \(list: blobs)", as: Data.self).collect() == blobs)
            #expect(try await client.value("SELECT 2 IN (SELECT value FROM (\(list: [1, 2])))", as: Bool.self))
        }
    }
}
