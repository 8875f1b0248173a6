import DqliteProtocol
import Foundation
import NodeProcess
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

    @Test(arguments: ["(gross)", "(round(net, 2))", "(tax, round(net, 2)) WHERE tax > 3"])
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

    /// Writes a file whose table lacks a change that its index has, as after a `cp` of a file in use.
    private func tear(_ file: String, index: String, options: String = "", change: String = Self.insert) throws {
        try PlainSQLite.rows(
            in: file,
            """
            CREATE TABLE u (id INTEGER PRIMARY KEY, email, team, deleted) \(options); CREATE INDEX \(index);
            INSERT INTO u (id, email) VALUES (1, 'a')
            """)
        let old = try Data(contentsOf: URL(filePath: file))
        try PlainSQLite.rows(in: file, change)
        var new = try Data(contentsOf: URL(filePath: file))
        new.replaceSubrange(4096..<8192, with: old[4096..<8192])
        try new.write(to: URL(filePath: file))
    }

    private static let insert = "INSERT INTO u (id, email) VALUES (2, 'b'), (3, 'c')"
    private static let tears: [[String]] = [
        ["e ON u (email) WHERE deleted IS NULL", Self.insert],
        ["e ON u (email) WHERE deleted IS NULL", "UPDATE u SET email = 'b'"],
        ["e ON u (lower(email)) WHERE deleted IS NULL", Self.insert],
        ["e ON u (lower(email))", Self.insert],
        ["e ON u (lower(email))", "UPDATE u SET id = 2"],
        ["e ON u (team, lower(email))", "UPDATE u SET team = 2"],
        // The name of the sound index is a word of SQLite's complaint about the other one.
        ["missing ON u (lower(email)); CREATE INDEX e ON u (team)", "UPDATE u SET team = 2"],
    ]

    @Test(arguments: tears, ["", "WITHOUT ROWID"])
    func importRefusesATornFile(tear: [String], options: String) async throws {
        try await withTemporaryDirectoryAsync { path in
            try self.tear(path + "/shop.db", index: tear[0], options: options, change: tear[1])
            let error = await #expect(throws: DqliteNodeError.self) { try await self.importing(path) }
            #expect(error?.message.contains("damaged") == true)
        }
    }

    @Test(.blocking, arguments: ["e ON u (email) WHERE deleted IS NULL", "e ON u (email)"])
    func operatorCanAskForTheRebuild(index: String) async throws {
        try await withTemporaryDirectoryAsync { path in
            try self.tear(path + "/shop.db", index: index)
            try await Tool.withNode(in: path) { node in
                for target in [["--members", "\(node.address)"], ["--data-dir", path + "/new"]] {
                    let command: [String] = ["import", "shop", path + "/shop.db"] + target
                    let refused = try await Tool.run(command)
                    #expect(refused.status == 1 && refused.errors.contains("damaged"), "\(refused)")
                    let asked = try await Tool.run(command + ["--reindex"])
                    #expect(asked.status == 0 && asked.errors.contains("rebuilt the index e of shop"), "\(asked)")
                }
            }
        }
    }

    #if os(Linux)
        /// The two versions round this number differently in its last bit.
        @Test(
            .fullSizeOnly, .realTime("other versions of SQLite"), arguments: [["3.40", "newest"], ["newest", "3.40"]])
        func dataOfARealVersionIsSavedAndImportedByAnother(versions: [String]) async throws {
            let script: String = URL(filePath: #filePath + "/../../../../scripts/with-sqlite").standardized.path
            func start(_ version: String, _ arguments: [String]) throws -> ChildProcess {
                try ChildProcess([script, version, Tool.url.path] + arguments, environment: Tool.environment)
            }
            try await withTemporaryDirectoryAsync { path in
                let old = try start(versions[0], ChildProcess.nodeArguments(in: path + "/node"))
                defer { old.kill() }
                let sql = """
                    CREATE TABLE place (id INTEGER PRIMARY KEY, lat REAL); CREATE INDEX near ON place (round(lat, 6));
                    INSERT INTO place VALUES (1, 39.985792)
                    """
                let first = "--members=\(try await old.ready().address)"
                try #require(try await Tool.run(["sql", first, "a", sql]).status == 0)
                try await old.stop()

                let new = try start(versions[1], ChildProcess.nodeArguments(in: path + "/node"))
                defer { new.kill() }
                let members = "--members=\(try await new.ready().address)"
                let saved = try await start(versions[1], ["backup", members, "a", path + "/a.db"]).end()
                try #require(saved.status == 0 && saved.errors.contains(#"index "near""#), "\(saved)")
                try self.tear(path + "/torn.db", index: "e ON u (email) WHERE deleted IS NULL")
                for target in [members, "--data-dir=\(path)/new"] {
                    let sound = try await start(versions[1], ["import", target, "b", path + "/a.db"]).end()
                    #expect(sound.status == 0 && sound.errors.contains("rebuilt the index near"), "\(sound)")
                    let torn = try await start(versions[1], ["import", target, "c", path + "/torn.db"]).end()
                    #expect(torn.status == 1 && torn.errors.contains("damaged"), "\(torn)")
                }
                let checked = try await start(versions[1], ["backup", members, "b", path + "/b.db"]).end()
                #expect(checked.status == 0 && !checked.errors.contains("warning"), "\(checked)")
            }
        }
    #endif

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
