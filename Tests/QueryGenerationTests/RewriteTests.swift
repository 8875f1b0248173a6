import Foundation
import TestTraits
import Testing

@testable import QueryGeneration

/// The SQL of a function means the same as its statement.
@Suite(.exclusive) struct RewriteTests {
    @Test(arguments: [
        "SELECT * FROM book RIGHT JOIN stock USING (id)",
        "SELECT * FROM book NATURAL FULL JOIN stock ORDER BY id",
        "SELECT book.* FROM book RIGHT JOIN stock USING (id)",
        "SELECT * FROM book LEFT JOIN stock USING (id) RIGHT JOIN author USING (id)",
        "SELECT s.* FROM book LEFT JOIN (SELECT max(id) AS id FROM stock) s USING (id)",
        "SELECT author.* FROM author JOIN (SELECT * FROM book) b ON b.author = author.id",
        "WITH page AS (SELECT * FROM book LIMIT 10) SELECT page.*, name FROM page JOIN author ON author.id = author",
        """
        WITH RECURSIVE tree AS (SELECT * FROM node WHERE id = 1
        UNION ALL SELECT node.* FROM node JOIN tree ON node.parent = tree.id) SELECT * FROM tree
        """,
        "SELECT * FROM (VALUES (1, 2)) x JOIN book ON book.id = x.column1",
        "WITH page AS (SELECT * FROM book) SELECT * FROM page, author WHERE author.id = page.author",
        "SELECT * FROM author LEFT JOIN (book JOIN stock ON stock.id = book.id) ON book.author = author.id",
        "SELECT * FROM author, (SELECT max(id) AS id FROM book)",
        "SELECT * FROM (SELECT max(\"title\") FROM book)",
        "SELECT \"title\" FROM book WHERE \"title\" = \"Persuasion\"",
        "SELECT *, * FROM book ORDER BY title",
        "SELECT id IS DISTINCT FROM 1 AS differs, * FROM book",
        "INSERT INTO computed VALUES (1, 'a'), (2, 'b') RETURNING *",
        "INSERT INTO computed SELECT * FROM author RETURNING *",
    ])
    func functionReturnsTheRowsOfItsStatement(_ sql: String) throws {
        let sample = try SampleSchema()
        guard case .text(let text, _) = try sample.function(sql).pieces[0] else {
            throw Mistake(0, "the function has no text")
        }
        let (found, expected) = (try sample.rows(text), try sample.rows(sql))
        #expect(found == expected && !expected.isEmpty && !text.contains("*"), "\(text)")
    }

    @Test(
        arguments: ["plan", "two words", "true"],
        ["SELECT * FROM a", "DELETE FROM a RETURNING *", "DELETE FROM a WHERE \"@\" NOTNULL RETURNING id"])
    func renamedColumnDoesNotBecomeAConstant(_ name: String, _ sql: String) throws {
        var (database, log): (Database, Diagnostics) = (Database(), Diagnostics())
        try database.run("CREATE TABLE a (id INTEGER, [\(name)] TEXT)")
        let function: QueryFunction = try QueryAnalyzer(
            database: database, schema: Schema(database, types: TypeMap())
        )
        .function(for: SampleSchema().query(sql.replacing("@", with: name)), &log)
        let sent: String = try #require(RewriteCheck.sent(function.pieces)).numbered()
        try database.run(sent)
        try database.run("ALTER TABLE a RENAME [\(name)] TO other")
        #expect(throws: SQLError.self) { try database.run(sent) }
    }

    /// The function has single spaces, which would rename the column, and turn the reference to it into a string.
    @Test(arguments: [
        "SELECT * FROM (SELECT id  +  1 FROM book)", "SELECT \"id  +  1\" FROM (SELECT id  +  1 FROM book)",
    ])
    func statementThatWouldChangeIsRejectedAtItsLine(_ sql: String) {
        let (code, messages) = SampleSchema.generate(sql, settings: "")
        #expect(code.isEmpty && messages.count == 1)
        #expect(messages.allSatisfy { $0.hasPrefix("query.sql:3:") && $0.contains("error: cannot show") })
    }

    @Test(arguments: [
        ("SELECT id, amount FROM book RIGHT JOIN stock USING (id) WHERE amount BETWEEN ? AND ?", [0, 1], true),
        ("SELECT book.id, amount FROM book RIGHT JOIN stock USING (id) WHERE amount BETWEEN ? AND ?", [0, 1], false),
        ("SELECT amount, id FROM book RIGHT JOIN stock USING (id) WHERE amount BETWEEN ? AND ?", [0, 1], false),
        ("SELECT id, amount FROM book RIGHT JOIN stock USING (id) WHERE amount BETWEEN ? AND ?", [1, 0], false),
        ("SELECT id, amount FROM book RIGHT JOIN stock USING (id) WHERE amount BETWEEN ? AND ?", [0], false),
    ])
    func checkDetectsOtherColumnsAndValues(_ text: String, _ values: [Int], agrees: Bool) throws {
        let sample = try SampleSchema()
        let query = try sample.query(
            "SELECT id, amount FROM book RIGHT JOIN stock USING (id) WHERE amount BETWEEN :low AND :high")
        let check = RewriteCheck(
            query: query, numbers: try ParameterNumbers(query),
            expansion: ColumnExpansion(sql: query.sql, schema: sample.schema, database: sample.database))
        #expect(check.agrees(with: [.text(text, parameters: values)], suffix: "") == agrees)
    }

    @Test(.realTime("an exit test")) func crashIsAnErrorAtTheStatement() async {
        let result = await #expect(processExitsWith: .exitCode(1), observing: [\.standardErrorContent]) {
            ErrorOutput.reportCrashes()
            _ = SampleSchema.generate("SELECT id FROM book")
            abort()
        }
        let output = String(decoding: result?.standardErrorContent ?? [], as: UTF8.self)
        #expect(output.contains("query.sql:3:1: error: the generator crashed"))
    }
}
