import BenchmarkSupport
import Dqlite
import Foundation

/// Measures `write` in a program whose other tasks occupy Swift's threads.
///
/// A task keeps the executor that it prefers, so the other side of a comparison chooses where its closures run.
struct BusyBenchmark {
    /// The simplest executor that a program could write, with one thread for each processor.
    ///
    /// @unchecked: `condition` guards the jobs.
    private final class PlainExecutor: TaskExecutor, @unchecked Sendable {
        private let condition = NSCondition()
        private var jobs: [UnownedJob] = []

        init() {
            for _ in 0..<BusyBenchmark.processors {
                Thread.detachNewThread {
                    while true { self.nextJob().runSynchronously(on: self.asUnownedTaskExecutor()) }
                }
            }
        }

        func enqueue(_ job: consuming ExecutorJob) {
            let job = UnownedJob(job)
            self.condition.withLock { self.jobs.append(job) }
            self.condition.signal()
        }

        private func nextJob() -> UnownedJob {
            self.condition.withLock {
                while self.jobs.isEmpty { self.condition.wait() }
                return self.jobs.removeFirst()
            }
        }
    }

    /// The work of a closure besides its statements.
    private enum Extra { case nothing, computesFirst, computesInChildren }

    private typealias Instant = ContinuousClock.Instant

    private static let processors: Int = ProcessInfo.processInfo.activeProcessorCount
    private static let plain = PlainExecutor()

    let leader: DqliteDatabase
    let follower: DqliteDatabase
    let rounds: Rounds

    func run() async throws {
        try await self.leader.execute(
            """
            CREATE TABLE account (id INTEGER PRIMARY KEY, owner TEXT UNIQUE, cents INTEGER NOT NULL);
            CREATE TABLE entry (id INTEGER PRIMARY KEY, account INTEGER NOT NULL, hash INTEGER NOT NULL);
            INSERT INTO account VALUES (1, 'a', 0)
            """)
        Rounds.showTitles("Commits/s beside \(4 * Self.processors) computing tasks", "write", "plain")
        for (title, executor) in Self.places {
            try await self.compare(title) {
                try await self.besideComputing(on: executor)
            } with: {
                try await self.besideComputing(on: Self.plain)
            }
        }
        Rounds.showTitles("Commits/s of an idle leader", "busy follower", "idle follower")
        for (title, executor) in Self.places {
            try await self.compare(title) {
                try await self.besideFollower(on: executor, blockingTasks: 10 * Self.processors)
            } with: {
                try await self.besideFollower(on: executor, blockingTasks: 0)
            }
        }
        Rounds.showTitles("Commits/s of an idle program", "write", "Swift's")
        for (title, tasks, extra) in [
            ("1 task", 1, Extra.nothing), ("16 tasks", 16, .nothing), ("16 that compute first", 16, .computesFirst),
            ("16 that compute in child tasks", 16, .computesInChildren),
        ] {
            try await self.compare(title) {
                try await Self.rate(of: self.leader, tasks: tasks, on: nil, extra, for: self.rounds.time)
            } with: {
                try await Self.rate(
                    of: self.leader, tasks: tasks, on: globalConcurrentExecutor, extra, for: self.rounds.time)
            }
        }
    }

    private static var places: [(String, (any TaskExecutor)?)] {
        [("write", nil), ("write on Swift's threads", globalConcurrentExecutor)]
    }

    private func compare(
        _ title: String, _ first: () async throws -> Double, with second: () async throws -> Double
    ) async throws {
        Rounds.show(title, try await self.rounds.run(first, second), digits: 0)
    }

    private func besideComputing(on executor: (any TaskExecutor)?) async throws -> Double {
        let time: Duration = self.rounds.time * 2
        async let load: Void = Self.occupyThreads(tasks: 4 * Self.processors, for: time) {
            let end: Instant = .now + .milliseconds(10)
            while .now < end {}
        }
        let rate: Double = try await Self.rate(of: self.leader, tasks: 16, on: executor, .nothing, for: time)
        await load
        return rate
    }

    /// Returns the leader's rate while both instances write.
    ///
    /// The load must reach only the follower, as on separate machines. It therefore holds threads without computing,
    /// and the leader's tasks have their own threads.
    private func besideFollower(on executor: (any TaskExecutor)?, blockingTasks: Int) async throws -> Double {
        let time: Duration = self.rounds.time * 2
        async let load: Void = Self.occupyThreads(tasks: blockingTasks, for: time) { usleep(10_000) }
        async let other: Double = Self.rate(of: self.follower, tasks: 8, on: executor, .nothing, for: time)
        let rate: Double = try await withTaskExecutorPreference(Self.plain) {
            try await Self.rate(of: self.leader, tasks: 8, on: nil, .nothing, for: time)
        }
        _ = try await (load, other)
        return rate
    }

    private static func occupyThreads(tasks: Int, for time: Duration, _ work: @escaping @Sendable () -> Void) async {
        let end: Instant = .now + time
        await withDiscardingTaskGroup { group in
            for _ in 0..<tasks {
                group.addTask {
                    while .now < end {
                        work()
                        await Task.yield()
                    }
                }
            }
        }
    }

    /// Returns the commits per second. Those that end late do not count, because the load has ended by then.
    ///
    /// - Parameter executor: The executor that the tasks prefer during each `write`.
    private static func rate(
        of database: DqliteDatabase, tasks: Int, on executor: (any TaskExecutor)?, _ extra: Extra, for time: Duration
    ) async throws -> Double {
        let end: Instant = .now + time
        return try await withThrowingTaskGroup(of: Int.self) { group in
            for _ in 0..<tasks {
                group.addTask {
                    var count = 0
                    while true {
                        try await withTaskExecutorPreference(executor) { try await Self.book(in: database, extra) }
                        guard .now < end else { return count }
                        count += 1
                    }
                }
            }
            return Double(try await group.reduce(0, +)) / time.inSeconds
        }
    }

    private static func book(in database: DqliteDatabase, _ extra: Extra) async throws {
        try await database.write { transaction in
            var hash: Int = extra == .computesFirst ? Self.hash() : 0
            let id: Int = try await transaction.value("SELECT id FROM account WHERE owner = 'a'")
            if extra == .computesInChildren {
                hash = await withTaskGroup(of: Int.self) { group in
                    for _ in 0..<4 * Self.processors { group.addTask { Self.hash() } }
                    return await group.reduce(0, ^)
                }
            }
            let _: Int = try await transaction.value(
                "INSERT INTO entry (account, hash) VALUES (\(id), \(hash)) RETURNING id")
            try await transaction.execute("UPDATE account SET cents = cents + 1 WHERE owner = 'a'")
            let _: Int = try await transaction.value("SELECT sum(cents) FROM account")
        }
    }

    /// Computes for about a millisecond.
    private static func hash() -> Int {
        (0..<500_000).reduce(Int.random(in: 0..<1000)) { ($0 ^ ($0 >> 29) ^ $1) &* 0x100_0000_01b3 }
    }
}
