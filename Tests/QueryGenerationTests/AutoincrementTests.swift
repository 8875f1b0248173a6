import DqliteClient
import TestTraits
import Testing

/// `migrate` hands out no ID again after a rebuild.
@Suite(.exclusive) struct AutoincrementTests {
    private static let columns = "(id INTEGER PRIMARY KEY AUTOINCREMENT, a)"
    private static let rows = """
        CREATE TABLE item \(columns); INSERT INTO item (a) VALUES (1), (2), (3); DELETE FROM item WHERE id > 1
        """
    private static let copy = "CREATE TABLE next \(columns); INSERT INTO next SELECT * FROM item;"
    private static let swap = "DROP TABLE item; ALTER TABLE next RENAME TO item;"
    private static let again = "DROP TABLE item; CREATE TABLE item \(columns);"

    /// The migrations after ``rows``, and the next ID.
    private static let cases: [([String], Int)] = [
        ([copy + swap], 4), ([copy, swap], 4), (["DELETE FROM item;" + copy + swap], 4),
        (["ALTER TABLE item RENAME TO old; CREATE TABLE ITEM \(columns); INSERT INTO item SELECT * FROM old"], 4),
        (["CREATE TEMP TABLE kept AS SELECT * FROM item; \(again) INSERT INTO item SELECT * FROM kept"], 4),
        ([copy + "INSERT INTO next VALUES (9, 0);" + swap], 10),
        ([copy + swap + "INSERT INTO item (a) VALUES (4)"], 5), ([copy + swap + "\n-- the end\n"], 4),
        // These mean to start anew.
        ([again], 1), ([again + "INSERT INTO item (a) VALUES (1)"], 2),
        ([copy + swap + "UPDATE \"sqlite_sequence\" SET seq = 2"], 3),
    ]

    @Test func rebuildKeepsTheCounter() async throws {
        for (texts, next) in Self.cases {
            let all: [DqliteMigration] = ([Self.rows] + texts).enumerated().map { DqliteMigration("m\($0)", sql: $1) }
            // The migrations of a new database share a transaction.
            for first in [1, all.count] {
                try await MigrationProject.withNode { client in
                    for count in first...all.count { try await client.migrate(DqliteMigrations(Array(all[..<count]))) }
                    let id = try await client.value("INSERT INTO item (a) VALUES (0) RETURNING id", as: Int.self)
                    #expect(id == next, "\(texts), \(first)")
                }
            }
        }
    }
}
