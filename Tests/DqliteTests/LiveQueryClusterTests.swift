import Dqlite
import DqliteTesting
import Synchronization
import TestSupport
import TestTraits
import Testing

/// Tests live queries (rule 53), and closures that run on the leader.
@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct LiveQueryClusterTests {
    private final class Counter: Sendable { let value = Atomic(0) }

    @Test func resultsComeFromOneSnapshotAndNeverGoBackward() async throws {
        @Sendable func follow(_ observation: DqliteObservation<(Int, Int)>, mayRepeat: Bool = false) async throws {
            var last = -1
            for try await (first, second) in observation {
                #expect(first + second == 100)
                #expect(second >= last + (mayRepeat ? 0 : 1))
                last = second
                if second == 100 { break }
            }
            #expect(last == 100)
        }
        let read: @Sendable (DqliteSnapshot) async throws -> (Int, Int) = { snapshot in
            let first = try await snapshot.value("SELECT balance FROM account WHERE id = 1", as: Int.self)
            await Task.yield()
            return (first, try await snapshot.value("SELECT balance FROM account WHERE id = 2", as: Int.self))
        }
        try await Copies.with { copies in
            try await copies.withClient { reader in
                try await copies.withClient { writer in
                    try await withThrowingTaskGroup(of: Void.self) { group in
                        for observation in (0..<3).map({ copies[$0].observe(read) }) + [reader.observe(read)] {
                            group.addTask { try await follow(observation) }
                        }
                        // A result can repeat only after a write or a `withConnection` of the same client.
                        group.addTask { try await follow(writer.observe(read), mayRepeat: true) }
                        for round in 0..<100 {
                            try await writer.execute("UPDATE account SET balance = balance + iif(id = 1, -1, 1)")
                            guard round == 50 else { continue }
                            let followers = try await copies.roles().followers
                            try await writer.withConnection {
                                try await $0.transferLeadership(to: #require(copies[followers[0]].status).id)
                            }
                        }
                        try await group.waitForAll()
                    }
                }
            }
        }
    }

    /// After each write, each query must reach the result that a new query returns.
    @Test(.realSockets) func noChangeIsMissed() async throws {
        let queries: [DqliteQuery] = [
            "SELECT group_concat(length(text)) FROM (SELECT text FROM item WHERE id % 50 = 7)",
            "SELECT substr(text, -3) FROM item WHERE id = 100", "SELECT count(*) FROM item WHERE kind = 3",
            "SELECT max(id) FROM item", "SELECT count(*) FROM words WHERE words MATCH 'w1'", "PRAGMA user_version",
            "SELECT count(*) FROM sqlite_schema", "SELECT * FROM summary", "SELECT page_count FROM pragma_page_count",
        ]
        try await Copies.with { copies in
            let copy = copies[try await copies.roles().followers[0]]
            try await copy.execute(
                """
                CREATE TABLE item (id INTEGER PRIMARY KEY, kind, text); CREATE INDEX kinds ON item (kind);
                WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 400)
                INSERT INTO item SELECT i, i % 9, printf('%300d', i) FROM n;
                CREATE VIRTUAL TABLE words USING fts5(text); CREATE VIEW summary AS SELECT 0
                """)
            let read: @Sendable (any DqliteQueryable, DqliteQuery) async throws -> [String] = { database, query in
                try await database.query(query).collect().map { "\(try $0.decode(DqliteValue.self))" }
            }
            var iterators = queries.map { query in copy.observe { try await read($0, query) }.makeAsyncIterator() }
            var last = [[String]?](repeating: nil, count: queries.count)
            var random = SeededRandom(seed: 1)
            for round in 0..<sized(25, full: 150) {
                for (index, query) in queries.enumerated() {
                    let expected = try await read(copy, query)
                    while last[index] != expected {
                        last[index] = try await iterators[index].next()
                        try #require(last[index] != nil)
                    }
                }
                let (id, size) = (Int.random(in: 1...420, using: &random), Int.random(in: 1...9000, using: &random))
                let writes = [
                    "REPLACE INTO item VALUES (\(id), \(id % 9), printf('%\(size)d', \(round)))",
                    "REPLACE INTO item VALUES (100, 3, printf('%9000d', \(round)))",
                    "DELETE FROM item WHERE id BETWEEN \(id) AND \(id + 10)",
                    "INSERT INTO words VALUES ('w\(id % 2)')", "INSERT INTO words VALUES ('w1')",
                    "UPDATE item SET kind = 3 WHERE id = \(id)", "PRAGMA user_version = \(round)",
                    "DROP VIEW summary; CREATE VIEW summary AS SELECT \(round)", "CREATE TABLE t\(round) (a)", "VACUUM",
                ]
                let sql = try #require(writes.randomElement(using: &random))
                if sql == "VACUUM" {
                    try await copy.execute(DqliteQuery(unsafeSQL: sql))
                } else {
                    try await copy.withTransaction { _ = try await $0.execute(DqliteQuery(unsafeSQL: sql)) }
                }
            }
        }
    }

    @Test func closureRunsOnlyForItsOwnPagesAndOnDemand() async throws {
        try await Copies.with { copies in
            let (copy, runs) = (copies[try await copies.roles().followers[0]], Counter())
            var balances = copy.observe { snapshot in
                runs.value.add(1, ordering: .relaxed)
                return try await snapshot.value("SELECT sum(balance) FROM account", as: Int.self)
            }.makeAsyncIterator()
            #expect(try await balances.next() == 100)
            let writing = Task {
                for _ in 0..<100 { try await copy.execute("INSERT INTO event (text) VALUES (zeroblob(3000))") }
                try await copy.execute("UPDATE account SET balance = 1 WHERE id = 2")
            }
            #expect(try await balances.next() == 101)
            try await writing.value
            #expect(runs.value.load(ordering: .relaxed) == 2)

            for _ in 0..<100 { try await copy.execute("UPDATE account SET balance = balance + 1 WHERE id = 2") }
            #expect(try await balances.next() == 201)
            #expect(runs.value.load(ordering: .relaxed) == 3)
        }
    }

    @Test(.fullSizeOnly) func remoteClientHasMoreObserversThanOneConnectionHasSessions() async throws {
        try await Copies.with { copies in
            try await copies.withClient { client in
                var iterators = (0..<600).map { _ in client.observe { try await $0.eventCount() }.makeAsyncIterator() }
                for count in 0..<2 {
                    for index in iterators.indices { #expect(try await iterators[index].next() == count) }
                    try await client.addEvent()
                }
            }
        }
    }

    /// The first observer keeps the connection open, so that sessions that stay behind would use it up.
    @Test func observerThatEndsBetweenResultsFreesItsSession() async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([])) { _, client in
            try await client.execute("CREATE TABLE event (text)")
            let observation = client.observe { try await $0.eventCount() }
            var first = observation.makeAsyncIterator()
            #expect(try await first.next() == 0)
            for _ in 0..<400 { for try await _ in observation { break } }
            try await client.addEvent()
            #expect(try await first.next() == 1)
        }
    }

    /// A process that was paused during a query cannot tell that from a slow query.
    @Test(arguments: [1, 2]) func onlyTheSecondTimeoutInARowEndsTheSequence(timeouts: Int) async throws {
        let endless: DqliteQuery = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i FROM n) SELECT count(*) FROM n"
        try await Copies.with { copies in
            let runs = Counter()
            var results = copies[0].observe { snapshot in
                guard runs.value.add(1, ordering: .relaxed).oldValue < timeouts else {
                    return try await snapshot.value("SELECT balance FROM account WHERE id = 1", as: Int.self)
                }
                return try await snapshot.value(endless, as: Int.self, options: .init(timeout: .milliseconds(50)))
            }.makeAsyncIterator()
            guard timeouts == 1 else {
                let error = await #expect(throws: DqliteError.self) { try await results.next() }
                return #expect(error?.code == .deadlineExceeded)
            }
            for balance in [100, 99, 98] {
                #expect(try await results.next() == balance)
                runs.value.store(0, ordering: .relaxed)
                try await copies[0].execute("UPDATE account SET balance = balance - 1 WHERE id = 1")
            }
        }
    }

    @Test func misuseAndErrorsEndTheSequence() async throws {
        try await Copies.with { copies in
            let copy = copies[try await copies.roles().followers[0]]
            for query: DqliteQuery in [
                "INSERT INTO event DEFAULT VALUES RETURNING id", "SELECT * FROM missing", "BEGIN",
            ] {
                let error = await #expect(throws: DqliteError.self) { for try await _ in copy.observe(query) {} }
                #expect(error?.code == .sqlite)
            }
            await #expect(throws: DqliteError.self) { for try await _ in copy.observe({ try await $0.addEvent() }) {} }
            #expect(try await copy.eventCount() == 0)
            let escaped = try #require(try await copy.observe { $0 }.first { _ in true })
            let late = await #expect(throws: DqliteError.self) { try await escaped.eventCount() }
            #expect(late?.code == .transactionEnded)

            var events = copy.observe("SELECT * FROM event").makeAsyncIterator()
            #expect(try await events.next()?.count == 0)
            try await copy.execute("DROP TABLE event")
            let error = await #expect(throws: DqliteError.self) { try await events.next() }
            #expect(error?.message?.contains("no such table") == true)
        }
    }

    @Test func copyThatIsCutOffSaysSoAndOneThatStopsEnds() async throws {
        try await Copies.with { copies in
            let (leader, followers) = try await copies.roles()
            var iterators = followers.map {
                copies[$0].observe(options: .init(timeout: .seconds(3))) { try await $0.eventCount() }
                    .makeAsyncIterator()
            }
            for index in 0..<2 { #expect(try await iterators[index].next() == 0) }
            await copies.stop(followers[1])
            #expect(try await iterators[1].next() == nil)
            await copies.stop(leader)
            let error = await #expect(throws: DqliteError.self) { try await iterators[0].next() }
            #expect(error?.code == .noLeader)
        }
    }

    @Test func remoteObserverSurvivesKillsFreezesAndSnapshots() async throws {
        try await DqliteTestCluster.with(migrations: Copies.migrations) { cluster, client in
            var configuration = DqliteClientConfiguration(seeds: cluster.addresses, database: "test")
            (configuration.preferredReader, configuration.callTimeout) = (cluster.addresses[0], .seconds(30))
            try await DqliteClient.withClient(configuration: configuration, logger: Copies.logger) { observer in
                var counts = observer.observe { try await $0.eventCount() }.makeAsyncIterator()
                var killed: UInt64 = 0
                for count in 0..<7 {
                    #expect(try await counts.next() == count)
                    switch count {
                    case 0: cluster.pause(1)
                    case 1: cluster.resume(1)
                    case 2:
                        killed = try await cluster.leader()
                        cluster.kill(killed)
                    case 3: try await cluster.start(killed)
                    case 4: try await cluster.wipe(1)
                    default: break
                    }
                    try await client.execute("INSERT INTO event DEFAULT VALUES", options: .init(timeout: .seconds(30)))
                }
            }
        }
    }

    @Test func closureRunsOnlyOnTheLeader() async throws {
        try await Copies.with { copies in
            let (events, report) = AsyncStream.makeStream(of: String.self)
            let tasks = (0..<3).map { index in
                Task { [copy = copies[index]] in
                    try await copy.whileLeading {
                        report.yield("began \(index)")
                        defer { report.yield("ended \(index)") }
                        try await Task.sleep(for: .seconds(3600))
                    }
                }
            }
            var iterator = events.makeAsyncIterator()
            let (leader, followers) = try await copies.roles()
            #expect(await iterator.next() == "began \(leader)")
            let next = try #require(copies[followers[0]].status).id
            try await copies[leader].client.withConnection { try await $0.transferLeadership(to: next) }
            #expect(
                Set([await iterator.next(), await iterator.next()]) == ["ended \(leader)", "began \(followers[0])"])

            struct Failure: Error {}
            await #expect(throws: Failure.self) { try await copies[followers[0]].whileLeading { throw Failure() } }
            tasks[followers[0]].cancel()
            #expect(await iterator.next() == "ended \(followers[0])")
            for index in 0..<3 { await copies.stop(index) }
            for task in tasks { try await task.value }
        }
    }
}
