import BenchmarkSupport
import Dqlite
import Synchronization

/// Compares the CPU time of an insert beside the feed of `Examples/Service` with that beside no feed at all.
///
/// Each subscriber has its own inbox, and each insert concerns one of them. The time is that of all three copies.
final class FeedBenchmark: Sendable {
    private static let subscribers = 10_000

    /// The first one leads.
    private let copies: [DqliteDatabase]
    private let delivered: Atomic<Int> = Atomic(0)

    init(beside copies: [DqliteDatabase]) async throws {
        var opened: [DqliteDatabase] = []
        for copy in copies { opened.append(try await copy.database(named: "feed")) }
        self.copies = opened
    }

    func run(_ rounds: Rounds) async throws {
        try await self.copies[0].execute(
            """
            CREATE TABLE event (id INTEGER PRIMARY KEY AUTOINCREMENT, inbox TEXT NOT NULL, text TEXT NOT NULL);
            CREATE INDEX event_inbox ON event (inbox)
            """)
        Rounds.showTitles("CPU us per insert, \(Self.subscribers) subscribers", "with", "without")
        // At the lowest rate, each insert causes a run of the live queries.
        for (title, pause) in [("without pauses", 0), ("5 ms apart", 5), ("50 ms apart", 50)] {
            func measure(isDelivered: Bool) async throws -> Double {
                // New subscribers may still be busy with their first reads.
                _ = try await self.insert(for: rounds.time, pause: .zero, isDelivered: isDelivered)
                return try await self.insert(
                    for: rounds.time * 2, pause: .milliseconds(pause), isDelivered: isDelivered)
            }
            let results: [(Double, Double)] = try await rounds.run(
                { try await self.withSubscribers { try await measure(isDelivered: true) } },
                { try await measure(isDelivered: false) })
            Rounds.show(title, results, digits: 0)
        }
    }

    /// Runs `body` when each subscriber has received a first event.
    private func withSubscribers(_ body: () async throws -> Double) async throws -> Double {
        try await self.copies[0].execute("DELETE FROM event")
        for copy in self.copies { _ = try await copy.value("SELECT count(*) FROM event", as: Int.self) }
        self.delivered.store(0, ordering: .relaxed)
        return try await withThrowingTaskGroup(of: Void.self) { group in
            defer { group.cancelAll() }
            let feeds: [Feed] = self.copies.map { Feed($0) }
            for feed in feeds { group.addTask { await feed.run() } }
            let newest: Int = try await feeds[0].newestID()
            for user in 0..<Self.subscribers {
                group.addTask {
                    try await feeds[user % feeds.count].follow(String(user), after: newest) { _ in
                        self.delivered.add(1, ordering: .relaxed)
                    }
                }
            }
            try await self.copies[0].withTransaction { transaction in
                try await transaction.insert(
                    into: "event", columns: ["inbox", "text"], rows: (0..<Self.subscribers).map { (String($0), "") })
            }
            try await self.awaitDeliveries(Self.subscribers)
            return try await body()
        }
    }

    /// Returns the CPU time of an insert in microseconds, including its delivery.
    private func insert(for time: Duration, pause: Duration, isDelivered: Bool) async throws -> Double {
        let start: Double = ProcessFigures.ownProcessorTime()
        let end: ContinuousClock.Instant = .now + time
        let before: Int = self.delivered.load(ordering: .relaxed)
        var count = 0
        repeat {
            let inbox = String(Int.random(in: 0..<Self.subscribers))
            try await self.copies[0].execute("INSERT INTO event (inbox, text) VALUES (\(inbox), hex(randomblob(40)))")
            count += 1
            if pause > .zero { try await Task.sleep(for: pause) }
        } while ContinuousClock.now < end
        if isDelivered { try await self.awaitDeliveries(before + count) }
        return (ProcessFigures.ownProcessorTime() - start) * 1e6 / Double(count)
    }

    private func awaitDeliveries(_ count: Int) async throws {
        struct Undelivered: Error { var expected: Int, delivered: Int }
        let end: ContinuousClock.Instant = .now + .seconds(60)
        while case let delivered = self.delivered.load(ordering: .relaxed), delivered != count {
            guard ContinuousClock.now < end else { throw Undelivered(expected: count, delivered: delivered) }
            try await Task.sleep(for: .milliseconds(5))
        }
    }
}
