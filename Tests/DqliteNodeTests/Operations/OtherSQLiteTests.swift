import DqliteProtocol
import Foundation
import TestSupport
import TestTraits
import Testing

@testable import DqliteClient
@testable import DqliteNode

/// Tests files that another version of SQLite has written (rule 78). A change of the schema's text stands for a
/// function that gives other results now.
@Suite(.exclusive, .timeLimit(.minutes(3))) struct OtherSQLiteTests {
    private func write(_ file: String, _ schema: String, replacing old: String = ", 2)", with new: String = ", 0)")
        throws
    {
        try PlainSQLite.rows(
            in: file,
            """
            CREATE TABLE item (net REAL, tax, gross AS (round(net, 2))); \(schema);
            INSERT INTO item VALUES (1.25, 3), (1.375, 4);
            PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql = replace(sql, '\(old)', '\(new)')
            """)
    }

    /// Passes a file through the check of `dqlite backup`, and returns its warning.
    private func save(_ file: String) async throws -> String {
        let copy = try PartialFile(file + ".copy")
        defer { copy.discard() }
        try Data(contentsOf: URL(filePath: file)).withUnsafeBytes { try copy.write($0, at: 0) }
        // On an SMB share, a lock would keep SQLite out.
        let reader = try FileHandle(forReadingFrom: URL(filePath: file + ".copy.partial"))
        #expect(flock(reader.fileDescriptor, LOCK_SH | LOCK_NB) == 0)
        return try await copy.finish(recorded: []) ?? ""
    }

    private func importing(_ path: String) async throws -> [String] {
        let configuration = DqliteNodeConfiguration(
            address: .hostname("127.0.0.1", port: 0), dataDirectory: path + "/node")
        return try await DqliteNode(configuration: configuration, logger: BackupSite.logger)
            .importDatabases([("shop", path + "/shop.db")])[0].rebuilt
    }

    /// The partial index lacks rows, because the integrity check of SQLite 3.54 accepts one that has too many.
    @Test(arguments: ["(gross)", "(round(net, 2))", "(tax) WHERE round(net, 2) <= 1"])
    func staleIndexIsNamedOrRebuilt(columns: String) async throws {
        try await withTemporaryDirectoryAsync { path in
            try self.write(path + "/shop.db", "CREATE INDEX \"by index\" ON item " + columns)
            try #require(try PlainSQLite.rows(in: path + "/shop.db", "PRAGMA integrity_check") != ["ok"])
            #expect(try await self.save(path + "/shop.db").contains("other values for the index \"by index\""))
            #expect(try await self.importing(path) == ["by index"])
            try await withNode(in: path + "/node") { node in
                try await TestServer.protobufEncoding.client(of: node.address) {
                    try await $0.importDatabase(named: "test", from: path + "/shop.db")
                }
                for name in ["shop", "test"] {
                    try await node.node.backup(database: name, to: path + "/out.db")
                    #expect(
                        try PlainSQLite.rows(in: path + "/out.db", "PRAGMA integrity_check; SELECT sum(tax) FROM item")
                            == ["ok", "7"])
                }
            }
        }
    }

    @Test(arguments: [
        ("CREATE UNIQUE INDEX i ON item (gross)", ", 2)", ", 0)", "cannot rebuild it: UNIQUE"),
        ("CREATE INDEX i ON item (tax)", "(tax)", "(net)", "is damaged"),
    ])
    func importRefusesWhatItCannotMend(index: String, old: String, new: String, problem: String) async throws {
        try await withTemporaryDirectoryAsync { path in
            try self.write(path + "/shop.db", index, replacing: old, with: new)
            let error = await #expect(throws: DqliteNodeError.self) { try await self.importing(path) }
            #expect(error?.message.contains(problem) == true)
        }
    }

    @Test func schemaOfANewerSQLiteIsNoDamage() async throws {
        try await withTemporaryDirectoryAsync { path in
            let url = URL(filePath: path + "/shop.db")
            try self.write(url.path, "CREATE VIEW v AS SELECT 1", replacing: "SELECT 1", with: "FROM item SELECT 1")
            await #expect(throws: DqliteNodeError.self) { try await self.save(url.path) }
            var bytes = try Data(contentsOf: url)
            withUnsafeBytes(of: UInt32(3_999_000).bigEndian) { bytes.replaceSubrange(96..<100, with: $0) }
            try bytes.write(to: url)
            #expect(try await self.save(url.path).contains("SQLite 3.999.0 has written"))
            let error = await #expect(throws: DqliteNodeError.self) { try await self.importing(path) }
            #expect(error?.message.contains("use that version or a newer one") == true)
        }
    }

    @Test func statusShowsTheVersions() async throws {
        try await LostDataTests().withMembers(2) { nodes in
            try await LostDataTests().waitForVoters(nodes)
            var survey = ClusterSurvey()
            for node in nodes {
                survey.answers.append(
                    .init(address: node.configuration.address, report: try #require(await node.node.report())))
            }
            let version = try PlainSQLite.rows(in: ":memory:", "SELECT sqlite_version()")[0]
            #expect(survey.status?.members.allSatisfy { $0.sqliteVersion == version && $0.warnings.isEmpty } == true)
            survey.answers[0].report.sqliteVersion = "3.999.0"
            #expect(survey.status?.members.flatMap(\.warnings).map { $0.contains("3.999.0") } == [true])
        }
    }
}
