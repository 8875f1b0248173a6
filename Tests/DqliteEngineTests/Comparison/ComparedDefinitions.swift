import CDqliteSQLite
import DqliteProtocol

@testable import DqliteEngine

/// The function `tally` and the collation `backward`, once for the engine and once with SQLite's own API.
enum ComparedDefinitions {
    /// Makes a random statement use them.
    static func rewrite(_ sql: String) -> String {
        sql.replacing("length(", with: "tally(").replacing("upper(", with: "tally(")
            .replacing("NOCASE", with: "backward")
    }

    /// Statements that follow those which create the first tables.
    static let start = [
        "CREATE INDEX tallied ON t0 (tally(b), c COLLATE backward)", "ALTER TABLE t2 ADD COLUMN c AS (tally(a))",
        "CREATE UNIQUE INDEX backward ON t1 (a COLLATE backward)",
        "CREATE VIEW v0 AS SELECT tally(b) AS a, b, c FROM t0",
        "CREATE TRIGGER tallying AFTER INSERT ON t1 BEGIN INSERT INTO t2 (a, b) VALUES (tally(new.b), 1); END",
    ]

    static func forEngine() throws -> Definitions {
        let tally = Definition.Body.scalar(argumentCount: 1, isDeterministic: true) { call in
            switch try call.argument(0) {
            case .integer(let number): call.finish(.integer(number % 3))
            case .text(let bytes), .blob(let bytes): call.finish(.integer(Int64(bytes.count)))
            default: break
            }
        }
        let backward = Definition.Body.collation {
            $0.elementsEqual($1) ? 0 : $0.lexicographicallyPrecedes($1) ? 1 : -1
        }
        return try Definitions(
            [Definition("tally", version: 1, tally), Definition("backward", version: 1, backward)], extensions: [])
    }

    static func register(on handle: OpaquePointer) {
        sqlite3_create_function(
            handle, "tally", 1, SQLITE_UTF8 | SQLITE_DETERMINISTIC, nil,
            { context, _, values in
                switch sqlite3_value_type(values![0]) {
                case SQLITE_INTEGER: sqlite3_result_int64(context, sqlite3_value_int64(values![0]) % 3)
                case SQLITE_TEXT, SQLITE_BLOB: sqlite3_result_int(context, sqlite3_value_bytes(values![0]))
                default: break
                }
            }, nil, nil)
        sqlite3_create_collation(handle, "backward", SQLITE_UTF8, nil) { _, leftCount, left, rightCount, right in
            let pairs = zip(
                UnsafeRawBufferPointer(start: left, count: Int(leftCount)),
                UnsafeRawBufferPointer(start: right, count: Int(rightCount)))
            return pairs.first { $0 != $1 }.map { Int32($1) - Int32($0) } ?? rightCount - leftCount
        }
    }
}
