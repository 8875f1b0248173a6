import DqliteTesting
import Foundation
import TestTraits
import Testing

/// Checks the rows and the query plans of "Filters and pages" in docs/reads.md.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct PageCursorTests {
    private struct Post: DqliteRecord {
        var id: Int
        var created: Date

        init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError) {
            (self.id, _) = (try row.decode(Int.self), try row.decode(Int.self))
            self.created = try row.decode(DqliteStored<DqliteForm.UnixSeconds>.self).value
        }
    }

    private static let schema = """
        CREATE TABLE post (id INTEGER PRIMARY KEY, author INTEGER NOT NULL, created INTEGER NOT NULL, text TEXT);
        CREATE INDEX post_created ON post (created);
        CREATE INDEX post_author ON post (author, created);
        WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 150)
        INSERT INTO post SELECT i, i % 3, i % 7, '' FROM n;
        """

    private func page(author: Int?, after last: Post?) -> DqliteQuery {
        var query: DqliteQuery = "SELECT * FROM post WHERE TRUE"
        if let author { query.append("AND author = \(author)") }
        if let last {
            let created = DqliteStored<DqliteForm.UnixSeconds>(last.created)
            query.append("AND (created, id) < (\(created), \(last.id))")
        }
        query.append("ORDER BY created DESC, id DESC LIMIT 20")
        return query
    }

    @Test func pagesHaveEachRowOnceAndUseAnIndex() async throws {
        let migrations = DqliteMigrations([DqliteMigration("1", sql: Self.schema)])
        try await DqliteTestCluster.with(nodes: 1, migrations: migrations) { _, database in
            func plan(_ query: DqliteQuery) async throws -> [String] {
                try await database.query("EXPLAIN QUERY PLAN \(query)").decode((Int, Int, Int, String).self).collect()
                    .map { $0.3 }
            }
            let cases: [(author: Int?, first: String, later: String)] = [
                (nil, "SCAN post USING INDEX post_created", "SEARCH post USING INDEX post_created (created<?)"),
                (
                    1, "SEARCH post USING INDEX post_author (author=?)",
                    "SEARCH post USING INDEX post_author (author=? AND created<?)"
                ),
            ]
            for (author, first, later) in cases {
                var posts: [Post] = []
                while posts.count <= 150 {
                    let query: DqliteQuery = self.page(author: author, after: posts.last)
                    #expect(try await plan(query) == [posts.isEmpty ? first : later])
                    let page: [Post] = try await database.records(query).collect()
                    if page.isEmpty { break }
                    posts += page
                }
                let ids: [Int] = (1...150).filter { (id: Int) in author == nil || id % 3 == author }
                let expected: [Int] = ids.sorted { (a: Int, b: Int) in (a % 7, a) > (b % 7, b) }
                #expect(posts.map(\.id) == expected)
            }
            #expect(try await plan("SELECT * FROM post WHERE \(1) IS NULL OR author = \(1)") == ["SCAN post"])
        }
    }
}
