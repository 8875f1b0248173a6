import DqliteClient
import Foundation
import TestTraits
import Testing

@testable import QueryGeneration

/// The deployed migrations must be the first ones of a release.
@Suite(.exclusive) struct DeployedHistoryTests {
    private static let first = "CREATE TABLE a (\n    id\n);\n"
    private static let files: [String: String] = [
        "1_a.sql": first, "3_c.sql": "CREATE TABLE c (id);", "R__r.sql": "SELECT 1;",
    ]

    @Test func checkRejectsWhatMigrateRejects() async throws {
        let deployed = try MigrationProject(Self.files)
        let checksum: String = try deployed.migrations().migrations[0].checksum
        let texts: [String] = [
            Self.first.replacing("\n", with: "\r\n"), Self.first.replacing("\n", with: "\r"), "\u{feff}" + Self.first,
            Self.first + "\n\n", Self.first + "-- note", Self.first.replacing("    ", with: "\t"),
            "-- dqlite:checksum \(checksum)\n" + Self.first, Self.first.replacing("\n", with: " \n"),
        ]
        let edits: [(name: String, text: String?, finding: String)] =
            texts.map { ("1_a.sql", $0, "1_a edited") } + [
                ("2_b.sql", "CREATE TABLE b (id);", "2_b order"), ("1_a.sql", nil, "1_a removed"),
                ("R__r.sql", "SELECT 2;", "R__r repeatable"),
                ("2_b/up.sql", "CREATE TABLE b (id);", ""), ("4_d.sql", "CREATE TABLE d (id);", ""),
            ]
        try await MigrationProject.withNode { client in
            try await client.migrate(deployed.migrations())
            for (name, text, finding) in edits {
                var files: [String: String] = Self.files
                files[name] = text
                let project = try MigrationProject(files)
                let keys: [String] = try ReleaseCheck(project.generate(), against: deployed.generate()).keys
                let migrations: DqliteMigrations = try project.migrations()
                let isAccepted: Bool = (try? await client.migrate(migrations)) != nil
                #expect(keys == (isAccepted ? [] : [finding]), "\(name): \(text.debugDescription)")
            }
        }
    }

    /// `migrate` accepts this, but rejects the release that adds the next migration.
    @Test func revertedLastMigrationIsAFinding() throws {
        let (old, new): (MigrationProject, MigrationProject) = try (
            MigrationProject(Self.files), MigrationProject(["1_a.sql": Self.first])
        )
        #expect(try ReleaseCheck(new.generate(), against: old.generate()).keys == ["3_c removed"])
    }

    @Test(.realTime("it runs Git")) func revisionComesFromGit() throws {
        let project = try MigrationProject([
            "/db/1_a.sql": Self.first, "/My App/Queries/A.sql": "-- name: all :many\nSELECT * FROM a;",
            "/.gitattributes": "* export-ignore",
        ])
        let script = """
            unset $(git rev-parse --local-env-vars) && cd "$0" && ln -s ../db "My App/Migrations" &&
            git init -q && git add . && git tag deployed $(git write-tree) && rm -r db "My App/Queries"
            """
        try #require(QueryFolder.run(["sh", "-c", script, project.folder.path]))
        let folder = QueryFolder(project.folder.path + "/My App")
        let deployed: QueryGeneration = try folder.deployed("deployed")
        #expect(deployed.statements.map(\.name) == ["all"] && deployed.migrations.map(\.name) == ["1_a"])
        #expect(throws: QueryFolder.FileError.self) { try folder.deployed("missing") }
        withExtendedLifetime(project) {}
    }
}
