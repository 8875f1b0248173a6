import Dqlite
import DqliteClient
import DqliteLog
import DqliteRaft
import DqliteTesting
import Foundation
import Logging
import NodeProcess
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Different definitions never corrupt an index (rule 67).
@Suite(.exclusive, .timeLimit(.minutes(4))) struct DefinitionVersionTests {
    private static let duplicates = [
        "INSERT INTO folded VALUES ('äRGER 17')", "INSERT INTO collated VALUES ('äRGER 17')",
    ]

    /// Checks that the indexes find all rows, and reject duplicates.
    private func expectIntact(_ client: DqliteClient) async throws {
        for sql in Self.duplicates { #expect(try await client.failure(of: sql).hasPrefix("UNIQUE constraint failed")) }
        let found = """
            SELECT count(*) FROM plain AS p WHERE EXISTS (SELECT 1 FROM folded WHERE fold(name) = fold(p.name))
            AND EXISTS (SELECT 1 FROM collated WHERE name = p.name)
            """
        #expect(try await client.texts(found) == ["200"])
        #expect(try await client.texts("PRAGMA integrity_check") == ["ok"])
    }

    /// Checks that only the statements fail that need the definitions.
    private func expectRefusal(_ client: DqliteClient, _ reason: (String) -> String) async throws {
        for (sql, name) in zip(Self.duplicates, ["the function fold", "the collation sorted"]) {
            let failure = try await client.failure(of: sql)
            #expect(failure.contains(reason(name)), "\(failure)")
        }
        await #expect(throws: DqliteError.self) {
            try await client.texts("SELECT 1 FROM collated WHERE name = 'ärger 1'")
        }
        #expect(try await client.failure(of: "DELETE FROM folded WHERE rowid = 1") != "")
        #expect(
            try await client.failure(of: "INSERT INTO plain VALUES ('x'); DELETE FROM plain WHERE name = 'x'") == "")
        #expect(try await client.texts("SELECT count(name) FROM folded") == ["200"])
    }

    @Test(arguments: [false, true]) func otherVersionIsRefusedUntilReindex(afterKill: Bool) async throws {
        try await SampleDefinitions.withNode { cluster in
            try await cluster.withClient { client throws in
                #expect(try await client.failure(of: SampleDefinitions.schema) == "")
            }
            // Without a checkpoint, the record comes from the entries.
            if afterKill { cluster.kill(1) }
            try await cluster.restart(1, version: nil)
            try await cluster.withClient { client in
                try await self.expectRefusal(client) { "depends on version 1 of \($0), which node 1 at " }
                // This node changes the schema, but keeps the record.
                try await client.execute("CREATE TABLE other (a)")
            }
            try await cluster.restart(1, version: 2)
            try await cluster.withClient { client in
                try await self.expectRefusal(client) { "depends on version 1 of \($0), but node 1 at " }
                #expect(try await cluster.status().members[0].definitionWarnings.count == 2)
                try await client.execute("REINDEX")
                try await self.expectIntact(client)
                #expect(try await cluster.status().members[0].definitionWarnings == [])
            }
            try await cluster.restart(1, version: 1)
            try await cluster.withClient { try await self.expectRefusal($0) { "depends on version 2 of \($0), but" } }
        }
    }

    @Test func failedReindexKeepsTheVersion() async throws {
        try await SampleDefinitions.withNode { cluster in
            // Only version 2 makes "SS" of both.
            let sql = SampleDefinitions.schema + "; INSERT INTO folded VALUES ('ß'), ('ss')"
            try await cluster.withClient { client throws in #expect(try await client.failure(of: sql) == "") }
            try await cluster.restart(1, version: 2)
            try await cluster.withClient { client throws in
                #expect(try await client.failure(of: "REINDEX").hasPrefix("UNIQUE constraint failed"))
                #expect(try await client.failure(of: Self.duplicates[0]).contains("depends on version 1"))
            }
            try await cluster.restart(1, version: 1)
            try await cluster.withClient { try await self.expectIntact($0) }
        }
    }

    @Test func recordFollowsCommittedSchema() async throws {
        try await SampleDefinitions.withNode { cluster in
            let index = "CREATE INDEX folded_name ON folded (fold(name))"
            for name in ["dropped", "deleted", "kept", "viewed", "unused"] {
                try await cluster.withClient(of: name) { client in
                    try await client.execute("CREATE TABLE folded (name); CREATE TABLE fold (a)")
                    #expect(try await client.failure(of: "CREATE VIEW v AS SELECT fold('A')") == "")
                    if name != "viewed" { #expect(try await client.failure(of: "DROP VIEW v; " + index) == "") }
                    if name == "unused" { try await client.execute("DROP INDEX folded_name") }
                }
            }
            try await cluster.restart(1, version: 2)
            try await cluster.withClient(of: "unused") { client throws in
                #expect(try await client.texts("SELECT fold('a')") == ["A"])
            }
            try await cluster.withClient(of: "dropped") { client throws in
                #expect(try await client.failure(of: "DROP INDEX folded_name; " + index) == "")
            }
            try await cluster.withClient(of: "deleted") { client in
                try await client.deleteDatabase(named: "deleted")
                #expect(try await client.failure(of: "CREATE TABLE folded (name); " + index) == "")
            }
            try await cluster.withClient(of: "kept") { client in
                await #expect(throws: (any Error).self) {
                    try await client.withTransaction { transaction in
                        try await transaction.execute("DROP INDEX folded_name")
                        try await transaction.execute(DqliteQuery(unsafeSQL: index))
                    }
                }
                try await client.execute("CREATE TABLE other (a)")
                #expect(try await client.failure(of: "INSERT INTO folded VALUES ('a')").contains("version 1 of"))
            }
            // No page changes, because there is no index.
            try await cluster.withClient(of: "viewed") { client throws in
                #expect(try await client.failure(of: "REINDEX") == "")
            }
            try await cluster.restart(1, version: 2)
            try await cluster.withClient(of: "viewed") { client throws in
                #expect(try await client.texts("SELECT * FROM v") == ["A"])
            }
            let warning = #"it has version 2 of the function fold, but the database "kept" needs version 1"#
            #expect(try await cluster.status().members[0].definitionWarnings == [warning])
        }
    }

    /// The last part of a large transaction has the record.
    @Test func followerWithOtherVersionPassesOnReadsAndRefusesWrites() async throws {
        try await DqliteTestCluster.withDatabases {
            SampleDefinitions.configure(&$0.node, 1)
        } running: { _ in
        } _: { cluster in
            let follower: UInt64 = try await cluster.leader() == 3 ? 2 : 3
            try await cluster.restart(follower, version: 2)
            let database = try cluster.database(follower)
            func local(_ sql: DqliteQuery) async throws -> String {
                try await database.value(
                    sql, as: String.self, options: .init(readConsistency: .stale(maximumLag: .seconds(9))))
            }
            try await database.execute("CREATE TABLE large (a)")
            try await cluster.waitUntilEqual()
            #expect(try await local("SELECT fold('aB')") == "AB")
            #expect(try await cluster.status().members.count { !$0.definitionWarnings.isEmpty } == 2)
            try await database.withTransaction { transaction in
                try await transaction.execute(DqliteQuery(unsafeSQL: SampleDefinitions.schema))
                try await transaction.execute("INSERT INTO large VALUES (zeroblob(3000000))")
            }
            try await cluster.waitUntilEqual()
            #expect(try await local("SELECT fold('aB')") == "ab")
            let query: DqliteQuery = "SELECT name FROM collated WHERE name = 'ärger 7'"
            var results = database.observe { try await $0.value(query, as: String.self) }.makeAsyncIterator()
            #expect(try await results.next() == "Ärger 7")
            var typos = database.observe { try await $0.value("SELECT flod(1)", as: Int.self) }.makeAsyncIterator()
            let error = await #expect(throws: DqliteError.self) { try await typos.next() }
            #expect(error?.code == .sqlite && error?.server?.message.hasPrefix("no such function: flod") == true)
            try await withTemporaryDirectoryAsync { try await database.node.backup(database: "test", to: $0 + "/copy") }
            try await cluster.makeLeader(follower)
            try await cluster.withClient { try await self.expectRefusal($0) { "depends on version 1 of \($0), but" } }
        }
    }

    @Test func clientLogsWhatAnImportLacks() async throws {
        try await withTemporaryDirectoryAsync { folder in
            let (file, log) = (folder + "/app.db", RecordedLog())
            #expect(try PlainDefinitions(path: file).run(SampleDefinitions.schema).failure == "")
            func names() -> [String] {
                log.events.withLock { $0.compactMap { $0.metadata["dqlite.definitions"]?.description } }
            }
            try await SampleDefinitions.withNode(version: nil) { cluster in
                try await cluster.withClient(logger: Logger(label: "test") { _ in log }) { client in
                    try await client.importDatabase(named: "test", from: file, replacing: true)
                }
            }
            #expect(names() == ["the collation sorted, the function fold"])
        }
    }

    @Test func importNamesWhatIsMissingAndChecksTheRest() async throws {
        try await withTemporaryDirectoryAsync { folder in
            let file = folder + "/app.db"
            #expect(try PlainDefinitions(path: file).run(SampleDefinitions.schema).failure == "")
            try await SampleDefinitions.withNode(version: nil) { cluster in
                let members = cluster.addresses[0].description
                let errors = try await Tool.run(["import", "--members", members, "--replace", "test", file]).errors
                #expect(errors.contains("the collation sorted, the function fold."), "\(errors)")
                try await cluster.withClient { try await self.expectRefusal($0) { "depends on \($0), which node 1" } }
                try await cluster.restart(1, version: 2)
                try await cluster.withClient { client in
                    try await self.expectRefusal(client) { "not checked with version 2 of \($0)" }
                    let error = await #expect(throws: DqliteError.self) {
                        try await client.importDatabase(named: "other", from: file, replacing: true)
                    }
                    #expect(error?.server?.message.contains("other functions or collations") == true)
                    let warnings = try await cluster.status().members[0].definitionWarnings
                    #expect(warnings.last == #"the database "test" needs a REINDEX to use the function fold"#)
                    try await client.execute("REINDEX")
                    try await self.expectIntact(client)
                }
                // The check shows that the file matches this node, so the import replaces the record.
                try await cluster.restart(1, version: 1)
                try await cluster.withClient { client in
                    try await client.importDatabase(named: "test", from: file, replacing: true)
                    try await self.expectIntact(client)
                }
            }
        }
    }

    /// The file also needs a collation that the node lacks, so its check omits the index with the function.
    @Test func openTransactionNoticesAnImport() async throws {
        try await withTemporaryDirectoryAsync { folder in
            let schema = "CREATE TABLE t (a, b); CREATE INDEX i ON t (fold(a)); INSERT INTO t VALUES ('a', 'b')"
            let plain = try PlainDefinitions(path: folder + "/app.db")
            #expect(plain.run(schema + "; CREATE INDEX k ON t (b COLLATE sorted)").failure == "")
            try await SampleDefinitions.withNode { cluster in
                try await cluster.restart(1, version: 2) { $0.collations = [] }
                try await cluster.withClient { client in
                    #expect(try await client.failure(of: schema) == "")
                    try await client.withConnection { connection in
                        try await connection.execute("BEGIN")
                        try await client.importDatabase(named: "test", from: folder + "/app.db", replacing: true)
                        // This waits for the check of the imported indexes, during which a transaction is only busy.
                        #expect(try await client.failure(of: "UPDATE t SET a = 'c'") != "")
                        try await connection.execute("SELECT count(*) FROM sqlite_schema")
                        let failure = try await connection.failure(of: "UPDATE t SET a = 'c'")
                        #expect(failure.contains("not checked with version 2 of the function fold"), "\(failure)")
                        try await connection.execute("ROLLBACK")
                    }
                }
            }
        }
    }

    @Test(arguments: [1, nil]) func importIntoNewDirectoryRecordsDefinitions(version: Int?) async throws {
        try await withTemporaryDirectoryAsync { folder in
            #expect(try PlainDefinitions(path: folder + "/app.db").run(SampleDefinitions.schema).failure == "")
            var configuration = DqliteNodeConfiguration(
                address: .hostname("127.0.0.1", port: 0), dataDirectory: folder + "/1")
            SampleDefinitions.configure(&configuration, version)
            let node = DqliteNode(configuration: configuration, logger: DqliteTestCluster.quiet)
            let unknown = try await node.importDatabase("test", from: folder + "/app.db")
            #expect(unknown == (version == nil ? ["the collation sorted", "the function fold"] : []))
            try await DqliteTestCluster.with(nodes: 1) { configuration in
                configuration.dataDirectory = folder + "/1"
                SampleDefinitions.configure(&configuration, 1)
            } _: { cluster in
                try await cluster.withClient { client in
                    guard version == nil else { return try await self.expectIntact(client) }
                    try await self.expectRefusal(client) { "not checked with version 1 of \($0)" }
                }
            }
        }
    }

    @Test func importNamesOnlyWhatTheNodeLacks() async throws {
        try await withTemporaryDirectoryAsync { folder throws in
            let schema = "CREATE TABLE t (a COLLATE sorted UNIQUE); CREATE INDEX i ON t (fold(a))"
            #expect(try PlainDefinitions(path: folder + "/app.db").run(schema).failure == "")
            var configuration = DqliteNodeConfiguration(
                address: .hostname("127.0.0.1", port: 0), dataDirectory: folder + "/1")
            configuration.functions = [SampleDefinitions.fold(1)]
            let node = DqliteNode(configuration: configuration, logger: DqliteTestCluster.quiet)
            #expect(try await node.importDatabase("test", from: folder + "/app.db") == ["the collation sorted"])
        }
    }

    @Test func salvageSavesRowsWithoutTheirDefinitions() async throws {
        try await withTemporaryDirectoryAsync { folder in
            let node = StoppedNode(path: folder)
            let plain = try PlainDefinitions(path: node.oracle)
            let both = """
                ; CREATE TABLE both (id INTEGER PRIMARY KEY, name ANY COLLATE sorted UNIQUE CHECK (fold(name) > ''),
                    kept TEXT AS (fold(name)) STORED, computed TEXT AS (fold(name))) STRICT;
                INSERT INTO both VALUES (7, 'Ä'), (9, '12')
                """
            #expect(plain.run(SampleDefinitions.schema + both).failure == "")
            try await StoppedNode.import(node.oracle, into: node.directory)
            try await node.run(["INSERT INTO plain VALUES ('x')"])
            try node.flip(page: try node.pages(where: "name = 'folded_name'")[0])
            let (file, report, hasLoss) = try node.salvage()
            for query in [
                "SELECT name FROM folded", "SELECT name FROM collated ORDER BY name COLLATE BINARY",
                "SELECT rowid || id || quote(name) || kept FROM both NOT INDEXED", "SELECT name FROM plain ORDER BY 1",
            ] {
                #expect(try PlainSQLite.rows(in: file, query) == plain.run(query).rows, "\(report)")
            }
            #expect(hasLoss && report.contains(#"table "collated" is saved without its types and constraints"#))
            #expect(report.contains(#"index "folded_name" is left out"#))
        }
    }

    /// A node that lost the record would refuse the statements, and one with a wrong record would name another version.
    @Test func resultsEqualPlainSQLiteAfterRestartSnapshotAndRepair() async throws {
        try await RepairCluster.with { cluster in
            let plain = try PlainDefinitions()
            var random = SeededRandom(seed: 44)
            func restart(_ id: UInt64, version: Int = 1) async throws {
                try await cluster.nodes.restart(id, version: version) { $0.smallLogSize = 3 << 20 }
            }
            func compare(on leader: UInt64) async throws {
                try await cluster.makeLeader(leader)
                for _ in 0..<30 {
                    let name = "'\(["Ä", "ä", "b", "B", "É", "é"][random.below(6)])\(random.below(12))'"
                    let statements = [
                        "INSERT INTO person (name, age) VALUES (\(name), \(random.below(90)))",
                        "INSERT OR REPLACE INTO person (name, age) VALUES (\(name), NULL), (NULL, 3)",
                        "UPDATE person SET name = \(name) WHERE age % 7 = \(random.below(7))",
                        "DELETE FROM person WHERE name = \(name)",
                    ]
                    let sql = statements[random.below(statements.count)]
                    #expect(try await cluster.client.failure(of: sql) == plain.run(sql).failure)
                }
                for sql in [
                    "SELECT name || kept || computed FROM person ORDER BY name, id", "SELECT * FROM summary",
                    "SELECT name FROM journal", "SELECT id FROM person WHERE fold(name) > 'b5' ORDER BY fold(name)",
                    "PRAGMA integrity_check",
                ] {
                    #expect(try await cluster.client.texts(sql) == plain.run(sql).rows)
                }
            }
            func expectRecord(on id: UInt64) async throws {
                try await restart(id, version: 2)
                try await cluster.makeLeader(id)
                #expect(
                    try await cluster.client.failure(of: "DELETE FROM person WHERE id = 1").contains("version 1 of"))
                try await restart(id)
            }
            for id: UInt64 in 1...2 { try await restart(id) }
            try await cluster.stop(3)
            let schema = """
                CREATE TABLE person (id INTEGER PRIMARY KEY, name TEXT COLLATE sorted UNIQUE, age INTEGER,
                    kept TEXT AS (fold(name)) STORED, computed TEXT AS (fold(name || 'X')), CHECK (fold(name) <> 'b1'));
                CREATE INDEX person_fold ON person (fold(name));
                CREATE INDEX person_computed ON person (computed) WHERE fold(name) < 'c';
                CREATE TABLE journal (name);
                CREATE TRIGGER added AFTER INSERT ON person BEGIN INSERT INTO journal VALUES (fold(new.name)); END;
                CREATE VIEW summary AS SELECT squares(age) FROM person GROUP BY fold(substr(name, 1, 1))
                """
            #expect(try await cluster.client.failure(of: schema) == plain.run(schema).failure)
            try await compare(on: 1)

            try await cluster.run("CREATE TABLE t (v)", on: "large")
            for _ in 0..<8 {
                try await cluster.run("REPLACE INTO t (rowid, v) VALUES (1, randomblob(2600000))", on: "large")
            }
            try await cluster.waitForFiles(of: [1, 2], names: ["test", "large"])
            for id: UInt64 in 1...2 { try await restart(id) }
            try await compare(on: 2)
            try await restart(3)
            try await compare(on: 3)
            #expect(!cluster.logged("Installed a snapshot").isEmpty)
            try await expectRecord(on: 3)

            try await cluster.waitForFiles(names: ["test"])
            try cluster.flip("test", on: 1)
            try await cluster.verify()
            try await cluster.waitForRepair()
            try await compare(on: 1)
            try await expectRecord(on: 1)
        }
    }
}
