import DqliteTesting
import Foundation
import TestSupport
import TestTraits
import Testing

struct BookmarkID: RawRepresentable, DqliteCodable, Codable, Hashable { var rawValue: Int }

// swift-format-ignore
/// Runs the examples of docs/queries.md. They are not formatted, because their lines must be those of the page.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct QueryGuideTests {
    @Test func pageShowsOnlyExamplesOfThisTarget() throws {
        let page = try DocumentationPage("docs/queries.md")
        let files = [
            "QueryGuideTests.swift", "Migrations/0001_create_bookmark.sql", "Queries/Bookmarks.sql", "queries.conf",
            "Migrations/0003_create_invoice.sql", "Queries/Invoices.sql", "TableRecordTests.swift",
            "Migrations/0006_create_flag.sql", "Queries/Flags.sql", "RecordTests.swift",
        ]
        let languages: Set = ["swift", "sql", "conf"]
        #expect(Set(page.examples.map(\.language)) == languages)
        #expect(try page.examples(in: languages, missingFrom: files.map { "Tests/QueryPluginTests/" + $0 }) == [])
    }

    @Test func examplesRun() async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([])) { _, database in
            let (url, yesterday) = (try #require(URL(string: "https://swift.org/")), Date.now - 86_400)
            try await database.migrate(Migrations.all)

            let id = try await database.addBookmark(url: url, tags: ["swift"])
            let recent = try await database.recentBookmarks(since: yesterday).collect()

            #expect(id == BookmarkID(rawValue: 1))
            #expect(recent.map(\.id) == [id] && recent.map(\.url) == [url])
            #expect(try await database.recentBookmarks(since: .now + 60).collect() == [])

            let urls = try await database.findBookmarks(since: yesterday, ids: nil).collect()

            #expect(urls == [url])

            let sorted = try await database.sortedBookmarks(sort: .newest).collect()

            #expect(sorted == [url] && SortedBookmarksSort.allCases == [.newest, .url])
            let today = try #require(DqliteDay("2026-11-22"))
            let price = try #require(Decimal(string: "1.123456789012345678"))

            let page = try await database.bookmarkPage(url: "https:%", limit: 20, offset: 0).collect()
            let marked = try await database.markBookmarks(state: .read, ids: [id])
            try await database.addPayments([(bookmark: id, day: today, amount: price)])

            #expect(page == [url] && marked == 1)
            let stored = "SELECT printf('%s %s %s %s %s', url, state, tags, day, amount) FROM bookmark, payment"
            #expect(
                try await database.value(DqliteQuery(unsafeSQL: stored), as: String.self)
                    == #"https://swift.org/ read ["swift"] 2026-11-22 1.123456789012345678"#)

            let payments = try await database.ListPayments(ids: [id], day: nil).collect()
            let tags = payments.flatMap(\.bookmark.tags)

            #expect(tags == ["swift"] && payments.map(\.amount) == [price])
            #expect(try await database.ListPayments(ids: [id], day: today).collect() == payments)
            #expect(try await database.ListPayments(ids: [id], day: DqliteDay("2026-11-23")).collect() == [])
            #expect(try JSONDecoder().decode([ListPaymentsRow].self, from: JSONEncoder().encode(payments)) == payments)

            var batch = DqliteBatch()
            batch.markBookmarks(state: .unread, ids: [id], requiringChanges: 1)
            let newest = batch.recentBookmarks(since: yesterday)
            let bookmarks = try await database.execute(batch)[newest]

            #expect(bookmarks.map(\.url) == [url])
            #expect(try await database.value("SELECT state FROM bookmark", as: String.self) == "unread")
        }
    }
}
