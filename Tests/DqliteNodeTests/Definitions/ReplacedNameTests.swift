import Dqlite
import DqliteRaft
import DqliteTesting
import Foundation
import NodeProcess
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// The record decides what a name means that SQLite has too (rule 67). For a node, that is the same as a name which a
/// newer SQLite has gained; `scripts/test-rollout` changes the library itself.
@Suite(.exclusive, .timeLimit(.minutes(4))) struct ReplacedNameTests {
    /// SQLite's own functions: a scalar one, one that the engine replaces, an operator, and an aggregate.
    private static let calls = ["lower(a)", "trim(a)", "a LIKE 'b'", "total(a, 1)"]

    /// With these, 'ab' and 'ac' are equal in each index, and with SQLite's own, they are not.
    private static func functions(_ version: Int) -> [DqliteFunction] {
        let first: @Sendable (String) -> String = { String($0.prefix(1)) + "\(version)" }
        return ["lower", "trim", "soundex"].map { DqliteFunction($0, version: version, isDeterministic: true, first) }
            + [
                DqliteFunction("like", version: version, isDeterministic: true) { (_: String, text: String) in
                    first(text)
                },
                DqliteFunction("soundex", version: version, isDeterministic: true) { (text: String, _: Int) in
                    first(text)
                },
                DqliteFunction("total", version: version, isDeterministic: true) { (text: String, _: Int) in first(text)
                },
            ]
    }

    private static func schema(_ call: String) -> String {
        """
        CREATE TABLE t (a); CREATE UNIQUE INDEX i ON t (\(call)); INSERT INTO t VALUES ('ab');
        CREATE TABLE plain (a)
        """
    }

    private func withNode(
        version: Int?, _ change: @escaping @Sendable (inout DqliteNodeConfiguration) -> Void = { _ in },
        _ body: (DqliteTestCluster) async throws -> Void
    ) async throws {
        try await DqliteTestCluster.with(nodes: 1, configure: change) { cluster in
            try await self.restart(cluster, version: version)
            try await body(cluster)
        }
    }

    private func restart(_ cluster: DqliteTestCluster, _ id: UInt64 = 1, version: Int?) async throws {
        try await cluster.restart(id, version: nil) { $0.functions = version.map(Self.functions) ?? [] }
    }

    private func failure(_ cluster: DqliteTestCluster, _ sql: String, in name: String = "test") async throws -> String {
        try await cluster.withClient(of: name) { try await $0.failure(of: sql) }
    }

    @Test(arguments: calls) func recordedNameNeverMeansTheFunctionOfSQLite(_ call: String) async throws {
        try await self.withNode(version: 1) { cluster in
            #expect(try await self.failure(cluster, Self.schema(call)) == "")
            for version in [nil, 2] {
                try await self.restart(cluster, version: version)
                for sql in ["INSERT INTO t VALUES ('ac')", "SELECT \(call) FROM plain", "DELETE FROM t WHERE a > ''"] {
                    let failure = try await self.failure(cluster, sql)
                    #expect(failure.contains("; the database depends on version 1 of the function"), "\(failure)")
                }
                #expect(try await self.failure(cluster, "INSERT INTO plain SELECT a FROM t; DELETE FROM plain") == "")
                try await withTemporaryDirectoryAsync {
                    try await cluster.node(1)?.backup(database: "test", to: $0 + "/c")
                }
            }
            try await self.restart(cluster, version: 1)
            #expect(try await self.failure(cluster, "VACUUM") == "")
            #expect(try await self.failure(cluster, "INSERT INTO t VALUES ('ac')").hasPrefix("UNIQUE"))
            #expect(try await cluster.withClient { try await $0.texts("PRAGMA integrity_check") } == ["ok"])
        }
    }

    @Test(arguments: calls.dropLast()) func functionOfSQLiteChangesOnlyWithReindex(_ call: String) async throws {
        try await self.withNode(version: nil) { cluster in
            #expect(try await self.failure(cluster, Self.schema(call)) == "")
            #expect(
                try await self.failure(cluster, "CREATE TABLE t (a); CREATE VIEW v AS SELECT \(call) FROM t", in: "v")
                    == "")
            try await self.restart(cluster, version: 1)
            for (name, sql) in [("test", "INSERT INTO t VALUES ('b')"), ("v", "SELECT * FROM v")] {
                let failure = try await self.failure(cluster, sql, in: name)
                #expect(failure.contains("depends on SQLite's own function"), "\(failure)")
                #expect(try await self.failure(cluster, "REINDEX; " + sql, in: name) == "")
            }
            #expect(try await self.failure(cluster, "INSERT INTO t VALUES ('ac')").hasPrefix("UNIQUE"))
            try await self.restart(cluster, version: nil)
            #expect(try await self.failure(cluster, "SELECT * FROM v", in: "v").contains("depends on version 1"))
        }
    }

    /// The index also calls the overload with two arguments, which remains SQLite's.
    @Test func otherOverloadsSurviveNewVersion() async throws {
        try await self.withNode(version: 1) { cluster in
            #expect(try await self.failure(cluster, Self.schema("trim(trim(a, 'x'))")) == "")
            try await self.restart(cluster, version: 2)
            try await cluster.withClient { client throws in
                #expect(try await client.failure(of: "INSERT INTO t VALUES ('b')").contains("depends on version 1"))
                #expect(try await client.failure(of: "REINDEX") == "")
                #expect(try await client.failure(of: "INSERT INTO t VALUES ('xac')").hasPrefix("UNIQUE"))
                #expect(try await client.texts("SELECT trim('xay', 'x') || trim('ab')") == ["aya2"])
            }
        }
    }

    @Test func nameReturnsToSQLiteWithItsLastUse() async throws {
        try await self.withNode(version: 1) { cluster in
            #expect(try await self.failure(cluster, Self.schema("lower(a)")) == "")
            try await self.restart(cluster, version: nil)
            try await cluster.withClient { client in
                await #expect(throws: DqliteError.self) { try await client.texts("SELECT lower('AB')") }
                try await client.withConnection { connection in
                    try await connection.execute("DROP INDEX i")
                    #expect(try await connection.failure(of: "CREATE INDEX i ON t (lower(a))") == "")
                }
                #expect(try await client.texts("SELECT lower('AB')") == ["ab"])
            }
        }
    }

    @Test func followerWithoutTheFunctionPassesOnItsReads() async throws {
        try await DqliteTestCluster.withDatabases { cluster in
            try await self.restart(cluster, 1, version: 1)
            try await cluster.makeLeader(1)
            let database = try cluster.database(2).reading(.local)
            for _ in 0..<3 { #expect(try await database.texts("SELECT lower('AB')") == ["ab"]) }
            #expect(try await database.failure(of: Self.schema("lower(a)")) == "")
            try await cluster.waitUntilEqual()
            for _ in 0..<3 { #expect(try await database.texts("SELECT lower('AB')") == ["A1"]) }
        }
    }

    @Test func readThatAFollowerHasFailedRunsOnTheLeaderNextTime() async throws {
        try await DqliteTestCluster.withDatabases { cluster in
            try await self.restart(cluster, 1, version: 1)
            try await cluster.makeLeader(1)
            let database = try cluster.database(2).reading(.local(maximumLag: .zero))
            #expect(try await database.failure(of: Self.schema("lower(a)")) == "")
            try await cluster.waitUntilEqual()
            let query: DqliteQuery = "SELECT lower('AB')"
            var text: String?
            for _ in 0..<2 where text == nil {
                do {
                    text = try await database.read { try await $0.value(query, as: String.self) }
                } catch let error as DqliteError {
                    #expect(error.canBeRetried, "\(error)")
                }
            }
            #expect(text == "A1")
        }
    }

    /// Like a name of a newer version, `soundex` is only in some libraries, such as Debian's.
    @Test(arguments: ["soundex(a)", "soundex(a, 1)"], [1, nil])
    func backupOfCommandLineIsImportedWithoutTheFunction(_ call: String, _ later: Int?) async throws {
        try await withTemporaryDirectoryAsync { folder in
            try await self.withNode(version: 1) { cluster in
                #expect(try await self.failure(cluster, Self.schema(call)) == "")
                let members = cluster.addresses[0].description
                let result = try await Tool.run(["backup", "--members", members, "test", folder + "/copy.db"])
                #expect(result.status == 0 && result.errors == "", "\(result)")
            }
            let result = try await Tool.run(["import", "--data-dir", folder + "/data", "test", folder + "/copy.db"])
            #expect(result.status == 0 && result.errors.contains("was imported without the function"), "\(result)")
            try await self.withNode(version: later) {
                $0.dataDirectory = folder + "/data"
            } _: { cluster in
                let insert = "INSERT INTO t VALUES ('ac')"
                let isKnown = later != nil || (try? PlainDefinitions().run("SELECT soundex(1)").failure) == ""
                #expect(try await self.failure(cluster, insert).contains(isKnown ? "run REINDEX" : "soundex"))
                // SQLite's own function cannot take two arguments.
                let isPossible = later != nil || call == "soundex(a)" && isKnown
                #expect(try await self.failure(cluster, "REINDEX").isEmpty == isPossible)
                let failure = try await self.failure(cluster, insert)
                #expect(later != nil ? failure.hasPrefix("UNIQUE") : failure.isEmpty == isPossible, "\(failure)")
            }
        }
    }

    @Test func commandLineSavesAndImportsAnotherNOCASE() async throws {
        try await withTemporaryDirectoryAsync { folder in
            let nocase = DqliteCollation("nocase") { $0.lowercased() }
            try await DqliteTestCluster.with(nodes: 1, configure: { $0.collations = [nocase] }) { cluster throws in
                let sql = "CREATE TABLE t (a COLLATE nocase UNIQUE); INSERT INTO t VALUES ('Éa'), ('éb'), ('Éc'), ('ä')"
                #expect(try await self.failure(cluster, sql) == "")
                let members = cluster.addresses[0].description
                #expect(try await Tool.run(["backup", "--members", members, "test", folder + "/copy.db"]).errors == "")
            }
            try await DqliteTestCluster.with(nodes: 1, configure: { $0.collations = [nocase] }) { cluster in
                try await cluster.withClient { try await $0.importDatabase(named: "test", from: folder + "/copy.db") }
                #expect(try await self.failure(cluster, "INSERT INTO t VALUES ('éA')").hasPrefix("UNIQUE"))
            }
        }
    }

    @Test func salvageSavesRowsWithoutTheFunction() async throws {
        try await withTemporaryDirectoryAsync { folder in
            let node = StoppedNode(path: folder)
            try await self.withNode(version: 1) { cluster in
                let more = "; CREATE TABLE c (a CHECK (total(a, 1) = 'x1')); INSERT INTO c VALUES ('xy')"
                #expect(try await self.failure(cluster, Self.schema("lower(a)") + more) == "")
                try await cluster.node(1)?.backup(database: "test", to: node.oracle)
            }
            var configuration = DqliteNodeConfiguration(
                address: .hostname("127.0.0.1", port: 0), dataDirectory: node.directory)
            configuration.functions = Self.functions(1)
            try await DqliteNode(configuration: configuration, logger: DqliteTestCluster.quiet)
                .importDatabase("test", from: node.oracle)
            // The node writes the checksums with its first checkpoint.
            try await self.withNode(version: 1) {
                $0.dataDirectory = node.directory
            } _: { cluster throws in
                #expect(try await self.failure(cluster, "INSERT INTO plain VALUES (1)") == "")
            }
            try FileManager.default.copyItem(atPath: node.file, toPath: folder + "/copy")
            let index = "PRAGMA writable_schema = ON; SELECT rootpage FROM sqlite_schema WHERE name = 'i'"
            try node.flip(page: try #require(Int(PlainDefinitions(path: folder + "/copy").run(index).rows[0])))
            let (file, report, _) = try node.salvage()
            #expect(
                try PlainSQLite.rows(in: file, "SELECT a FROM t UNION SELECT a FROM c") == ["ab", "xy"], "\(report)")
            #expect(report.contains(#"index "i" is left out"#), "\(report)")
        }
    }

    @Test func schemaThatIsNotTrustedCallsSwiftFunctions() async throws {
        try await SampleDefinitions.withNode { cluster throws in
            let sql = "PRAGMA trusted_schema = OFF; \(SampleDefinitions.schema); SELECT * FROM plain"
            #expect(
                try await cluster.withClient { try await $0.withConnection { try await $0.failure(of: sql) } } == "")
        }
    }
}
