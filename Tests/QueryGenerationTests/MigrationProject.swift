import DqliteClient
import DqliteTesting
import Foundation
import Testing

@testable import QueryGeneration

/// A temporary folder with files for the generator.
final class MigrationProject: Sendable {
    let folder = FileManager.default.temporaryDirectory.appending(path: "migrations-\(UUID().uuidString)")

    /// - Parameter files: The texts, by their paths in `Migrations`. A path that starts with a slash is in the project.
    init(_ files: [String: String]) throws {
        try FileManager.default.createDirectory(at: self.folder, withIntermediateDirectories: true)
        for (path, text) in files { try self.write(Array(text.utf8), to: path) }
    }

    deinit { try? FileManager.default.removeItem(at: self.folder) }

    func write(_ bytes: [UInt8], to path: String) throws {
        let file = self.folder.appending(path: path.hasPrefix("/") ? String(path.dropFirst()) : "Migrations/" + path)
        try FileManager.default.createDirectory(at: file.deletingLastPathComponent(), withIntermediateDirectories: true)
        try Data(bytes).write(to: file)
    }

    func generate() throws -> QueryGeneration { try QueryFolder(self.folder.path()).generate() }

    /// Returns the messages, with only the name of each file.
    func messages() throws -> [String] {
        try self.generate().diagnostics.map {
            "\(URL(filePath: $0.path).lastPathComponent):\($0.line): \($0.severity.rawValue): \($0.message)"
        }
    }

    /// Returns the value that the generated code creates, without its schema.
    func migrations() throws -> DqliteMigrations {
        let result = try self.generate()
        try #require(!result.hasMistakes, "\(result.diagnostics)")
        return DqliteMigrations(
            result.migrations.map {
                let schedule: DqliteMigration.Schedule =
                    switch $0.schedule {
                    case .inOrder: .inOrder
                    case .whenMissing: .whenMissing
                    case .whenChanged: .whenChanged
                    }
                return DqliteMigration($0.name, checksum: $0.checksum, schedule: schedule, sql: $0.sql)
            })
    }

    /// Runs a closure with a client of a new node.
    static func withNode(_ body: (DqliteClient) async throws -> Void) async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([])) { _, client in
            try await body(client)
        }
    }

    /// Checks that `migrate` gives a node the same schema and rows as plain SQLite gets from a script.
    func expectSameResult(asPlain script: String, sourceLocation: SourceLocation = #_sourceLocation) async throws {
        let plain = Database()
        var rest = (Array(script.utf8) + [0])[...]
        while case (let statement?, let length) = try plain.prepareFirst(rest) {
            while try statement.step() {}
            rest = rest.dropFirst(length)
        }
        // Nodes do without STAT4, which some builds of SQLite have.
        try plain.run("DROP TABLE IF EXISTS sqlite_stat4")
        func values(_ sql: String) throws -> [String] {
            var values: [String] = []
            try plain.rows(sql) { values.append($0.text(0)) }
            return values
        }
        var queries = [
            "SELECT name || ': ' || ifnull(sql, '') FROM sqlite_schema WHERE tbl_name NOT LIKE 'dqlite%' ORDER BY name",
            "SELECT 'version ' || user_version FROM pragma_user_version",
        ]
        for table in try values("SELECT name FROM sqlite_schema WHERE type IN ('table', 'view')") {
            let columns = try values("SELECT 'quote(\"' || name || '\")' FROM pragma_table_info('\(table)')")
            queries.append("SELECT \(columns.joined(separator: " || ',' || ")) FROM \(table)")
        }
        let migrations = try self.migrations()
        try await Self.withNode { client in
            // The second call must find nothing to do.
            for _ in 0..<2 { try await client.migrate(migrations) }
            for query in queries {
                let found = try await client.values(DqliteQuery(unsafeSQL: query), as: String.self).collect()
                let expected = try values(query)
                #expect(found == expected, "\(query)", sourceLocation: sourceLocation)
            }
        }
    }
}
