import Dqlite
import DqliteTesting
import Logging
import ServiceLifecycle
import Synchronization
import TestSupport
import TestTraits
import Testing

/// No copy of a program ends while its nodes have different definitions (rule 67).
@Suite(.exclusive, .timeLimit(.minutes(10))) struct RolloutTests {
    /// A service whose copies all write and observe, and whose leader sends an outbox.
    private final class Service: Sendable {
        struct State {
            var count = 0
            var (acknowledged, unknown, sent) = (Set<String>(), Set<String>(), Set<String>())
            var isWriting = true
            var writes = 0
            /// The last result of each live query that still runs.
            var seen: [ObjectIdentifier: Int] = [:]
        }

        let state = Mutex(State())

        func run(on database: DqliteDatabase) async throws {
            try await withThrowingDiscardingTaskGroup { group in
                group.addTask { try await self.sendOutbox(of: database) }
                group.addTask { try await Self.untilShutdown { try await self.observe(database) } }
                group.addTask { try await Self.untilShutdown { try await self.write(to: database) } }
            }
        }

        private static func untilShutdown(_ body: @escaping @Sendable () async throws -> Void) async throws {
            do { try await cancelWhenGracefulShutdown(body) } catch  where Task.isShuttingDownGracefully {}
        }

        private func sendOutbox(of database: DqliteDatabase) async throws {
            try await database.whileLeading {
                for try await rows in database.observe("SELECT id, text FROM outbox ORDER BY text LIMIT 100") {
                    for row in rows {
                        let (id, text) = try row.decode((Int, String).self)
                        self.state.withLock { _ = $0.sent.insert(text) }
                        try await database.execute("DELETE FROM outbox WHERE id = \(id)")
                    }
                }
            }
        }

        private func observe(_ database: DqliteDatabase) async throws {
            defer { self.state.withLock { $0.seen[ObjectIdentifier(database)] = nil } }
            let query: DqliteQuery = "SELECT count(*) FROM tag WHERE name > '' AND fold(name) > ''"
            for try await count in database.observe({ try await $0.value(query, as: Int.self) }) {
                self.state.withLock { $0.seen[ObjectIdentifier(database)] = count }
            }
        }

        private func write(to database: DqliteDatabase) async throws {
            while true {
                try await Task.sleep(for: .milliseconds(300))
                let name = self.state.withLock { state -> String? in
                    guard state.isWriting else { return nil }
                    (state.count, state.writes) = (state.count + 1, state.writes + 1)
                    return "Tag \(state.count)"
                }
                guard let name else { continue }
                defer { self.state.withLock { $0.writes -= 1 } }
                do throws(DqliteError) {
                    try await database.execute("INSERT INTO tag VALUES (\(name), \(name.count % 2))")
                    self.state.withLock { _ = $0.acknowledged.insert(name) }
                } catch {
                    if error.outcome != .notCommitted { self.state.withLock { _ = $0.unknown.insert(name) } }
                }
            }
        }

        func waitForWrites() async throws {
            let count = self.state.withLock { $0.sent.count }
            try await eventually { self.state.withLock { $0.sent.count } > count + 5 }
        }
    }

    private static let migrations = [
        DqliteMigration(
            "1",
            sql: """
                CREATE TABLE tag (name TEXT COLLATE sorted PRIMARY KEY, owner INTEGER) WITHOUT ROWID;
                CREATE INDEX tag_owner ON tag (owner); CREATE UNIQUE INDEX tag_fold ON tag (fold(name));
                CREATE TABLE outbox (id INTEGER PRIMARY KEY, text TEXT COLLATE sorted);
                CREATE INDEX outbox_text ON outbox (fold(text));
                CREATE TRIGGER tagged AFTER INSERT ON tag BEGIN INSERT INTO outbox (text) VALUES (new.name); END
                """),
        DqliteMigration("2", sql: "REINDEX; CREATE INDEX tag_backward ON tag (name COLLATE backward)"),
    ]

    /// Release 2 changes the collation. Release 3 changes the function, and brings a collation with its migration.
    private static func configure(_ release: Int) -> @Sendable (inout DqliteConfiguration) -> Void {
        { configuration in
            configuration.callTimeout = .seconds(3)
            configuration.node.functions = [SampleDefinitions.fold(release < 3 ? 1 : 2)]
            configuration.node.collations = [SampleDefinitions.sorted(min(release, 2))]
            guard release == 3 else { return }
            configuration.node.collations.append(DqliteCollation("backward") { $0 == $1 ? 0 : $0 < $1 ? 1 : -1 })
        }
    }

    @Test(.fullSizeOnly, arguments: [[1, 2, 3], [3, 1, 2]] as [[UInt64]])
    func threeReleasesUnderLoadEndNoCopy(order: [UInt64]) async throws {
        let service = Service()
        let (first, all) = (DqliteMigrations([Self.migrations[0]]), DqliteMigrations(Self.migrations))
        try await DqliteTestCluster.withDatabases(migrations: first, configure: Self.configure(1), running: service.run)
        {
            cluster in
            try await service.waitForWrites()
            try await cluster.deploy(to: order, migrations: first, configure: Self.configure(2), running: service.run)
            // The operator takes longer than any timeout.
            try await Task.sleep(for: .seconds(12))
            try await cluster.database(1).execute("REINDEX")
            try await service.waitForWrites()

            try await cluster.deploy(
                to: [order[0]], migrations: all, configure: Self.configure(3), running: service.run)
            try await service.waitForWrites()
            // An older copy leads, and lacks all that the database needs now.
            try await cluster.makeLeader(order[1])
            try await Task.sleep(for: .seconds(12))
            try await cluster.deploy(
                to: Array(order[1...]), migrations: all, configure: Self.configure(3), running: service.run)
            try await service.waitForWrites()
            service.state.withLock { $0.isWriting = false }
            try await eventually {
                service.state.withLock { $0.writes == 0 && $0.sent.isSuperset(of: $0.acknowledged) }
            }
            try await self.compareCopies(of: cluster, with: service)
        }
    }

    private func compareCopies(of cluster: DqliteTestCluster, with service: Service) async throws {
        let names = try await cluster.database(1).texts("SELECT name FROM tag")
        try await eventually {
            service.state.withLock { Array($0.seen.values) } == [names.count, names.count, names.count]
        }
        let state = service.state.withLock { $0 }
        #expect(Set(names).subtracting(state.unknown) == state.acknowledged && state.sent.isSubset(of: names))
        let plain = try PlainDefinitions(version: 2)
        let inserts = names.map { "INSERT INTO tag VALUES ('\($0)', \($0.count % 2))" }
        #expect(plain.run((Self.migrations.map(\.sql) + inserts).joined(separator: ";")).failure == "")
        for id in cluster.ids {
            try await withTemporaryDirectoryAsync { folder in
                try await cluster.database(id).backup(to: folder + "/copy.db")
                let copy = try PlainDefinitions(path: folder + "/copy.db", version: 2)
                #expect(copy.run("PRAGMA integrity_check").rows == ["ok"])
                for rest in ["WHERE owner = 0 ORDER BY name", "ORDER BY fold(name)", "ORDER BY name COLLATE backward"] {
                    #expect(copy.run("SELECT name FROM tag " + rest) == plain.run("SELECT name FROM tag " + rest))
                }
            }
        }
    }

    /// The DELETE needs the old version, with which the two rows differ. The tenant has no old leader anymore.
    @Test func migrationsBeforeTheReindexRunToo() async throws {
        @Sendable func configure(_ version: Int) -> @Sendable (inout DqliteConfiguration) -> Void {
            { SampleDefinitions.configure(&$0.node, version) }
        }
        let all = ["CREATE TABLE t (a COLLATE sorted UNIQUE)", "DELETE FROM t WHERE a = 'é'", "REINDEX"]
            .enumerated().map { DqliteMigration("\($0)", sql: $1) }
        let (old, new) = (DqliteMigrations([all[0]]), DqliteMigrations(all))
        try await DqliteTestCluster.withDatabases(migrations: old, configure: configure(1)) { cluster in
            try await cluster.database(1).execute("INSERT INTO t VALUES ('e'), ('é')")
            try await cluster.database(1).database(named: "tenant", migrations: old).execute(
                "INSERT INTO t VALUES ('é')")
            try await cluster.deploy(migrations: new, configure: configure(3))
            #expect(try await cluster.database(1).texts("SELECT a FROM t WHERE a = 'é'") == ["e"])
            let tenant = try await cluster.database(1).database(named: "tenant", migrations: new)
            #expect(try await tenant.texts("SELECT a FROM t") == [])
        }
    }

    @Test func migrationWithUnknownNameStillFails() async throws {
        try await DqliteTestCluster.withDatabases(configure: Self.configure(1)) { cluster in
            let migrations = DqliteMigrations([DqliteMigration("1", sql: "CREATE TABLE t (a COLLATE bakward)")])
            let error = await #expect(throws: DqliteError.self) {
                try await cluster.deploy(to: [2], migrations: migrations, configure: Self.configure(3))
            }
            #expect(error?.server?.message.hasPrefix("no such collation sequence: bakward") == true)
        }
    }

    /// It cannot take the leadership, so its migration waits until the voters are upgraded.
    @Test(arguments: sampled(["CREATE INDEX i ON t (a COLLATE backward)", "REINDEX"]))
    func standbyWaitsForAnUpgradedLeader(_ sql: String) async throws {
        try await DqliteTestCluster.withDatabases(configure: Self.configure(1)) { cluster in
            try await cluster.start(4, role: .standby)
            try await cluster.database(1).execute("CREATE TABLE t (a); CREATE TABLE u (a COLLATE sorted UNIQUE)")
            let migrations = DqliteMigrations([DqliteMigration("1", sql: sql)])
            async let standby: Void = cluster.deploy(to: [4], migrations: migrations, configure: Self.configure(3))
            try await Task.sleep(for: .seconds(12))
            try await cluster.deploy(to: [1, 2, 3], configure: Self.configure(3))
            try await standby
            let use = sql == "REINDEX" ? "INSERT INTO u VALUES (1)" : "SELECT a FROM t INDEXED BY i"
            #expect(try await cluster.database(1).failure(of: use) == "")
        }
    }

    /// The migrations take longer than the timeout of 20 seconds. Only the length of an outage counts, not its time.
    @Test(.fullSizeOnly, arguments: [(0..<0, false), (17..<29, false), (1..<31, true)])
    func liveQueryAwaitsMigrationsUnlessItIsCutOff(outage: Range<Int>, isCutOff: Bool) async throws {
        try await DqliteTestCluster.withDatabases(configure: Self.configure(1)) { cluster in
            try await cluster.start(4, role: .standby)
            try await cluster.database(4).waitUntilReady()
            let sql = "CREATE TABLE t (a COLLATE backward); INSERT INTO t VALUES (7)"
            let began = Mutex<ContinuousClock.Instant?>(nil)
            let result = Mutex<Result<Int, any Error>?>(nil)
            async let standby: Void = cluster.deploy(
                to: [4], migrations: DqliteMigrations([DqliteMigration("1", sql: sql)]), configure: Self.configure(3)
            ) { database in
                let values = database.observe(options: DqliteCallOptions(timeout: .seconds(20))) {
                    try await $0.value("SELECT a FROM t", as: Int.self)
                }
                began.withLock { $0 = .now }
                do {
                    for try await value in values { return result.withLock { $0 = .success(value) } }
                } catch {
                    result.withLock { $0 = .failure(error) }
                }
            }
            try await eventually { began.withLock { $0 != nil } }
            let start = try #require(began.withLock { $0 })
            if !outage.isEmpty {
                try await Task.sleep(until: start + .seconds(outage.lowerBound))
                cluster.disconnect(4)
                try await Task.sleep(until: start + .seconds(outage.upperBound))
                cluster.reconnect(4)
            }
            try await Task.sleep(until: start + .seconds(26))
            #expect(result.withLock { $0 != nil } == isCutOff)
            try await cluster.deploy(to: [1, 2, 3], configure: Self.configure(3))
            try await standby
            try await eventually { result.withLock { $0 != nil } }
            switch try #require(result.withLock { $0 }) {
            case .success(let value): #expect(value == 7 && !isCutOff)
            case .failure(let error): #expect(isCutOff && (error as? DqliteError)?.code == .noLeader, "\(error)")
            }
        }
    }

    @Test(arguments: [
        (DqliteDeclaration.function("FOLD", ["TEXT"], "TEXT?", isInIndex: true), ""), (.collation("sorted"), ""),
        (.aggregate("squares", ["ANY"], "INTEGER"), ""), (.function("hex", ["BLOB"], "TEXT"), ""),
        (.function("pick", ["INTEGER?"], "REAL?"), ""), (.function("flod", [], "TEXT"), "does not define it"),
        (.collation("other"), "does not define it"), (.function("fold", [], "TEXT"), "takes 1 argument"),
        (.function("fold", ["INTEGER"], "TEXT"), "argument 1 of the program's function is String"),
        (.function("fold", ["TEXT?"], "TEXT"), "argument 1 of the program's function is String"),
        (.function("fold", ["TEXT"], "INTEGER"), "returns String"),
        (.aggregate("fold", ["TEXT"], "TEXT"), "no aggregate"),
        (.function("pick", ["REAL"], "REAL"), "returns Optional<Double>"),
        (.function("pick", ["REAL"], "REAL?", isInIndex: true), "lacks isDeterministic"),
        (.function("squares", ["INTEGER"], "INTEGER"), "defines an aggregate"),
    ])
    func declarationIsComparedWithTheDefinition(_ declaration: DqliteDeclaration, _ problem: String) async throws {
        let (migrations, log) = (DqliteMigrations([]).declaring([declaration]), RecordedLog())
        try await DqliteTestCluster.withDatabases(
            nodes: 1, migrations: migrations, logger: Logger(label: "") { _ in log }
        ) {
            SampleDefinitions.configure(&$0.node, 1)
            $0.node.functions.append(DqliteFunction("pick") { (value: Double?) in value })
        } running: { _ in
        } _: { cluster in
            let warnings = log.events.withLock { $0.filter { $0.message.hasPrefix("A declaration") } }
            #expect(warnings.map { "\($0.metadata)".contains(problem.suffix(6)) } == (problem.isEmpty ? [] : [true]))
            guard !problem.isEmpty else { return try cluster.verifyDeclarations(of: migrations) }
            let error = #expect(throws: DqliteError.self) { try cluster.verifyDeclarations(of: migrations) }
            #expect("\(error as Any)".contains(problem), "\(error as Any)")
        }
    }
}
