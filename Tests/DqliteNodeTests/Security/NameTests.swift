import DqliteClient
import DqliteTesting
import Logging
import NodeProcess
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// The name of a database is only a name, whatever it contains.
@Suite(.exclusive, .timeLimit(.minutes(2))) struct NameTests {
    @Test(arguments: [
        ("a\n2026-01-01 error dqlite: b\u{1b}[2J", #""a\n2026-01-01 error dqlite: b\u{1B}[2J""#),
        ("a error=b", #""a error=b""#), ("a [DqliteNode] b", #""a [DqliteNode] b""#), (#""a" b"#, #""\"a\" b""#),
        ("a\u{202e}b\u{2028}", #""a\u{202E}b\u{2028}""#), ("Zoë's shop", "Zoë's shop"),
    ])
    func nameStaysOneValueOfTheLog(_ name: String, _ logged: String) async throws {
        let log = RecordedLog()
        try await withTemporaryDirectoryAsync { folder in
            #expect(try PlainDefinitions(path: folder + "/app.db").run(SampleDefinitions.schema).failure == "")
            let logger = Logger(label: "test") { _ in log }
            try await DqliteTestCluster.with(nodes: 1, logger: logger) { cluster in
                try await cluster.withClient(logger: logger) { client in
                    try await client.importDatabase(named: name, from: folder + "/app.db")
                    try await client.deleteDatabase(named: name)
                }
            }
        }
        let values = log.events.withLock { $0.compactMap { $0.metadata["dqlite.database"]?.description } }
        #expect(values.count { $0 == logged } >= 5 && Set(values).isSubset(of: [logged, "test"]), "\(values)")
    }

    @Test(arguments: ["file:x", "file:x%41", "file:y#z"]) func fileIsNeverTakenForURI(_ file: String) async throws {
        let uri = "file:" + file.utf8.map { "%" + String($0, radix: 16) }.joined()
        try await DqliteTestCluster.with(nodes: 1) { cluster in
            try await cluster.withClient(of: uri) { client in
                try await client.execute("CREATE TABLE t (a)")
                #expect(try await client.texts("SELECT file FROM pragma_database_list WHERE name = 'main'") == [file])
                #expect(try await client.databaseNames() == [file])
            }
        }
    }

    @Test func bothImportsReadTheSameName() async throws {
        try await withTemporaryDirectoryAsync { folder in
            #expect(try PlainDefinitions(path: folder + "/app.db").run("CREATE TABLE t (a)").failure == "")
            #expect(
                try await Tool.run(["import", "--data-dir", folder + "/1", "file:x", folder + "/app.db"]).status == 0)
            try await DqliteTestCluster.with(nodes: 1, configure: { $0.dataDirectory = folder + "/1" }) {
                cluster throws in
                #expect(try await cluster.withClient { try await $0.databaseNames() } == ["x"])
            }
        }
    }
}
