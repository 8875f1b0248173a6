import Dqlite
import DqliteTesting
import Logging
import ServiceLifecycle
import Synchronization
import TestSupport
import TestTraits
import Testing

/// Deploys three releases of a service with tenants, and rolls one back, while each instance handles requests.
///
/// Release 2 begins to rename `text` to `body`, adds a kind of job, and adds an index that the tenant `bad` violates.
/// Release 3 drops `text`.
@Suite(.exclusive, .timeLimit(.minutes(2)))
final class DeploymentTests: Sendable {
    private enum OldKind: String, DqliteDecodable { case mail }
    private enum NewKind: String, DqliteDecodable { case mail, push }

    private static let main = DqliteMigrations([
        DqliteMigration("1", sql: "CREATE TABLE tenant (name TEXT PRIMARY KEY)")
    ])
    private static let steps: [DqliteMigration] = [
        DqliteMigration(
            "1",
            sql: """
                CREATE TABLE note (id INTEGER PRIMARY KEY, text TEXT);
                CREATE TABLE outbox (id INTEGER PRIMARY KEY, kind TEXT DEFAULT 'mail', text TEXT, isDue DEFAULT TRUE);
                """),
        DqliteMigration(
            "2",
            sql: """
                ALTER TABLE note ADD body TEXT;
                UPDATE note SET body = text;
                CREATE UNIQUE INDEX note_body ON note (body);
                CREATE TRIGGER both_names AFTER INSERT ON note BEGIN
                    UPDATE note SET text = coalesce(text, body), body = coalesce(body, text) WHERE id = new.id;
                END;
                """),
        DqliteMigration("3", sql: "DROP TRIGGER both_names; ALTER TABLE note DROP text"),
    ]
    private static let tenants: [String] = ["a", "b", "bad"]

    private let log = MessageLog()
    private let requests: Atomic<Int> = Atomic(0)
    private let isLoaded: Atomic<Bool> = Atomic(false)
    private let acknowledged: Mutex<[String]> = Mutex([])
    private let sent: Mutex<[String]> = Mutex([])

    private func migrations(_ release: Int) -> DqliteMigrations { DqliteMigrations(Array(Self.steps.prefix(release))) }

    private func program(_ release: Int) -> @Sendable (DqliteDatabase) async throws -> Void {
        { database in
            async let serving: Void = self.serve(database, release)
            try await database.runJobs(inDatabases: "SELECT name FROM tenant", migrations: self.migrations(release)) {
                let rows: DqliteRowSequence = try await $0.query(
                    "SELECT id, text, kind FROM outbox WHERE isDue ORDER BY id LIMIT \($1)")
                if release == 1 { return rows.decode((Int, String, OldKind).self).converted { ($0.0, $0.1) } }
                return rows.decode((Int, String, NewKind).self).converted { ($0.0, $0.1) }
            } perform: { (job: (Int, String), tenant) in
                self.sent.withLock { $0.append(job.1) }
                try await Task.sleep(for: .milliseconds(30))
                try await tenant.execute("DELETE FROM outbox WHERE id = \(job.0)")
            }
            try await serving
        }
    }

    private func serve(_ database: DqliteDatabase, _ release: Int) async throws {
        try await database.waitUntilReady()
        let column: DqliteQuery = release == 1 ? "text" : "body"
        while !Task.isShuttingDownGracefully {
            try await Task.sleep(for: .milliseconds(70))
            guard self.isLoaded.load(ordering: .relaxed) else { continue }
            let number: Int = self.requests.add(1, ordering: .relaxed).newValue
            let (name, text): (String, String) = (Self.tenants[number % 3], String(number))
            do {
                let tenant: DqliteDatabase = try await database.database(
                    named: name, migrations: self.migrations(release))
                try await tenant.write { transaction in
                    try await transaction.execute("INSERT INTO note (\(column)) VALUES (\(text))")
                    try await transaction.execute("INSERT INTO outbox (text) VALUES (\(text))")
                }
                self.acknowledged.withLock { $0.append(text) }
                #expect(try await tenant.values("SELECT \(column) FROM note", as: String.self).collect().contains(text))
            } catch {
                #expect(name == "bad" && release > 1, "\(String(reflecting: error))")
            }
        }
    }

    /// Deploys a release, and waits until further jobs have run after each instance.
    private func deploy(_ release: Int, to cluster: DqliteTestCluster) async throws {
        for id in cluster.ids {
            try await cluster.deploy(to: [id], migrations: Self.main, running: self.program(release))
            let count: Int = self.sent.withLock { $0.count }
            try await cluster.waitUntil { _ in self.sent.withLock { $0.count } >= count + 2 }
        }
    }

    @Test(.fullSizeOnly) func badJobAndBadTenantHarmNoOtherTenant() async throws {
        try await DqliteTestCluster.withDatabases(
            migrations: Self.main, logger: Logger(label: "test") { _ in self.log }, running: self.program(1)
        ) { cluster in
            func tenant(_ name: String) async throws -> DqliteDatabase {
                try await cluster.database(1).database(named: name, migrations: self.migrations(1))
            }
            for name in Self.tenants {
                _ = try await tenant(name)
                try await cluster.database(1).execute("INSERT INTO tenant VALUES (\(name))")
            }
            try await tenant("bad").execute("INSERT INTO note (text) VALUES ('twice'), ('twice')")
            self.isLoaded.store(true, ordering: .relaxed)

            try await self.deploy(2, to: cluster)
            try await eventually { self.log.count("Cannot read the jobs", "bad") > 0 }
            try await tenant("a").execute("INSERT INTO outbox VALUES (0, 'push', 'push', FALSE)")
            try await self.deploy(1, to: cluster)
            try await tenant("a").execute("UPDATE outbox SET isDue = TRUE")
            try await eventually { self.log.count("Cannot decode a job") > 0 }
            try await tenant("a").post(["behind"])
            try await eventually { self.sent.withLock { $0.contains("behind") && !$0.contains("push") } }
            try await self.deploy(2, to: cluster)
            try await self.deploy(3, to: cluster)

            self.isLoaded.store(false, ordering: .relaxed)
            try await tenant("bad").execute("DELETE FROM note WHERE text = 'twice'")
            try await tenant("bad").post(["repaired"])
            var notes: [String] = []
            for name in Self.tenants.reversed() {
                try await tenant(name).waitUntilOutboxIsEmpty()
                notes += try await tenant(name).values("SELECT body FROM note", as: String.self).collect()
            }
            #expect(notes.sorted() == self.acknowledged.withLock { $0.sorted() })
            #expect(self.sent.withLock { $0.sorted() } == (notes + ["behind", "push", "repaired"]).sorted())
        }
    }
}
