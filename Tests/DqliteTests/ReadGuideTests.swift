import Dqlite
import ServiceLifecycle
import TestSupport
import Testing

// swift-format-ignore
/// Runs the examples of docs/reads.md. They are not formatted, because their lines must be those of the page.
@Suite(.timeLimit(.minutes(2)))
struct ReadGuideTests {
    @Test func pageShowsOnlyExamplesOfThisFile() throws {
        let page = try DocumentationPage("docs/reads.md")
        #expect(try page.examples(missingFrom: ["Tests/DqliteTests/ReadGuideTests.swift"]) == [])
    }

    @Test func examplesWork() async throws {
        try await withTemporaryDirectory { directory in
            var configuration = DqliteConfiguration.environment()
            configuration.readConsistency = .local
            (configuration.node.dataDirectory, configuration.callTimeout) = (directory + "/data", .seconds(60))
            let schema = "CREATE TABLE book (title); CREATE TABLE outbox (id INTEGER PRIMARY KEY, text)"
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

            // In the next request, on any copy:
            let reader = database.reading(.local(after: DqliteReadToken(cookie)))
            let titles = try await reader.values("SELECT title FROM book", as: String.self).collect()
            #expect(titles == ["Ubik"])

            let (events, report) = AsyncStream.makeStream(of: String.self)
            @Sendable func show(_ titles: [String]) { report.yield(titles.joined(separator: ", ")) }
            @Sendable func send(_ text: String) async throws { report.yield(text) }
            let showing = Task {
                let books = database.observe { snapshot in
                    try await snapshot.values("SELECT title FROM book ORDER BY title", as: String.self).collect()
                }
                for try await titles in books { show(titles) }
            }
            let sending = Task {
                try await database.whileLeading {
                    for try await rows in database.observe("SELECT id, text FROM outbox ORDER BY id LIMIT 100") {
                        for row in rows {
                            let (id, text) = try row.decode((Int, String).self)
                            try await send(text)
                            try await database.execute("DELETE FROM outbox WHERE id = \(id)")
                        }
                    }
                }
            }
            var iterator = events.makeAsyncIterator()
            #expect(await iterator.next() == "Ubik")
            try await database.execute("INSERT INTO book (title) VALUES ('Earthsea')")
            #expect(await iterator.next() == "Earthsea, Ubik")
            for text in ["one", "two"] {
                try await database.execute("INSERT INTO outbox (text) VALUES (\(text))")
                #expect(await iterator.next() == text)
            }
            sending.cancel()
            try await sending.value
            await group.triggerGracefulShutdown()
            try await running
            try await showing.value
        }
    }
}
