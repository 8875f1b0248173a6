import DqliteProtocol
import TestTraits
import Testing

@testable import DqliteEngine

@Suite(.exclusive) struct LimitMessageTests {
    /// Clients of the dqlite encoding can compare the whole message with SQLite's.
    @Test func errorsOfSQLiteNameTheirLimit() throws {
        let engine = try TestEngine { $0.maximumSQLSize = 100_000 }
        let (old, new) = (try engine.session("test", .dqlite), try engine.session("test", .protobuf))
        func repeated(_ text: String, _ count: Int) -> String { String(repeating: text, count: count) }
        let cases: [(sql: String, message: String, limit: String)] = [
            ("SELECT '\(repeated("a", 100_000))'", "statement too long", "100000 bytes"),
            ("SELECT ?32766, ?", "too many SQL variables", "32766"),
            ("SELECT zeroblob(70000000)", "string or blob too big", "67108864 bytes"),
            ("SELECT 'a' LIKE '\(repeated("a", 1001))'", "LIKE or GLOB pattern too complex", "1000 bytes"),
            ("SELECT 1\(repeated(", 1", 2000))", "too many columns in result set", "2000"),
            ("SELECT 1\(repeated(" UNION SELECT 1", 500))", "too many terms in compound SELECT", "500"),
        ]
        for (sql, message, limit) in cases {
            #expect(failure { try old.query(sql) }?.message == message)
            #expect(failure { try new.query(sql) }?.message == "\(message): the limit is \(limit)")
        }
    }
}
