import DqliteProtocol
import TestTraits
import Testing

@testable import DqliteEngine

/// A short read with LIKE or GLOB runs on the caller's thread, although SQLite compiles it for each pattern (rule 15).
@Suite(.exclusive, .enabled(if: Bytecode.hasStackForJSON)) struct PatternReadTests {
    private let engine: TestEngine
    private let session: TestSession

    init() throws {
        self.engine = try EnginePlacementTests.engine(
            """
            CREATE TABLE t (a INTEGER PRIMARY KEY, b TEXT COLLATE NOCASE); CREATE INDEX i ON t (b);
            INSERT INTO t VALUES (1, 'apple'), (2, 'Apricot'), (3, 'pear'); CREATE VIEW v AS SELECT * FROM t
            """)
        self.session = try self.engine.session()
    }

    private func expect(_ sql: String, _ pattern: String, finds keys: [Int64], isOnCaller: Bool?) throws {
        let result = try EnginePlacementTests.query(self.session, sql, [.text(pattern)])
        #expect(result.rows == keys.map { [.integer($0)] }, "\(pattern)")
        if let isOnCaller { #expect(result.isOnCaller == isOnCaller, "\(pattern)") }
    }

    private func warm(_ sql: String) throws {
        for _ in 0..<3 { try self.expect(sql, "none", finds: [], isOnCaller: nil) }
        try self.expect(sql, "none", finds: [], isOnCaller: true)
    }

    @Test func eachPatternGetsItsOwnRows() throws {
        let (like, glob) = ("SELECT a FROM t WHERE b LIKE ? ORDER BY +a", "SELECT a FROM t WHERE b GLOB ? ORDER BY +a")
        try self.warm(like)
        try self.warm(glob)
        try self.expect(like, "ap%", finds: [1, 2], isOnCaller: true)
        try self.expect(like, "%r%", finds: [2, 3], isOnCaller: true)
        try self.expect(glob, "ap*", finds: [1], isOnCaller: true)
        try self.expect(like, "PEAR", finds: [3], isOnCaller: true)
    }

    @Test func longPatternAndLargeValueLeaveTheCallersThread() throws {
        let sql = "SELECT a FROM t WHERE b LIKE ? ORDER BY +a"
        try self.warm(sql)
        try self.expect(sql, String(repeating: "%", count: 60) + "r", finds: [3], isOnCaller: false)
        try self.session.exec("UPDATE t SET b = printf('%.5000c', 'x') || 'y' WHERE a = 1")
        try self.expect(sql, "%y", finds: [1], isOnCaller: false)
    }

    @Test(arguments: ["v", "(SELECT * FROM t)"]) func viewOrSubqueryLeavesTheCallersThread(source: String) throws {
        for _ in 0..<5 {
            try self.expect("SELECT a FROM \(source) WHERE b LIKE ?", "pe%", finds: [3], isOnCaller: false)
        }
    }

    @Test func changeOfTheSchemaLeavesTheCallersThread() throws {
        let sql = "SELECT a FROM t WHERE b LIKE ?"
        try self.warm(sql)
        try self.session.exec("ALTER TABLE t RENAME TO u; CREATE VIEW t AS SELECT a + 10 AS a, b FROM u")
        for _ in 0..<4 { try self.expect(sql, "pe%", finds: [13], isOnCaller: false) }
    }
}
