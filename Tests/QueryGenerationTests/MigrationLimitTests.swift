import TestTraits
import Testing

@testable import QueryGeneration

/// A migration that never ends is an error at its line.
@Suite(.exclusive, .timeLimit(.minutes(1))) struct MigrationLimitTests {
    @Test(arguments: [
        ("INSERT INTO t SELECT zeroblob(10000) FROM n", 60, "can store 1 MiB"),
        ("INSERT INTO scratch SELECT zeroblob(10000) FROM n", 60, "can store 1 MiB"),
        ("SELECT count(*) FROM n", 0, "has not ended after 0 seconds"),
    ])
    func endlessStatementFails(_ sql: String, _ seconds: Int, _ reason: String) {
        let text = """
            CREATE TABLE t (x); CREATE TEMP TABLE scratch (x);
            WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) \(sql);
            """
        var (runner, log) = (MigrationRunner(Database()), Diagnostics())
        runner.limits = MigrationLimits(seconds: seconds, mebibytes: 1)
        _ = runner.run([MigrationFile(SourceFile(path: "1_a.sql", text: text))], &log)
        let messages = log.list.map(\.description)
        #expect(messages.map { $0.hasPrefix("1_a.sql:2:1: error") && $0.contains(reason) } == [true], "\(messages)")
    }
}
