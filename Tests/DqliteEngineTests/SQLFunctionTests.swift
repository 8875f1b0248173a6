import CDqliteSQLite
import CSQLFunctions
import DqliteProtocol
import TestTraits
import Testing

@testable import DqliteEngine

/// Compares the engine's versions of SQL functions with SQLite's own.
@Suite("SQL functions", .exclusive)
struct SQLFunctionTests {
    /// Runs the same statement with SQLite's own functions and with the engine's.
    private final class Pair {
        let connections: [OpaquePointer]

        init(maximumLength: Int32) {
            self.connections = (0..<2).map { _ in
                var connection: OpaquePointer?
                sqlite3_open(":memory:", &connection)
                sqlite3_limit(connection, SQLITE_LIMIT_LENGTH, maximumLength)
                return connection!
            }
            #expect(sf_register(self.connections[1], { _ in 0 }, { _, _ in 0 }, nil) == SQLITE_OK)
        }

        deinit { for connection in self.connections { sqlite3_close(connection) } }

        func statements(_ sql: String) throws -> [OpaquePointer] {
            try self.connections.map { connection in
                var statement: OpaquePointer?
                sqlite3_prepare_v2(connection, sql, -1, &statement, nil)
                return try #require(statement, "\(String(cString: sqlite3_errmsg(connection)))")
            }
        }
    }

    private enum Argument {
        case null
        case integer(Int64)
        case real(Double)
        case text([UInt8])
        case blob([UInt8])

        /// Returns a random value. Its bytes come from a small set, so that patterns often match, and include NUL and
        /// parts of characters.
        static func random(maximumSize: Int, using random: inout SplitMix) -> Self {
            let alphabet: [UInt8] = [
                0x61, 0x62, 0x20, 0x61, 0x31, 0x2d, 0x2e, 0x41, 0x00, 0x80, 0x81, 0xc3, 0xa9, 0xe2, 0xff, 0x20,
            ]
            let letters = alphabet.prefix([2, 3, 8, 16].randomElement(using: &random)!)
            let bytes = (0..<Int.random(in: 0...maximumSize, using: &random)).map { _ in
                letters.randomElement(using: &random)!
            }
            switch Int.random(in: 0..<12, using: &random) {
            case 0: return .null
            case 1: return .integer(.random(in: -100...100, using: &random))
            case 2: return .real(Double(Int.random(in: -100...100, using: &random)) / 8)
            case 3...5: return .blob(bytes)
            default: return .text(bytes)
            }
        }

        func bind(to statement: OpaquePointer, at position: Int32) {
            let transient = unsafeBitCast(-1, to: sqlite3_destructor_type.self)
            // An empty array may have no address. SQLite would then bind NULL instead of an empty value, so add a byte
            // that does not belong to the value.
            switch self {
            case .null: sqlite3_bind_null(statement, position)
            case .integer(let value): sqlite3_bind_int64(statement, position, value)
            case .real(let value): sqlite3_bind_double(statement, position, value)
            case .text(let bytes):
                (bytes + [0]).withUnsafeBytes {
                    _ = sqlite3_bind_text(
                        statement, position, $0.baseAddress!.assumingMemoryBound(to: CChar.self), Int32(bytes.count),
                        transient)
                }
            case .blob(let bytes):
                (bytes + [0]).withUnsafeBytes {
                    _ = sqlite3_bind_blob(statement, position, $0.baseAddress, Int32(bytes.count), transient)
                }
            }
        }
    }

    /// A fast generator of random numbers, so that a test can run many trials.
    private struct SplitMix: RandomNumberGenerator {
        var state: UInt64

        mutating func next() -> UInt64 {
            self.state &+= 0x9e37_79b9_7f4a_7c15
            var result = self.state
            result = (result ^ (result >> 30)) &* 0xbf58_476d_1ce4_e5b9
            result = (result ^ (result >> 27)) &* 0x94d0_49bb_1331_11eb
            return result ^ (result >> 31)
        }
    }

    /// Runs one step, and describes its result or error with all bytes.
    private static func result(of statement: OpaquePointer) -> [String] {
        defer { sqlite3_reset(statement) }
        let code = sqlite3_step(statement)
        guard code == SQLITE_ROW else {
            return ["\(code)", String(cString: sqlite3_errmsg(sqlite3_db_handle(statement)))]
        }
        return (0..<sqlite3_column_count(statement)).map { column in
            let type = sqlite3_column_type(statement, column)
            let bytes = UnsafeRawBufferPointer(
                start: sqlite3_column_blob(statement, column), count: Int(sqlite3_column_bytes(statement, column)))
            return "\(type) \(Array(bytes))"
        }
    }

    @Test(
        "the functions return the same results as SQLite's own", arguments: [1 << 20, 40] as [Int32],
        [
            "instr(?1, ?2), ?3", "replace(?1, ?2, ?3)", "trim(?1, ?2), ?3", "ltrim(?1, ?2), ?3", "rtrim(?1, ?2), ?3",
            "trim(?1), ltrim(?2), rtrim(?3)", "replace(?1, ?2, ?3) || typeof(?1), typeof(?2)",
        ])
    func sameResults(maximumLength: Int32, expression: String) throws {
        let pair = Pair(maximumLength: maximumLength)
        let statements = try pair.statements("SELECT \(expression)")
        defer { for statement in statements { sqlite3_finalize(statement) } }
        let seed = UInt64.random(in: 0 ... .max)
        var random = SplitMix(state: seed)
        for _ in 0..<4000 {
            let arguments = [14, 4, 4].map { Argument.random(maximumSize: $0, using: &random) }
            for statement in statements {
                for (index, argument) in arguments.enumerated() { argument.bind(to: statement, at: Int32(index + 1)) }
            }
            let (expected, result) = (Self.result(of: statements[0]), Self.result(of: statements[1]))
            guard expected == result else {
                Issue.record("\(expression) with \(arguments) returned \(result), not \(expected) (seed \(seed))")
                return
            }
        }
    }

    @Test("json_patch returns the same results as SQLite's own, and recognizes its own results as JSON")
    func patches() throws {
        let pair = Pair(maximumLength: 1 << 20)
        let values = [
            "'{}'", "'{\"a\":1,\"b\":{\"c\":[1,2]}}'", "'{\"a\":null,\"b\":{\"d\":\"x\"}}'", "'[1]'", "'x'", "''",
            "NULL", "5", "2.5",
            "x'7b7d'", "json_object('k', json('[1]'))", "'null'", "zeroblob(3)",
        ]
        for (first, second) in values.flatMap({ first in values.map { (first, $0) } }) {
            let call = "json_patch(\(first), \(second))"
            for expression in [call, "typeof(\(call)), json_array(\(call))", "json_patch(\(call), '{\"z\":1}')"] {
                let statements = try pair.statements("SELECT \(expression)")
                #expect(Self.result(of: statements[0]) == Self.result(of: statements[1]), "\(expression)")
                for statement in statements { sqlite3_finalize(statement) }
            }
        }
    }

    @Test(arguments: ["json_set", "json_insert"]) func editsReturnTheSameResultsAsSQLitesOwn(name: String) throws {
        let pair = Pair(maximumLength: 1 << 20)
        let values = [
            "'{}'", "'{\"a\":1,\"b\":[1]}'", "'x'", "''", "NULL", "5", "2.5", "x'7b7d'",
            "json_object('k', json('[1]'))",
            "json('[2]')", "'[2]' -> '$'", "'a' || char(0) || 'b'", "zeroblob(3)",
        ]
        let paths = ["'$.a'", "'$.c.d[0]'", "'$.b[#]'", "'$'", "'a'", "NULL", "7"]
        var calls = ["()", "('{}')", "('{}', '$.a')"]
        calls.append("('{}', " + (1...40).map { "'$.k\($0)', json('[\($0)]')" }.joined(separator: ", ") + ")")
        for (value, path) in values.flatMap({ value in paths.map { (value, $0) } }) {
            calls += ["(\(value), \(path), 1)", "('{\"a\":1,\"b\":[1]}', \(path), \(value), '$.z', '[3]')"]
        }
        for call in calls.map({ name + $0 }) {
            let statements = try pair.statements(
                "SELECT typeof(\(call)) || json_array(\(call), \(name)(\(call), '$.y', 1))")
            #expect(Self.result(of: statements[0]) == Self.result(of: statements[1]), "\(call)")
            for statement in statements { sqlite3_finalize(statement) }
        }
    }

    @Test(arguments: ["json_set", "json_insert"], [".a", "[0]"])
    func deepPathFailsAlsoInLargeDocument(name: String, step: String) throws {
        let engine = try TestEngine()
        let session = try engine.session()
        let path: String = "'$.x' || replace(hex(zeroblob(2500000)), '00', '\(step)')"
        let flat: String = "'{\"a\":[0' || replace(hex(zeroblob(500000)), '00', ',0') || ']}'"
        for document in ["'{}'", flat] {
            let error = failure { try session.query("SELECT \(name)(\(document), \(path), 1)") }
            #expect(error?.message.contains("JSON path too deep") == true)
        }
        #expect(try session.query("SELECT \(name)(\(flat), '$.b', 7) ->> 'b'").rows == [[.integer(7)]])
    }

    @Test("json_patch rejects two large objects, for which SQLite would need hours")
    func largePatch() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        let members =
            "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n LIMIT 200000), "
            + "o(j) AS (SELECT json_group_object(x, x) FROM n) "
        #expect(failure { try session.query(members + "SELECT length(json_patch(j, j)) FROM o") }?.code == 18)
        #expect(try session.query(members + "SELECT length(json_patch(j, '{}')) > 9 FROM o").rows == [[.integer(1)]])
    }

    @Test(
        "functions on large values take little time", .realTime("computing that takes time"),
        arguments: [
            "instr(zeroblob(8000000), zeroblob(4000000) || x'01')",
            "length(replace(hex(zeroblob(4000000)), hex(zeroblob(2000000)) || '1', ''))",
        ])
    func largeValues(expression: String) throws {
        let engine = try TestEngine()
        #expect(try engine.session().query("SELECT \(expression) < 9000000").rows == [[.integer(1)]])
    }

    @Test("an interrupt ends trim with a large set of characters", .realTime("computing that takes time"))
    func interruptedTrim() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        let characters = "replace(hex(zeroblob(2000000)), '0', 'b') || 'a'"
        let sql = "SELECT trim(replace(hex(zeroblob(2000000)), '0', 'a'), \(characters))"
        #expect(failure { try session.query(sql, timeout: .milliseconds(50)) }?.code == 9)
    }

    @Test("indexes, generated columns, and constraints can use the functions, and LIKE uses indexes")
    func schemas() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        try session.exec(
            """
            CREATE TABLE t (
                a TEXT COLLATE NOCASE, b AS (replace(a, 'x', 'y')) STORED, c AS (trim(a)), CHECK (instr(a, 'z') = 0));
            CREATE INDEX i ON t (ltrim(a, 'x')); CREATE INDEX j ON t (a); CREATE INDEX k ON t (b) WHERE rtrim(b) <> '';
            INSERT INTO t VALUES (' xa ')
            """)
        #expect(try session.query("SELECT b, c FROM t").rows == [[.text(" ya "), .text("xa")]])
        #expect(failure { try session.exec("INSERT INTO t VALUES ('z')") }?.code == 275)
        for (condition, index) in [("ltrim(a, 'x') = 'a'", "USING INDEX i"), ("a LIKE 'xa%'", "INDEX j (a>? AND a<?)")]
        {
            let plan = try session.query("EXPLAIN QUERY PLAN SELECT * FROM t WHERE \(condition)")
            guard case .text(let detail) = plan.rows[0][3] else { throw EngineError(code: 1, message: "no plan") }
            #expect(detail.contains(index), "\(detail)")
        }
    }
}
