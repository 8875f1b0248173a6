import Foundation
import NodeProcess
import TestTraits
import Testing

@testable import DqliteNode

/// Performs the recipe of `docs/erasure.md`, and searches all files for the deleted data.
@Suite(.exclusive, .realSockets, .blocking, .timeLimit(.minutes(5)))
struct ErasureTests {
    /// Returns the files below a folder that contain a text.
    private func files(in folder: String, with text: String) throws -> [String] {
        try FileManager.default.subpathsOfDirectory(atPath: folder).filter { name in
            // A running node deletes files.
            guard let bytes = FileManager.default.contents(atPath: folder + "/" + name) else { return false }
            return bytes.has(text)
        }
    }

    @Test(.fullSizeOnly) func recipeLeavesNothingInTheDataDirectoriesOrTheBackup() async throws {
        try await BackupSite.with { site in
            try await PrintedCluster.with { cluster in
                let location: String = try #require(site.settings.location)
                cluster.variables.merge([
                    "DQLITE_BACKUP_TO": location, "DQLITE_BACKUP_TO_INTERVAL": "250ms",
                    "DQLITE_BACKUP_RETENTION": "2s", "DQLITE_MAXIMUM_LOG_SIZE": "128MiB",
                    "DQLITE_CHECKPOINT_IDLE_LIMIT": "500ms",
                ]) { $1 }
                let secrets: [String] = ["person@example.com", "tenant@example.com"]
                func remains(_ text: String) throws -> [[String]] {
                    try (1...3).map { try self.files(in: cluster.directory($0), with: text) }
                }
                func rows(_ text: String) -> String {
                    "CREATE TABLE person (id INTEGER PRIMARY KEY, mail); WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL "
                        + "SELECT i + 1 FROM n LIMIT 5000) INSERT INTO person SELECT i, i || '\(text)' FROM n"
                }
                try cluster.start(1, 2, 3)
                try await cluster.fill()
                try await cluster.sql(rows(secrets[0]))
                try await cluster.run("dqlite sql --members 10.0.0.1:9001 tenant-42 \"\(rows(secrets[1]))\"")
                for text in secrets { try await cluster.wait { try await site.contains(text) } }
                try await cluster.sql("DELETE FROM person WHERE id > 0")
                try await cluster.run("dqlite database delete --members 10.0.0.1:9001 --yes tenant-42")

                // Without the recipe, the nodes keep the data, but a new backup does not.
                try await cluster.run("dqlite backup --members 10.0.0.1:9001 bookmarks before.db")
                #expect(try !Data(contentsOf: URL(filePath: cluster.path + "/before.db")).has(secrets[0]))
                #expect(try remains(secrets[0]).allSatisfy { !$0.isEmpty })
                #expect(try remains(secrets[1]).allSatisfy { $0.contains { $0.hasPrefix("log/") } })

                try await cluster.run("dqlite sql --members 10.0.0.1:9001 bookmarks \"VACUUM\"")
                // The log of this cluster is smaller than the default one.
                try await cluster.run(
                    """
                    dqlite sql --members 10.0.0.1:9001 log-filler "CREATE TABLE t (id INTEGER PRIMARY KEY, bytes)"
                    yes "REPLACE INTO t VALUES (1, randomblob(8000000));" | head -n 170 | \
                    dqlite sql --members 10.0.0.1:9001 log-filler
                    dqlite database delete --members 10.0.0.1:9001 --yes log-filler
                    """.replacing("170", with: "20"))
                for text in secrets {
                    // The cluster is idle from here on.
                    try await cluster.wait { try remains(text) == [[], [], []] }
                    try await cluster.wait { try await !site.contains(text) }
                }
                try await cluster.checkData()
                let verdict: String = try await cluster.run("dqlite restore --from \(location) --check-newest")
                #expect(verdict.hasPrefix("The newest restore point is intact"))

                // A session can overwrite what it deletes.
                try await cluster.sql("DROP TABLE person; " + rows(secrets[0]))
                try await cluster.wait { try remains(secrets[0])[0].contains("databases/bookmarks") }
                try await cluster.sql("PRAGMA secure_delete = ON; DELETE FROM person WHERE id > 0")
                try await cluster.wait { try !remains(secrets[0])[0].contains("databases/bookmarks") }
            }
        }
    }
}
