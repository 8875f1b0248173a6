import TestTraits
import Testing

@testable import QueryGeneration

/// The analysis handles ordinary statements of a dozen parts, and says so if it gives up.
@Suite(.exclusive) struct LargeStatementTests {
    private static let schema = """
        CREATE TABLE folder (id INTEGER PRIMARY KEY, parent INTEGER, size INTEGER NOT NULL, expires INTEGER NOT NULL);
        CREATE TABLE file (id INTEGER PRIMARY KEY, folder INTEGER NOT NULL, size INTEGER NOT NULL);
        CREATE INDEX file_size ON file (size);
        CREATE VIEW big AS SELECT id, expires FROM folder WHERE size > 9;
        """
    private static let settings = "column: folder.expires Date unix-milliseconds\n"
    private static let group = "SELECT folder, sum(size) AS n FROM file GROUP BY folder"
    private static let old = "SELECT expires FROM folder WHERE expires < :now"

    private static func dozen(_ text: String, _ separator: String = " ") -> String {
        (1...12).map { text.replacing("#", with: "\($0)") }.joined(separator: separator)
    }

    private func generate(_ sql: String, _ migrations: [String] = [], lines: String = "") -> QueryGeneration {
        QueryGeneration(
            migrations: ([Self.schema] + migrations).enumerated().map { SourceFile(path: "\($0 + 1)_m.sql", text: $1) },
            queries: [SampleSchema.file(sql)],
            configuration: SourceFile(path: "queries.conf", text: Self.settings + lines))
    }

    private func failing<Result>(_ body: () -> Result) -> Result {
        Interpreter.$maximumSteps.withValue(3, operation: body)
    }

    /// Each statement has the parameter `now`, and returns a date and a number, which are never NULL.
    private static let statements: [String: String] = [
        "recursion": """
        WITH RECURSIVE tree (id) AS (SELECT 1 UNION ALL SELECT f.id FROM folder f JOIN tree ON f.parent = tree.id)
        DELETE FROM folder WHERE id IN tree AND expires < :now RETURNING expires, size
        """,
        "grouped joins": """
        SELECT expires, \(dozen("g#.n", " + ")) FROM folder \(dozen("JOIN (\(group)) g# ON g#.folder = id"))
        WHERE expires < :now
        """,
        "outer joins": """
        SELECT expires, \(dozen("ifnull(g#.n, 0)", " + ")) FROM folder
        \(dozen("LEFT JOIN (\(group)) g# ON g#.folder = id")) WHERE expires < :now
        """,
        "filters": """
        SELECT expires, size FROM folder WHERE expires < :now
        \(dozen("AND (size = # OR id IN (SELECT folder FROM file WHERE size = #))"))
        """,
        "UNION ALL": dozen("SELECT expires, sum(size) FROM folder WHERE expires < :now GROUP BY 1", " UNION ALL "),
        "merge": dozen("SELECT expires, # FROM folder WHERE expires < :now", " UNION ") + " ORDER BY 1",
        "shared table": """
        WITH t AS MATERIALIZED (SELECT * FROM folder WHERE expires < :now)
        \(dozen("SELECT expires, sum(size) FROM t GROUP BY 1", " UNION ALL "))
        """,
    ]

    @Test(arguments: statements.keys.sorted())
    func statementKeepsItsTypes(_ name: String) throws {
        // The steps must grow with the size of the program, and not with the combinations of its parts.
        let result = Interpreter.$maximumSteps.withValue(30_000) { self.generate(Self.statements[name]!) }
        #expect(result.diagnostics == [])
        let function = try #require(result.statements.first)
        let date = ValueType(SwiftType(name: "Date", classes: .integer, form: .unixMilliseconds), isOptional: false)
        #expect(function.parameters.map(\.type) == [date])
        #expect(function.columns.map(\.type.spelled) == ["Date", "Int"] && function.columns[0].type == date)
    }

    @Test(arguments: ["UNION", "UNION ALL", "EXCEPT", "INTERSECT"])
    func sidesOfAMergeKeepTheirColumnsApart(_ operation: String) throws {
        let select = "SELECT size, expires, parent, id FROM folder"
        let sql: String = [select, select, select].joined(separator: " \(operation) ") + " ORDER BY 2"
        let database = Database()
        try database.replay(Self.schema)
        let schema = try Schema(database, types: TypeMap())
        let results: [Value] = try StatementAnalysis(sql, in: database, schema).flow(parameters: [])?.results ?? []
        let names: [[String?]] = results.map { $0.sortedSources.map { $0.column.map { schema.columns[$0].name } } }
        #expect(names == [["size"], ["expires"], ["parent"], ["id"]])
        #expect(results.map(\.classes.canBeNull) == [false, false, true, false])
    }

    @Test(arguments: [
        "SELECT expires, sum(size) AS n FROM folder GROUP BY expires", "SELECT DISTINCT expires, size AS n FROM folder",
    ])
    func groupedTermsOfASubqueryKeepTheirTypes(_ first: String) throws {
        let second = "SELECT expires, sum(size) FROM folder GROUP BY expires"
        let result = self.generate("SELECT max(expires), sum(n) FROM (\(first) UNION ALL \(second))")
        let function = try #require(result.statements.first)
        #expect(function.columns.map(\.type.spelled) == ["Date?", "Int?"])
        #expect(function.columns[0].type.form == .unixMilliseconds)
    }

    @Test func unknownInstructionIsAFailure() throws {
        let instruction = Instruction(opcode: .unsupported, p1: 0, p2: 0, p3: 0, p4: "Novel", p5: 0)
        let interpreter = Interpreter([instruction], try SampleSchema().schema, parameters: [])
        #expect(!interpreter.run() && interpreter.failure?.hasSuffix("instruction Novel") == true)
    }

    @Test(arguments: [
        ("", #"write "-- param: now TYPE", "-- column: expires TYPE""#),
        ("-- accept: analysis\n-- param: now Int", #"write "-- column: expires TYPE", with"#),
        ("-- accept: analysis\n-- param: now Date\n-- column: expires Int", #"write "-- param: now Date FORM", with"#),
        ("-- accept: analysis\n-- param: now Int\n-- column: expires Date", #""-- column: expires Date FORM", with"#),
        ("-- accept: analysis\n-- param: now Tags\n-- column: expires Int", #"write "-- param: now Tags json", with"#),
        ("-- param: now Date standard\n-- column: expires Int", #"intended, add "-- accept: analysis""#),
    ])
    func failureStopsTheBuild(_ annotations: String, _ advice: String) {
        let result = self.failing {
            self.generate(annotations + "\n" + Self.old, lines: "column: folder.parent Tags json")
        }
        #expect(result.diagnostics.map { $0.isFinding && $0.message.contains(advice) } == [true])
        #expect(result.diagnostics.allSatisfy { $0.message.contains("more than 3 steps") } && result.files.isEmpty)
    }

    @Test func acceptedFailureUsesTheStatedForms() {
        let annotations = """
            -- accept: analysis
            -- param: now Date unix-milliseconds
            -- column: expires Date! unix-milliseconds

            """
        let result = self.failing { self.generate(annotations + Self.old) }
        #expect(result.diagnostics == [] && result.files == self.generate(Self.old).files)
    }

    @Test func failureForAViewIsAFinding() {
        let (sql, ignored) = ("-- accept: analysis\n-- column: n Int\nSELECT 1 AS n", "ignored: folder.expires\n")
        #expect(self.failing { self.generate(sql, lines: ignored) }.diagnostics.map(\.isFinding) == [true])
        #expect(self.failing { self.generate(sql, lines: ignored + "accept: big analysis") }.diagnostics == [])
    }

    @Test func failureIsAFindingOfEachReleaseWithAMigration() {
        let deployed = self.generate(Self.old)
        let release = self.generate(Self.old, ["ALTER TABLE folder ADD a", "ALTER TABLE folder ADD b"])
        #expect(ReleaseCheck(release, against: deployed).keys == [])
        #expect(self.failing { ReleaseCheck(release, against: deployed).keys } == ["2_m analysis run"])
        #expect(self.failing { ReleaseCheck(deployed, against: deployed).keys } == [])
    }

    @Test func releaseCheckAnalyzesAStatementThatNamesAnIndex() {
        let sql = "SELECT folder FROM file INDEXED BY file_size WHERE size = 1"
        let rebuild = """
            DROP TABLE file; CREATE TABLE file (id INTEGER PRIMARY KEY, folder INTEGER, size INTEGER NOT NULL);
            CREATE INDEX file_size ON file (size);
            """
        let keys: [String] = ReleaseCheck(self.generate(sql, [rebuild]), against: self.generate(sql)).keys
        #expect(keys.contains("2_m null file.folder") && !keys.contains("2_m analysis run"), "\(keys)")
    }
}
