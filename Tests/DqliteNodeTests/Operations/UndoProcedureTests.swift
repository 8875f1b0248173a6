import Foundation
import NodeProcess
import TestTraits
import Testing

@testable import DqliteNode

/// Performs the procedures of `docs/backups.md`. `scripts/test-s3` runs them against MinIO too.
@Suite(.exclusive, .realSockets, .blocking, .timeLimit(.minutes(5)))
struct UndoProcedureTests {
    @Test(.fullSizeOnly) func getsBackATableATenantAndTheCluster() async throws {
        try await BackupSite.with { site in
            try await PrintedCluster.with { cluster in
                let location = try #require(site.settings.location)
                var variables = ["DQLITE_BACKUP_TO": location, "DQLITE_BACKUP_TO_INTERVAL": "100ms"]
                if let endpoint = site.settings.s3.endpoint {
                    variables["AWS_ENDPOINT_URL"] = endpoint
                    (variables["AWS_ACCESS_KEY_ID"], variables["AWS_SECRET_ACCESS_KEY"]) = BackupSite.keys
                }
                cluster.variables.merge(variables) { $1 }
                var time = ""
                func printed(_ command: String) -> String {
                    variables.filter { $0.key.hasPrefix("AWS") }.map { "export \($0)='\($1)'; " }.joined()
                        + command.replacing("s3://bucket/prefix", with: "'\(location)'").replacing(
                            "2026-03-01T02:15:00Z", with: time)
                }
                func waitForDatabases(_ names: [String]) async throws {
                    try await cluster.wait {
                        (try? await DqliteBackupReader.all(in: site.settings).last?.databases().databases.map(\.name))
                            == names
                    }
                }
                try cluster.start(1, 2, 3)
                try await cluster.fill()
                try await cluster.sql("CREATE UNIQUE INDEX by_url ON bookmark (url)")
                try await cluster.sql("CREATE TRIGGER spelled AFTER INSERT ON Bookmark BEGIN SELECT 1; END")
                try await cluster.run("dqlite sql --members 10.0.0.1:9001 tenant-42 'CREATE TABLE t AS SELECT 42 AS a'")
                try await waitForDatabases(["bookmarks", "tenant-42"])
                let before = DqliteBackupTime.now
                time = before.description
                try await cluster.wait { DqliteBackupTime.now > before }
                // The service goes on after the mistake, and uses an ID again.
                try await cluster.sql("DELETE FROM bookmark; INSERT INTO bookmark VALUES (1, 'new')")
                try await cluster.sql("CREATE TABLE later AS SELECT 'kept' AS a")
                try await cluster.run("dqlite database delete --members 10.0.0.1:9001 --yes tenant-42")
                try await waitForDatabases(["bookmarks"])

                let list = try await cluster.run(printed("dqlite restore --from s3://bucket/prefix --list"))
                #expect(list.contains("  oldest  ") && list.contains("\nbookmarks ") && !list.contains("tenant-42"))
                let query = """
                    dqlite sql --from s3://bucket/prefix --at "10 minutes ago" bookmarks "SELECT count(*) FROM bookmark"
                    """
                let early = try await cluster.attempt(printed(query))
                #expect(early.status == 1 && early.errors.contains("no restore point that early"))
                for command in [
                    #"dqlite restore --from s3://bucket/prefix --find "SELECT count(*) > 0 FROM bookmark" bookmarks"#,
                    """
                    dqlite sql --from s3://bucket/prefix --at 2026-03-01T02:15:00Z bookmarks \
                    ".dump --as old bookmark" | \
                    dqlite sql --members 10.0.0.1:9001 bookmarks
                    """,
                    """
                    dqlite sql --members 10.0.0.1:9001 bookmarks \
                    "INSERT INTO bookmark SELECT * FROM old WHERE id NOT IN (SELECT id FROM bookmark)"
                    """,
                    "dqlite restore --from s3://bucket/prefix --time 2026-03-01T02:15:00Z tenant-42 tenant.db",
                    "dqlite import --members 10.0.0.1:9001 --replace tenant-42 tenant.db",
                ] {
                    try await cluster.run(printed(command))
                }
                #expect(try await cluster.sql("SELECT id, url FROM bookmark").hasSuffix("1\tnew\n2\tb\n"))
                try await cluster.run(
                    """
                    dqlite sql --members 10.0.0.1:9001 bookmarks \
                    "UPDATE bookmark SET url = old.url FROM old WHERE old.id = bookmark.id"
                    """)
                try await cluster.checkData()
                try await cluster.sql("DROP TABLE old; DROP TABLE bookmark")
                try await cluster.run(
                    printed(
                        """
                        dqlite sql --from s3://bucket/prefix --at 2026-03-01T02:15:00Z bookmarks ".dump bookmark" | \
                        dqlite sql --members 10.0.0.1:9001 bookmarks
                        """))
                try await cluster.checkData()
                #expect(try await cluster.sql(".indexes").contains("by_url"))
                #expect(try await cluster.sql("SELECT name FROM sqlite_schema").contains("spelled"))
                #expect(try await cluster.sql("SELECT a FROM later").hasSuffix("kept\n"))
                let tenant = "dqlite sql --members 10.0.0.1:9001 tenant-42 'SELECT a FROM t'"
                #expect(try await cluster.run(tenant).hasSuffix("42\n"))

                // A moment that has this database has all earlier writes too.
                try await cluster.run("dqlite sql --members 10.0.0.1:9001 witness 'CREATE TABLE t (a)'")
                try await waitForDatabases(["bookmarks", "tenant-42", "witness"])
                try await cluster.run("dqlite database delete --members 10.0.0.1:9001 --yes witness")
                try await waitForDatabases(["bookmarks", "tenant-42"])
                cluster.stop(1, 2, 3, with: SIGKILL)
                for machine in 1...3 { try FileManager.default.removeItem(atPath: cluster.directory(machine)) }
                let old = try await site.objects()
                let verdict = try await cluster.run(printed("dqlite restore --from s3://bucket/prefix --check"))
                #expect(verdict.hasPrefix("The backup is intact"))
                let newest = try await cluster.run(printed("dqlite restore --from s3://bucket/prefix --check-newest"))
                #expect(newest.hasPrefix("The newest restore point is intact"))
                let moments = try await cluster.run(printed("dqlite restore --from s3://bucket/prefix --moments"))
                let last = try #require(moments.split(separator: "\n").last).split(separator: " ")
                let numbered = printed("dqlite restore --from s3://bucket/prefix --moment 4711 bookmarks out.db")
                let restored = try await cluster.run(numbered.replacing("--moment 4711", with: "--moment \(last[0])"))
                #expect(restored == "Restored bookmarks as of \(last[1]).\n")
                let past = "dqlite sql --moment \(last[0]) --from s3://bucket/prefix bookmarks 'SELECT a FROM later'"
                #expect(try await cluster.run(printed(past)).hasSuffix("kept\n"))
                try await cluster.run(printed("dqlite restore --from s3://bucket/prefix --all restored"))
                try await cluster.run("dqlite import --data-dir /var/lib/dqlite --all restored")
                try cluster.start(1, 2, 3)
                try await cluster.waitUntilHealthy()
                try await cluster.checkData()
                #expect(try await cluster.run(tenant).hasSuffix("42\n"))

                // The new cluster has its own history.
                try await cluster.wait { try await DqliteBackupReader.all(in: site.settings).count == 2 }
                let first = try await DqliteBackupReader.all(in: site.settings)[0].cluster
                #expect(try await site.objects().filter { $0.contains(first) } == old)
                let restore = printed("dqlite restore --from s3://bucket/prefix bookmarks out.db")
                let unclear = try await cluster.attempt(restore)
                #expect(
                    unclear.status == 1 && unclear.errors.contains("several clusters") && unclear.errors.contains(first)
                )
                #expect(try await cluster.run(restore + " --history \(first)").hasPrefix("Restored bookmarks as of 20"))

                try await cluster.sql("DELETE FROM bookmark")
                let refused = try await cluster.attempt("dqlite import --members 10.0.0.1:9001 --all restored")
                #expect(refused.status == 1 && refused.errors.contains("0 of 2"))
                try await cluster.run("dqlite import --members 10.0.0.1:9001 --replace --all restored")
                try await cluster.checkData()

                guard site.settings.s3.endpoint != nil else { return }
                variables["AWS_SECRET_ACCESS_KEY"] = "a-wrong-secret"
                let denied = try await cluster.attempt(printed("dqlite restore --from s3://bucket/prefix --list"))
                #expect(denied.status == 1 && denied.errors.contains("SignatureDoesNotMatch"))
                #expect(!denied.errors.contains("a-wrong-secret") && !denied.errors.contains(BackupSite.keys.id))
            }
        }
    }
}
