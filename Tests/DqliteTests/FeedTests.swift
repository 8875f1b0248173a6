import Dqlite
import DqliteTesting
import Foundation
import Synchronization
import TestSupport
import TestTraits
import Testing

/// Tests the feed of `Examples/Service`, which docs/reads.md describes.
@Suite(.exclusive, .timeLimit(.minutes(2)))
final class FeedTests: Sendable {
    private static let schema = """
        CREATE TABLE event (id INTEGER PRIMARY KEY AUTOINCREMENT, inbox TEXT NOT NULL, text TEXT NOT NULL);
        CREATE INDEX event_inbox ON event (inbox);
        """
    private let received: Mutex<[String: [Int]]> = Mutex([:])
    private let isStalled: Atomic<Bool> = Atomic(true)
    private let gaps: Atomic<Int> = Atomic(0)

    private var gapCount: Int { self.gaps.load(ordering: .relaxed) }

    private func ids(_ user: String) -> [Int] { self.received.withLock { $0[user] ?? [] } }

    private func follow(_ user: String, on feed: Feed) async throws {
        let lastEventID: Int = self.ids(user).last ?? 0
        func send(_ id: Int, _: String) async throws {
            if user == "slow" { try await eventually { !self.isStalled.load(ordering: .relaxed) } }
            self.received.withLock { $0[user, default: []].append(id) }
        }
        try await feed.follow(user, after: lastEventID) { event in try await send(event.id, event.text) }
    }

    /// Adds events with odd IDs for `fast`, and with even IDs for `slow`.
    private func post(_ count: Int, to database: DqliteDatabase) async throws {
        let inboxes: [String] = (0..<count).flatMap { _ in ["fast", "slow"] }
        try await database.execute(
            "INSERT INTO event (inbox, text) SELECT value, '' FROM json_each(\(DqliteJSON(inboxes)))", options: .patient
        )
    }

    @Test func subscribersGetEachEventOnceThroughFailures() async throws {
        let migrations = DqliteMigrations([DqliteMigration("1", sql: Self.schema)])
        try await DqliteTestCluster.withDatabases(migrations: migrations) { cluster in
            let writer: DqliteDatabase = try cluster.database(3)
            let feed = Feed(try cluster.database(2), logger: Copies.logger)
            let fast: Task<Void, any Error> = Task { try await self.follow("fast", on: feed) }
            let slow: Task<Void, any Error> = Task { try await self.follow("slow", on: feed) }
            try await eventually { feed.subscribers.count == 2 }
            try await self.post(1, to: writer)
            let running: Task<Void, Never> = Task { await feed.run() }
            try await eventually { self.ids("fast") == [1] }

            try await self.post(999, to: writer)
            for number in 1...20 {
                if number == 10 { cluster.kill(1) }
                try await self.post(1, to: writer)
                try await eventually { self.ids("fast").count >= 1000 + number }
            }
            self.isStalled.store(false, ordering: .relaxed)
            try await eventually { self.ids("slow").count >= 1020 }
            #expect(self.ids("slow") == (1...1020).map { 2 * $0 })

            try await cluster.start(1)
            cluster.pause(2)
            for task in [fast, slow] { await #expect(throws: DqliteError.self) { try await task.value } }
            try await self.post(1, to: writer)
            cluster.resume(2)
            async let resumed: Void = self.follow("fast", on: feed)
            try await eventually { self.ids("fast").count >= 1021 }
            try await self.post(1, to: writer)
            try await eventually { self.ids("fast").count >= 1022 }
            running.cancel()
            try await resumed
            try await self.follow("fast", on: feed)
            #expect(self.ids("fast") == (1...1022).map { 2 * $0 - 1 })
        }
    }

    /// A server waits for its handlers before the feed stops.
    @Test func gracefulShutdownEndsSubscriptions() async throws {
        let migrations = DqliteMigrations([
            DqliteMigration("1", sql: Self.schema + "INSERT INTO event VALUES (1, 'fast', '')")
        ])
        let work: @Sendable (DqliteDatabase) async throws -> Void = { try await self.follow("fast", on: Feed($0)) }
        try await DqliteTestCluster.withDatabases(nodes: 1, migrations: migrations, running: work) { cluster in
            try await eventually { self.ids("fast") == [1] }
            await cluster.stop(1)
        }
    }

    @Test func subscriberFailsOnlyIfItsEventsMayHaveExpired() async throws {
        let expiry: String =
            "CREATE TRIGGER expiry AFTER INSERT ON event BEGIN DELETE FROM event WHERE id <= new.id - 10; END"
        let migrations = DqliteMigrations([DqliteMigration("1", sql: Self.schema + expiry)])
        try await DqliteTestCluster.withDatabases(nodes: 1, migrations: migrations) { cluster in
            let database: DqliteDatabase = try cluster.database(1)
            let feed = Feed(database, logger: Copies.logger)
            async let _: Void = feed.run()
            @Sendable func follow(_ user: String) async {
                do { try await self.follow(user, on: feed) } catch {
                    if error is Feed.Expired { self.gaps.add(1, ordering: .relaxed) }
                }
            }
            async let _: Void = follow("fast")
            async let _: Void = follow("quiet")
            try await eventually { feed.subscribers.count == 2 }
            for count in 1...20 {
                try await self.post(1, to: database)
                try await eventually { self.ids("fast").count == count }
            }
            try await database.execute("INSERT INTO event (inbox, text) VALUES ('quiet', '')")
            try await eventually { self.ids("quiet") == [41] || self.gapCount > 0 }
            #expect(self.gapCount == 0)

            // The only event of `quiet` expires before any instance can see it.
            let inboxes: [String] = ["quiet"] + Array(repeating: "fast", count: 11)
            try await database.execute(
                "INSERT INTO event (inbox, text) SELECT value, '' FROM json_each(\(DqliteJSON(inboxes)))")
            try await eventually { self.gapCount == 2 || self.ids("fast").count > 20 }
            try #require(self.gapCount == 2 && self.ids("fast").count == 20)
            await follow("fast")
            #expect(self.gapCount == 3)
            #expect(try await feed.newestID() == 53)
        }
    }

    /// Any other first value would move the cursor past the events that the subscriber has yet to read.
    @Test(.realTime("two threads at once"))
    func wakeUpCannotOvertakeTheFirstValueOfASubscriber() async throws {
        try await DqliteTestCluster.withDatabases(nodes: 1, migrations: DqliteMigrations([])) { cluster in
            let feed = Feed(try cluster.database(1), logger: Copies.logger)
            Thread.detachNewThread {
                while self.isStalled.load(ordering: .relaxed) {
                    for subscriber in feed.subscribers { subscriber.yield(7) }
                }
            }
            defer { self.isStalled.store(false, ordering: .relaxed) }
            var overtaken = 0
            for _ in 0..<20_000 where try await feed.changes(in: "inbox").first(where: { _ in true }) != 0 {
                overtaken += 1
            }
            #expect(overtaken == 0)
        }
    }

    @Test func bookmarksOfTheExampleWakeSubscribersUntilTheyLeave() async throws {
        let migrations: [DqliteMigration] = try ["0001_create_bookmark", "0002_create_event"].map {
            DqliteMigration(
                $0, sql: try DocumentationPage.read("Examples/Service/Sources/Service/Migrations/\($0).sql"))
        }
        try await DqliteTestCluster.withDatabases(nodes: 1, migrations: DqliteMigrations(migrations)) { cluster in
            let database: DqliteDatabase = try cluster.database(1)
            let feed = Feed(database, logger: Copies.logger)
            async let _: Void = feed.run()
            for try await _ in feed.changes(in: "bookmarks") { break }
            #expect(feed.subscribers.isEmpty)
            let page: Task<Void, any Error> = Task { try await self.follow("bookmarks", on: feed) }
            let changes: [DqliteQuery] = [
                "INSERT INTO bookmark VALUES (1, 'a', 0)", "UPDATE bookmark SET url = 'b'", "DELETE FROM bookmark",
            ]
            for (id, change) in zip(1..., changes) {
                try await database.execute(change)
                try await eventually { self.ids("bookmarks").last == id }
                try await database.execute("DELETE FROM event")
            }
            try await database.execute("DELETE FROM sqlite_sequence")
            await #expect(throws: Feed.Rewound.self) { try await page.value }
        }
    }
}
