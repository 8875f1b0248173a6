import BenchmarkSupport
import Dqlite
import Synchronization

/// Measures inserts of messages for 3,000 users, while 1,000 of them observe their inboxes on the three copies.
struct InboxBenchmark {
    private final class Counts: Sendable {
        let runs = Atomic(0)
        let results = Atomic(0)

        var both: (runs: Int, results: Int) {
            (self.runs.load(ordering: .relaxed), self.results.load(ordering: .relaxed))
        }
    }

    private static let users = 3000
    private static let observers = 1000
    private static let insertsPerSecond = 22

    /// The first one leads.
    let copies: [DqliteDatabase]
    let rounds: Rounds
    private let counts = Counts()

    init(copies: [DqliteDatabase], rounds: Rounds) {
        self.copies = copies
        self.rounds = rounds
    }

    func run() async throws {
        try await self.copies[0].execute(
            """
            CREATE TABLE message (id INTEGER PRIMARY KEY, user INTEGER NOT NULL, text TEXT NOT NULL);
            CREATE INDEX inbox ON message (user);
            WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 30000)
            INSERT INTO message SELECT i, abs(random() % 3000), hex(randomblob(40)) FROM n
            """)
        for isFixed in [true, false] { try await self.measure(isFixed: isFixed) }
    }

    /// - Parameter isFixed: Whether the observers pass a query, which the nodes can check, instead of a closure.
    private func measure(isFixed: Bool) async throws {
        self.counts.results.store(0, ordering: .relaxed)
        try await withThrowingTaskGroup(of: Void.self) { group in
            defer { group.cancelAll() }
            for user in 0..<Self.observers { group.addTask { try await self.observe(user, isFixed: isFixed) } }
            while self.counts.both.results < Self.observers { try await Task.sleep(for: .milliseconds(50)) }
            // The first change of a page wakes each client, whose first result it may have acted upon.
            let count = Self.insertsPerSecond * self.rounds.count
            try await self.insert(count)
            let (before, processor) = (self.counts.both, ProcessFigures.ownProcessorTime())
            try await self.insert(3 * count)
            let (after, used) = (self.counts.both, ProcessFigures.ownProcessorTime() - processor)
            let runs = Double(after.runs - before.runs) / Double(after.results - before.results)
            let form: String = isFixed ? "a query" : "a closure"
            printLine("\(Self.observers) inboxes with \(form), \(Self.insertsPerSecond) inserts per second")
            printLine("  runs in the client for each changed result:", format(runs, 2))
            printLine("  inserts per second that would fill a processor:", format(Double(3 * count) / used, 0))
        }
    }

    private func observe(_ user: Int, isFixed: Bool) async throws {
        var inbox = self.copies[user % self.copies.count].observe { [counts] snapshot in
            counts.runs.add(1, ordering: .relaxed)
            return try await snapshot.query(
                "SELECT id, text FROM message WHERE user = \(user) ORDER BY id DESC LIMIT 20"
            )
            .collect()
        }
        inbox.hasFixedQueries = isFixed
        for try await _ in inbox { self.counts.results.add(1, ordering: .relaxed) }
    }

    private func insert(_ count: Int) async throws {
        let start = ContinuousClock.now
        for number in 1...count {
            let user = Int.random(in: 0..<Self.users)
            try await self.copies[0].execute("INSERT INTO message (user, text) VALUES (\(user), hex(randomblob(40)))")
            try await Task.sleep(until: start + .seconds(number) / Self.insertsPerSecond)
        }
    }
}
