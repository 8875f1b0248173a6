import DqliteProtocol
import DqliteTesting
import Foundation
import TestTraits
import Testing

@testable import DqliteClient

enum PostOrder: String, DqliteCodable { case newest, first }

/// Calls functions with optional filters and chosen orders, among them that of "Filters and pages" in docs/reads.md.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct OptionalFilterTests {
    private struct Unencodable: DqliteEncodable {
        func encode(into bindings: inout DqliteBindings) { bindings.appendUnencodable("no") }
    }

    private func withPosts(_ body: (DqliteClient) async throws -> Void) async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: Migrations.all) { _, database in
            try await database.execute(
                """
                WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 150)
                INSERT INTO post SELECT i, i % 3, nullif(i % 4, 0), i % 7, nullif(i % 5, 0), i FROM n
                """)
            try await body(database)
        }
    }

    @Test(arguments: [nil, 1] as [Int?]) func pagesHaveEachRowOnce(author: Int?) async throws {
        try await self.withPosts { database throws in
            var posts: [PostRecord] = []
            while posts.count <= 150 {
                let last: PostRecord? = posts.last
                let page = try await database.posts(author: author, lastCreated: last?.created, lastID: last?.id)
                    .collect()
                if page.isEmpty { break }
                posts += page
            }
            let ids: [Int] = (1...150).filter { (id: Int) in author == nil || id % 3 == author }
            #expect(posts.map(\.id) == ids.sorted { (a: Int, b: Int) in (a % 7, a) > (b % 7, b) })
        }
    }

    @Test(arguments: [PostOrder.newest, .first]) func pagesFollowTheChosenOrder(sort: PostOrder) async throws {
        try await self.withPosts { database throws in
            var posts: [PostRecord] = []
            while posts.count <= 150 {
                let last: PostRecord? = posts.last
                let page = try await database.sortedPosts(
                    lastCreated: sort == .newest ? last?.created : nil, lastID: last?.id,
                    afterID: sort == .first ? last?.id : nil, sort: sort
                ).collect()
                if page.isEmpty { break }
                posts += page
            }
            let newest: [Int] = (1...150).sorted { (a: Int, b: Int) in (a % 7, a) > (b % 7, b) }
            #expect(posts.map(\.id) == (sort == .newest ? newest : Array(1...150)))
        }
    }

    @Test func conditionsHoldAsTheyDoInSQLite() async throws {
        try await self.withPosts { database throws in
            // The second text is equal to the first one in Swift, but not in SQLite.
            let modes: [DqliteValue] = [.text("\u{e9}"), .text("e\u{301}"), .null, .real(.nan), .integer(1)]
            let flags: [(Bool?, Int?)] = [(nil, nil), (true, 0), (false, -2), (true, 1), (false, nil)]
            for mode in modes {
                for (even, author) in flags {
                    let unchanged: DqliteQuery = """
                        SELECT id FROM post WHERE (NOT \(even) OR id % 2 = 0) AND (\(author) OR author = 0)
                            AND (\(mode) <> '\u{e9}' OR id > 6) AND id <= 12
                        ORDER BY CASE WHEN \(mode) = '\u{e9}' THEN id END DESC,
                            CASE WHEN \(mode) <> '\u{e9}' AND NOT \(even) THEN id % 3 END, id
                        """
                    let ids = try await database.postsByConditions(even: even, author: author, mode: mode).collect()
                    #expect(try await database.values(unchanged, as: Int.self).collect() == ids)
                }
            }
        }
    }

    @Test func unencodableArgumentOfAConditionFailsTheQuery() {
        var query = DqliteQuery(unsafeSQL: "SELECT 1")
        #expect(query.isArgument(Unencodable(), equalTo: "") == nil)
        #expect(query.bindings.problem != nil && query.bindings.isEmpty)
    }

    @Test func filtersKeepTheirMeaning() async throws {
        try await self.withPosts { database throws in
            func ids(
                shelves: [Int]? = nil, score: Double? = nil, price: Decimal? = nil, prices: [Decimal]? = nil
            ) async throws -> [Int] {
                try await database.searchPosts(shelves: shelves, score: score, price: price, prices: prices, last: 12)
                    .collect()
            }
            #expect(try await ids() == Array(1...12))
            #expect(try await ids(score: .nan) == Array(1...12))
            #expect(try await ids(shelves: []) == [])
            #expect(try await ids(shelves: [1, 3]) == [1, 3, 5, 7, 9, 11])
            #expect(try await ids(shelves: [1, 3], score: 3) == [3, 9])
            // As text, 10 would be less than 9.
            #expect(try await ids(price: 9) == [10, 11, 12])
            #expect(try await ids(price: 9, prices: [2, 11]) == [11])
        }
    }

    @Test func batchesAndLiveQueriesHaveFilters() async throws {
        try await self.withPosts { database throws in
            var results = database.observe { snapshot in
                try await snapshot.searchPosts(shelves: [1], score: nil, price: nil, prices: nil, last: 12).collect()
            }.makeAsyncIterator()
            #expect(try await results.next() == [1, 5, 9])
            var batch = DqliteBatch()
            batch.deletePosts(in: [], author: 0, requiringChanges: 0)
            batch.deletePosts(in: nil, author: 2, requiringChanges: 50)
            _ = try await database.execute(batch)
            var ids: [Int]? = [1, 5, 9]
            while ids == [1, 5, 9] { ids = try await results.next() }
            #expect(ids == [1, 9])
        }
    }

    @Test func costsHaveARowForEachCombinationOfFilters() async throws {
        try await self.withPosts { database throws in
            for shelves in [nil, [1], [1, 2], [1, 2, 3]] {
                _ = try await database.searchPosts(shelves: shelves, score: nil, price: nil, prices: nil, last: 12)
                    .collect()
            }
            let accounts = try await database.cluster.costs(ofDatabases: false).ranked(by: .calls)
                .filter { $0.text.hasPrefix("SELECT id FROM post") }
            let rest = "AND (?) AND (?) AND (?) AND id <= ? ORDER BY id"
            let list = "(shelf IN (SELECT +value FROM json_each(?)))"
            let texts: [String] = [list, "(?)"].map { "SELECT id FROM post WHERE \($0) \(rest)" }
            #expect(accounts.map(\.text) == texts)
            #expect(accounts.map(\.costs.calls) == [3, 1])
        }
    }

    @Test func nullIsWhatSQLiteWouldReceive() {
        #expect(DqliteQuery.isNull(Int??.some(nil)) && DqliteQuery.isNull(Float.nan))
        #expect(DqliteQuery.isNull(DqliteValue.null) && DqliteQuery.isNull(DqliteValue.real(.nan)))
        #expect(!DqliteQuery.isNull("") && !DqliteQuery.isNull(Double.infinity) && !DqliteQuery.isNull(Unencodable()))
    }
}
