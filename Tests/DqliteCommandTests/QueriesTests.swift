import Foundation
import NodeProcess
import TestTraits
import Testing

@Suite(.exclusive, .timeLimit(.minutes(5)))
struct QueriesTests {
    @Test(arguments: [("generate", "SELECT missing;", "no such column"), ("check", "SELECT 1;", "is stale")])
    func errorsGoToTheStandardError(_ command: String, _ sql: String, _ error: String) async throws {
        let folder = FileManager.default.temporaryDirectory.appending(path: "dqlite-queries-\(UUID())")
        defer { try? FileManager.default.removeItem(at: folder) }
        let files = ["Migrations/1_a.sql": "CREATE TABLE a (id);", "Queries/A.sql": "-- name: run :one\n" + sql]
        for (path, text) in files {
            let file = folder.appending(path: path)
            try FileManager.default.createDirectory(
                at: file.deletingLastPathComponent(), withIntermediateDirectories: true)
            try Data(text.utf8).write(to: file)
        }
        let ended = try await Node(folder: folder.path, address: "").run([
            Node.program, "queries", command, folder.path,
        ])
        #expect(ended.status == 1 && ended.output == "" && ended.errors.contains(error))
    }

    @Test func checkComparesWithADeployedFolder() async throws {
        let folder: URL = FileManager.default.temporaryDirectory.appending(path: "dqlite-queries-\(UUID())")
        defer { try? FileManager.default.removeItem(at: folder) }
        for (name, column, passes) in [("old", "id", true), ("same", "id", true), ("edited", "other", false)] {
            let release: URL = folder.appending(path: name)
            try FileManager.default.createDirectory(at: release, withIntermediateDirectories: true)
            try Data("CREATE TABLE a (\(column));".utf8).write(to: release.appending(path: "schema.sql"))
            let ended = try await Node(folder: folder.path, address: "").run([
                Node.program, "queries", "check", release.path, "--against", folder.path + "/old",
            ])
            #expect((ended.status == 0) == passes && ended.errors.contains("schema edited") != passes)
        }
    }

    @Test func firstMigrationBesideTheManifestCausesAWarning() async throws {
        let folder = FileManager.default.temporaryDirectory.appending(path: "dqlite-queries-\(UUID())")
        defer { try? FileManager.default.removeItem(at: folder) }
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        try Data().write(to: folder.appending(path: "Package.swift"))
        for (target, number, warns) in [("/Sources/App", 1, false), ("", 1, true), ("", 2, false)] {
            let ended = try await Node(folder: folder.path, address: "").run([
                Node.program, "queries", "new-migration", "a", "--folder", folder.path + target,
            ])
            #expect(ended.status == 0 && ended.output == "\(folder.path + target)/Migrations/000\(number)_a.sql\n")
            #expect(ended.errors.contains("--folder Sources/") == warns)
        }
    }
}
