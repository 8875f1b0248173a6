package import Dqlite

/// The tables of the programs, and the statements that use them.
package enum Schema {
    package static let database = "programs.db"
    package static let tenant = "programs-tenant.db"

    /// The marks have no unique key, which would hide a write that has run twice.
    package static let migrations = DqliteMigrations([
        DqliteMigration(
            "marks",
            sql: """
                CREATE TABLE mark (run INTEGER, mark INTEGER, n INTEGER CHECK (n > 0));
                CREATE INDEX marks_of_run ON mark (run, mark);
                CREATE TABLE number (n INTEGER PRIMARY KEY);
                INSERT INTO number \(Self.numbers(upTo: 200)) SELECT i FROM numbers;
                """)
    ])

    /// Wide rows that take no space on the disk.
    static let wideRow = "n, zeroblob(4000)"
    static let slowCondition = "(\(Self.numbers(upTo: 20_000)) SELECT count(*) FROM numbers) > 0"
    static let version: DqliteQuery = "SELECT coalesce(max(rowid), 0) FROM mark"

    private static func numbers(upTo count: Int) -> String {
        "WITH RECURSIVE numbers (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM numbers LIMIT \(count))"
    }

    static func select(rows: Int) -> String { "SELECT \(Self.wideRow) FROM number WHERE n <= \(rows)" }

    /// - Parameter violates: Whether the last row violates a constraint.
    static func insert(run: Int, mark: Int, rows: Int, violates: Bool) -> String {
        "INSERT INTO mark SELECT \(run), \(mark), n\(violates ? " % \(rows)" : "") FROM number WHERE n <= \(rows)"
    }

    /// The query reads the same pages for any value of `due`, because only a change of its pages wakes a live query.
    static func count(run: Int, mark: Int, due: Int) -> DqliteQuery {
        "SELECT count(*) FROM mark WHERE run = \(run) AND mark = \(mark) AND n <= \(due)"
    }

    static func counts(run: Int) -> DqliteQuery { "SELECT mark, count(*) FROM mark WHERE run = \(run) GROUP BY mark" }
}
