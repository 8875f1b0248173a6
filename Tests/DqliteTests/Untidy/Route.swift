import Dqlite
import DqliteTesting
import Foundation
import NIOCore
import Testing

/// A way in which a program reaches its database.
enum Route: CaseIterable, Sendable {
    case ownNode, socket, dqliteEncoding, localReads

    static let writing: [Route] = [.ownNode, .socket, .dqliteEncoding]

    /// Runs `body` with a client on this route, and with the node's own database as an independent witness.
    ///
    /// The table `t` is empty. The 300 rows of `wide` exceed the window of a result. `pause(n)` takes n milliseconds.
    func with(
        callTimeout: Duration = .seconds(30), _ body: (DqliteClient, DqliteDatabase) async throws -> Void
    ) async throws {
        let schema = """
            CREATE TABLE t (n UNIQUE);
            CREATE TABLE wide AS WITH s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s LIMIT 300)
            SELECT n, hex(zeroblob(1500)) AS text FROM s
            """
        let pause = DqliteFunction("pause") { (milliseconds: Int) in
            usleep(UInt32(milliseconds) * 1000)
            return 0
        }
        let migrations = DqliteMigrations([DqliteMigration("1", sql: schema)])
        let configure: @Sendable (inout DqliteConfiguration) -> Void = {
            ($0.callTimeout, $0.node.functions) = (callTimeout, [pause])
        }
        try await DqliteTestCluster.withDatabases(nodes: 1, migrations: migrations, configure: configure) { cluster in
            let database = try cluster.database(1)
            if self == .ownNode { return try await body(database.client, database) }
            if self == .localReads { return try await body(database.client.reading(.local), database) }
            var configuration = DqliteClientConfiguration(seeds: cluster.addresses, database: "test")
            configuration.callTimeout = callTimeout
            configuration.connection.encoding = self == .socket ? .protobuf : .dqlite
            try await DqliteClient.withClient(configuration: configuration, logger: Copies.logger) {
                try await body($0, database)
            }
        }
    }
}

/// An error of the program, which hides that of the database.
struct ProgramError: Error {}

extension DqliteQueryable {
    func add(_ number: Int) async throws { try await self.execute("INSERT INTO t VALUES (\(number))") }

    func numbers() async throws -> [Int] {
        try await self.values("SELECT n FROM t ORDER BY n", as: Int.self).collect()
    }
}

extension DqliteRow {
    /// The names, types, and values of the cells.
    var text: String {
        self.map { cell in
            let value = (try? cell.decode(Int.self)).map(String.init) ?? cell.bytes.map { String(buffer: $0) }
            return "\(cell.columnName) \(cell.dataType) \(value?.prefix(80) ?? "")"
        }.joined(separator: ", ")
    }
}

/// Runs `body` in that many tasks at once.
func inTasks(_ count: Int, _ body: @escaping @Sendable (Int) async throws -> Void) async throws {
    try await withThrowingDiscardingTaskGroup { group in
        for number in 0..<count { group.addTask { try await body(number) } }
    }
}
