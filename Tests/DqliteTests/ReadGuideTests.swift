import Dqlite
import ServiceLifecycle
import TestSupport
import TestTraits
import Testing

// swift-format-ignore
/// Runs the examples of docs/reads.md. They are not formatted, because their lines must be those of the page.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct ReadGuideTests {
    @Test func pageShowsOnlyExamplesOfTheTests() throws {
        let page = try DocumentationPage("docs/reads.md")
        let files: [String] = [
            "Tests/DqliteTests/ReadGuideTests.swift", "Tests/DqliteTests/FeedTests.swift",
            "Tests/QueryPluginTests/OptionalFilterTests.swift", "Tests/QueryPluginTests/Queries/Posts.sql",
            "Tests/QueryPluginTests/Migrations/0005_create_post.sql",
        ]
        #expect(try page.examples(missingFrom: files) == [])
    }

    @Test func examplesWork() async throws {
        try await withTemporaryDirectoryAsync { directory in
            var configuration = DqliteConfiguration.environment()
            configuration.readConsistency = .local
            (configuration.node.dataDirectory, configuration.callTimeout) = (directory + "/data", .seconds(60))
            let schema = "CREATE TABLE book (title)"
            let database = DqliteDatabase(
                "main", configuration: configuration, migrations: DqliteMigrations([DqliteMigration("1", sql: schema)]),
                logger: Copies.logger)
            let group = ServiceGroup(services: [database], logger: Copies.logger)
            async let running: Void = group.run()

            let options = DqliteCallOptions(readConsistency: .local(maximumLag: .milliseconds(100)))
            let count = try await database.value("SELECT count(*) FROM book", as: Int.self, options: options)
            let exact = try await database.reading(.linearizable).value("SELECT count(*) FROM book", as: Int.self)
            #expect(count == 0 && exact == 0)

            let title = "Ubik"
            try await database.execute("INSERT INTO book (title) VALUES (\(title))")
            let cookie = database.readToken.description

            // In the next request, on any instance:
            let reader = database.reading(.local(after: DqliteReadToken(cookie)))
            let titles = try await reader.values("SELECT title FROM book", as: String.self).collect()
            #expect(titles == ["Ubik"])

            let (events, report) = AsyncStream.makeStream(of: String.self)
            @Sendable func show(_ titles: [String]) { report.yield(titles.joined(separator: ", ")) }
            let showing = Task {
                let books = database.observe { snapshot in
                    try await snapshot.values("SELECT title FROM book ORDER BY title", as: String.self).collect()
                }
                for try await titles in books { show(titles) }
            }
            var iterator = events.makeAsyncIterator()
            #expect(await iterator.next() == "Ubik")
            try await database.execute("INSERT INTO book (title) VALUES ('Earthsea')")
            #expect(await iterator.next() == "Earthsea, Ubik")
            await group.triggerGracefulShutdown()
            try await running
            try await showing.value
        }
    }
}
