import BenchmarkSupport
import Dqlite
import Foundation

extension FeatureBenchmark {
    /// Compares the migrations of a new database with plain SQLite, which commits each one together with its name.
    func migrations() async throws {
        let migrations = (0..<Self.size(100)).map { number in
            let table = "t\(number / 2)"
            let create = """
                CREATE TABLE \(table) (id INTEGER PRIMARY KEY, name TEXT NOT NULL, parent INTEGER REFERENCES t0);
                CREATE INDEX \(table)_parent ON \(table) (parent)
                """
            let extend = "ALTER TABLE \(table) ADD COLUMN note TEXT; INSERT INTO \(table) (name) VALUES ('first')"
            return DqliteMigration("\(1000 + number)_step", sql: number.isMultiple(of: 2) ? create : extend)
        }
        func ours() async throws -> DqliteDatabase {
            try await self.database.database(named: UUID().uuidString, migrations: DqliteMigrations(migrations))
        }
        // Closing a connection makes a checkpoint, which the node's time does not include either.
        var connections: [PlainConnection] = []
        func theirs() throws -> PlainConnection {
            let plain = try PlainConnection(in: self.directory)
            connections.append(plain)
            try plain.execute("CREATE TABLE migration (name TEXT PRIMARY KEY)")
            for migration in migrations {
                try plain.execute("BEGIN; \(migration.sql); INSERT INTO migration VALUES ('\(migration.name)'); COMMIT")
            }
            return plain
        }
        try await self.compare("Migrations of a new database", ours: ours, theirs: theirs) { database, plain in
            let sql = "SELECT sql FROM sqlite_schema WHERE name GLOB 't*' ORDER BY name"
            let statement = try plain.prepare(sql)
            var schema: [String] = []
            try statement.run { schema.append(statement.text(0)) }
            return try await database.values(DqliteQuery(unsafeSQL: sql), as: String.self).collect() == schema
        }
    }

    /// Compares the peak memory of an import with that of its rows. Both exclude what the idle client needs.
    static func memory(at address: DqliteAddress) async throws {
        var configuration = DqliteClientConfiguration(seeds: [address], database: "memory")
        configuration.callTimeout = .seconds(120)
        try await DqliteClient.withClient(configuration: configuration, logger: Self.logger) { client in
            try await client.migrate(Migrations.all)
            ProcessFigures.resetHighWaterMark(of: getpid())
            guard let idle = ProcessFigures.memory(of: getpid())?.resident else { return }
            func megabytes() -> Double {
                Double((ProcessFigures.memory(of: getpid())?.highWaterMark ?? 0) - idle) / 1e6
            }
            let events = (0..<Self.size(1_000_000)).map {
                (account: $0, kind: "payment", amount: Double($0) / 4, note: "note \($0)")
            }
            let rows = megabytes()
            let count = try await client.addEvents(events)
            let peak = megabytes()
            let sum = try await client.value("SELECT sum(account) FROM event", as: Int.self)
            try Self.check(count == events.count && sum == events.reduce(0) { $0 + $1.account }, "memory")
            Rounds.show("Peak of an import : its rows, MB", [(peak, rows)], digits: 1)
        }
    }
}
