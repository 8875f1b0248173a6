import TestTraits
import Testing

@testable import QueryGeneration

/// SQLite reads a name in double quotes as a string if no column has it.
@Suite(.exclusive) struct QuotedStringTests {
    private static let schema = "CREATE TABLE u (id INTEGER PRIMARY KEY, name TEXT); INSERT INTO u VALUES (1, 'Ada');"
    private static let rebuild = """
        CREATE TABLE n (id INTEGER PRIMARY KEY, name TEXT, token TEXT);
        INSERT INTO n ("id", "name", "token")
        SELECT "id", "name", "token" FROM u;
        DROP TABLE u; ALTER TABLE n RENAME TO u;
        """
    private static let cases: [([String], [String])] = [
        (["UPDATE u SET name = \"a\" || \"name\" WHERE \"b\" NOTNULL OR \"a\";"], ["a", "b"]),
        (["CREATE TABLE n AS SELECT \"id\", \"a\" FROM u;"], ["a"]),
        (["CREATE TABLE n (x CHECK (\"a\" <> ''));"], ["a"]),
        (["CREATE UNIQUE INDEX i ON u (\"a\");"], ["a"]),
        (["CREATE VIEW v AS SELECT \"id\", \"a\" FROM u;", "CREATE TABLE n AS SELECT \"id\" FROM v;"], ["a"]),
        (["CREATE VIEW v AS SELECT \"name\" FROM u;", "DROP TABLE u; CREATE TABLE u (id);"], ["name"]),
        (["CREATE TRIGGER t AFTER INSERT ON u BEGIN UPDATE u SET name = \"a\"; END;"], ["a"]),
        (["CREATE TRIGGER t AFTER UPDATE OF name ON u BEGIN SELECT \"a\"; END;"], ["a"]),
        (["CREATE TRIGGER t BEFORE DELETE ON u WHEN \"a\" BEGIN SELECT 1; END;"], ["a"]),
        ([(10..<40).map { "UPDATE u SET name = \"a\($0)\";" }.joined()], (10..<20).map { "a\($0)" }),
        (["CREATE TABLE \"n\" (\"x\" DEFAULT \"a\"); INSERT INTO \"n\" SELECT \"name\" AS \"y\" FROM \"u\";"], []),
        (["CREATE VIEW \"v\" AS SELECT \"name\" FROM \"u\"; UPDATE u SET name = '\"a\"';"], []),
    ]

    private func project(_ migrations: [String], settings: String = "") throws -> MigrationProject {
        let files = ([Self.schema] + migrations).enumerated().map { ("000\($0)_a.sql", $1) }
        return try MigrationProject(Dictionary(uniqueKeysWithValues: files + [("/queries.conf", settings)]))
    }

    @Test func rebuildIsReportedAndKeepsItsMeaning() async throws {
        let project = try self.project([Self.rebuild])
        let error = "0001_a.sql:3: error: no such column: token; SQLite reads it as the string 'token';"
        #expect(try project.messages().map { $0.hasPrefix(error) } == [true])
        let migration = try #require(project.generate().migrations.last)
        #expect(migration.sql == Self.rebuild && migration.checksum == nil)
        try await project.expectSameResult(asPlain: Self.schema + Self.rebuild)
    }

    @Test func acceptedMigrationBuilds() throws {
        #expect(try self.project([Self.rebuild], settings: "accept: 0001_a quoted").messages() == [])
        #expect(try self.project([Self.rebuild], settings: "accept: 0000_a quoted").messages().count == 1)
    }

    @Test(arguments: cases)
    func eachUnknownNameCausesOneError(_ migrations: [String], _ names: [String]) throws {
        let messages = try self.project(migrations).messages()
        #expect(messages.map { $0.firstMatch(of: /error: no such column: (\w+);/).map { String($0.1) } } == names)
    }

    @Test(arguments: ["place", "PLACE"]) func errorDoesNotSuggestTheNameItself(name: String) throws {
        let sql = "INSERT INTO n SELECT \(name) FROM u"
        let messages = try self.project(["CREATE TABLE n (place); \(sql);"]).messages()
        #expect(messages == ["0001_a.sql:1: error: no such column: \(name)"])
        let query = "INSERT INTO stock SELECT 1, 2 FROM book WHERE title = \"amount\" RETURNING id"
        let quoted = SampleSchema.generate(query).messages
        #expect(quoted.map { $0.contains("error: no such column: amount; if this is a string") } == [true])
    }
}
