import ArgumentParser
import Dqlite
import Foundation
import Logging
import ServiceLifecycle
import UnixSignals

/// `torture release-copy`, a copy of the service that `scripts/test-rollout` deploys. The environment has its settings.
///
/// Release 2 changes the collation. Release 3 changes a function whose name newer versions of SQLite have, and brings a
/// collation together with its migration.
struct ReleaseCopy: AsyncParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Run a copy of a service.", shouldDisplay: false)

    @Option(help: "The release, from 1 to 3.") var release: Int
    @Option(help: "The file to which the copy appends what it does.") var events: String

    private static let migrations = [
        DqliteMigration(
            "1",
            sql: """
                CREATE TABLE tag (name TEXT COLLATE caseless PRIMARY KEY, owner INTEGER) WITHOUT ROWID;
                CREATE INDEX tag_owner ON tag (owner); CREATE UNIQUE INDEX tag_pair ON tag (concat(name, owner));
                CREATE TABLE outbox (id INTEGER PRIMARY KEY, text TEXT COLLATE caseless);
                CREATE TRIGGER tagged AFTER INSERT ON tag BEGIN INSERT INTO outbox (text) VALUES (new.name); END
                """),
        DqliteMigration("2", sql: "REINDEX; CREATE INDEX tag_backward ON tag (name COLLATE backward)"),
    ]

    func run() async throws {
        var configuration = DqliteConfiguration.environment()
        DqliteDatabase.prepareProcess(for: configuration)
        let release = self.release
        configuration.node.functions = [
            DqliteFunction("concat", version: release < 3 ? 1 : 2, isDeterministic: true) {
                (name: String, owner: Int) in
                release < 3 ? "\(name)|\(owner)" : "\(owner)|\(name)"
            }
        ]
        configuration.node.collations = [
            DqliteCollation("caseless", version: min(release, 2)) {
                release < 2 ? $0.lowercased() : String($0.lowercased().reversed())
            }
        ]
        if release == 3 {
            configuration.node.collations.append(DqliteCollation("backward") { $0 == $1 ? 0 : $0 < $1 ? 1 : -1 })
        }
        let migrations = DqliteMigrations(Array(Self.migrations.prefix(release < 3 ? 1 : 2)))
        let database = DqliteDatabase("test", configuration: configuration, migrations: migrations)
        let work = Work(database: database, events: open(self.events, O_WRONLY | O_APPEND | O_CREAT, 0o644))
        try await ServiceGroup(
            services: [database, work], gracefulShutdownSignals: [.sigterm], logger: .init(label: "copy")
        ).run()
    }

    private struct Work: Service {
        let database: DqliteDatabase
        let events: CInt

        private func report(_ event: String) { _ = write(self.events, event + "\n", event.utf8.count + 1) }

        func run() async throws {
            try await self.database.waitUntilReady()
            printLine("READY")
            try await withThrowingDiscardingTaskGroup { group in
                group.addTask { try await self.sendOutbox() }
                for body in [self.observe, self.addTags] as [@Sendable () async throws -> Void] {
                    group.addTask {
                        do { try await cancelWhenGracefulShutdown(body) } catch  where Task.isShuttingDownGracefully {}
                    }
                }
            }
        }

        private func sendOutbox() async throws {
            try await self.database.whileLeading {
                for try await rows in self.database.observe("SELECT id, text FROM outbox ORDER BY text LIMIT 100") {
                    for row in rows {
                        let (id, text) = try row.decode((Int, String).self)
                        self.report("sent \(text)")
                        try await self.database.execute("DELETE FROM outbox WHERE id = \(id)")
                    }
                }
            }
        }

        private func observe() async throws {
            let query: DqliteQuery = "SELECT count(*) FROM tag WHERE name > '' AND concat(name, owner) LIKE '%|%'"
            for try await count in self.database.observe({ try await $0.value(query, as: Int.self) }) {
                self.report("seen \(getpid()) \(count)")
            }
        }

        private func addTags() async throws {
            for number in 1... {
                try await Task.sleep(for: .milliseconds(30))
                let name = "Tag-\(getpid())-\(number)"
                do throws(DqliteError) {
                    try await self.database.execute("INSERT INTO tag VALUES (\(name), \(number % 3))")
                    self.report("acknowledged \(name)")
                } catch {
                    self.report("\(error.outcome == .notCommitted ? "refused" : "unknown") \(name)")
                }
            }
        }
    }
}
