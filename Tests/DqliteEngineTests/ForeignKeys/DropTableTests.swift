import DqliteProtocol
import TestTraits
import Testing

@testable import DqliteEngine

/// DROP TABLE costs no other table its rows (rule 91).
@Suite(.exclusive, .timeLimit(.minutes(3))) struct DropTableTests {
    private static func schema(_ action: String = "CASCADE", layout: String = "") -> [String] {
        [
            "CREATE TABLE author (id INTEGER PRIMARY KEY, name)",
            "CREATE TABLE book (id INTEGER PRIMARY KEY, author DEFAULT `c` REFERENCES Author ON DELETE \(action) "
                + "DEFERRABLE INITIALLY DEFERRED) \(layout)",
            "INSERT INTO author VALUES (1, 'a'), (2, 'b')", "INSERT INTO book VALUES (10, 1), (11, 2), (12, NULL)",
        ]
    }

    private static let rebuild = [
        "CREATE TABLE n (id INTEGER PRIMARY KEY, name NOT NULL)", "INSERT INTO n SELECT * FROM author",
        "DROP TABLE author", "ALTER TABLE n RENAME TO author",
    ]
    private static let save = ["CREATE TABLE saved AS SELECT * FROM book"]
    private static let refill = ["REPLACE INTO book SELECT * FROM saved"]

    private func session(of engine: TestEngine, _ name: String = "test", with schema: [String]) throws -> TestSession {
        let session = try engine.session(name, .protobuf)
        try session.exec(schema.joined(separator: "; "))
        return session
    }

    @Test(arguments: ["CASCADE", "SET NULL", "SET DEFAULT"], ["", "WITHOUT ROWID"])
    func rebuildFailsOnEachPath(action: String, layout: String) throws {
        let schema = Self.schema(action, layout: layout)
        let expected = try PlainConnection.after(schema).content()
        let engine = try TestEngine()
        let session = try self.session(of: engine, with: schema)
        let (old, stateless) = (try engine.session(), try engine.session("test", .protobuf, isStateless: true))
        let (drop, script) = ("/* */ drop table if exists main.'AUTHOR'", Self.rebuild.joined(separator: "; "))
        let paths: [() throws -> Any] = [
            { try session.exec(drop) }, { try session.query(drop) }, { try old.exec(drop) },
            { try stateless.exec(drop) }, { try session.exec(session.prepare(drop).statementID) },
            { try session.batch(Self.rebuild) }, { try stateless.batch(Self.rebuild) },
            { try session.exec("BEGIN; \(script); COMMIT") }, { try old.exec("BEGIN IMMEDIATE; \(script); END") },
            { try session.exec("SAVEPOINT a; SAVEPOINT a; \(script); RELEASE a; RELEASE \"A\"") },
        ]
        for (number, path) in paths.enumerated() {
            let error = failure(path)
            #expect(error?.refusesDrop == true, "path \(number): \(String(describing: error))")
            // As after a violated deferred key, a transaction of the client stays open.
            if number >= 7 { try (number == 8 ? old : session).exec("ROLLBACK") }
            #expect(try engine.session().content() == expected, "path \(number)")
        }
        #expect(try !session.query("EXPLAIN \(drop)").rows.isEmpty)
        #expect(try session.content() == expected)
    }

    @Test func messageNamesBothWaysOn() throws {
        let engine = try TestEngine()
        let error = failure { try self.session(of: engine, with: Self.schema()).exec("DROP TABLE author") }
        #expect(
            error?.message == """
                FOREIGN KEY constraint failed: DROP TABLE "author" would delete or change rows of "book"; to keep \
                them, run PRAGMA foreign_keys = OFF before the DROP; to give them up, run DELETE FROM "author" before it
                """)
        #expect(error?.outcome == .notCommitted)
    }

    private static let newBook = "CREATE TABLE b (id INTEGER PRIMARY KEY, writer REFERENCES author)"
    private static let replaceBook = ["DROP TABLE book", "ALTER TABLE b RENAME TO book"]

    private static let harmless: [[[String]]] = [
        [["DELETE FROM author", "DROP TABLE author"]],
        [["DROP TABLE author", "DROP TABLE book"]],
        [["DROP TABLE book", "DROP TABLE author"]],
        [save, rebuild, refill],
        [save, rebuild, ["REPLACE INTO book VALUES (10, 1)", "REPLACE INTO book VALUES (11, 2)"]],
        [save, rebuild, refill, ["DELETE FROM author WHERE id = 1"]],
        [save, rebuild, refill, ["DELETE FROM book", "SAVEPOINT s", "ROLLBACK TO s"]],
        [save, rebuild, ["ALTER TABLE book RENAME TO b", "REPLACE INTO b SELECT * FROM saved"]],
        [save, rebuild, ["ALTER TABLE book RENAME author TO writer"], refill],
        [save, rebuild, [newBook, "INSERT INTO b SELECT * FROM saved"], replaceBook],
        [save, ["SAVEPOINT s"], rebuild, ["RELEASE s"], refill],
        [["SAVEPOINT s"], rebuild, ["ROLLBACK TO s", "DELETE FROM book"]],
        [rebuild, ["CREATE VIEW v AS SELECT * FROM author", "CREATE TABLE b AS SELECT * FROM v", "DROP TABLE book"]],
    ]

    private static let harmful: [[[String]]] = [
        [rebuild, ["REPLACE INTO book VALUES (10, 1), (13, NULL), (14, NULL)"]],
        [rebuild, ["ALTER TABLE book RENAME TO b", "ALTER TABLE main.b RENAME TO 'c'"]],
        [rebuild, ["ALTER TABLE book RENAME author TO writer"]],
        [rebuild, [newBook, "INSERT INTO b SELECT * FROM book"], replaceBook],
        [rebuild, ["CREATE TABLE b (id, writer)", "INSERT INTO b SELECT id, author FROM book"], replaceBook],
        [rebuild, ["CREATE TABLE b AS SELECT * FROM book", "DROP TABLE book"]],
        [rebuild, ["CREATE TABLE b (id, writer)", "INSERT INTO b SELECT * FROM 'book'", "DROP TABLE book"]],
        [
            rebuild, ["CREATE TEMP VIEW v AS SELECT * FROM book", "CREATE TEMP VIEW w AS SELECT * FROM v"],
            ["CREATE TABLE b AS SELECT * FROM w", "DROP TABLE book"],
        ],
        [
            rebuild, ["CREATE TABLE b (id INTEGER PRIMARY KEY, writer)", "CREATE TABLE start (a)"],
            ["CREATE TRIGGER r AFTER INSERT ON start BEGIN INSERT INTO b SELECT * FROM book; END"],
            ["INSERT INTO start VALUES (1)", "DROP TABLE book"],
        ],
        [
            ["CREATE TABLE b (id, writer)", "INSERT INTO b VALUES (10, 0)"], rebuild,
            ["WITH c AS (VALUES (1)) UPDATE b SET writer = author FROM book WHERE book.id = b.id", "DROP TABLE book"],
        ],
        [rebuild, ["ALTER TABLE book ADD writer", "UPDATE book SET writer = author", "ALTER TABLE book DROP author"]],
        [save, rebuild, ["SAVEPOINT s"], refill, ["DELETE FROM saved", "DELETE FROM book", "ROLLBACK TO s"]],
        [rebuild, ["PRAGMA foreign_keys = OFF"]],
        [["PRAGMA defer_foreign_keys = ON"], rebuild],
    ]

    @Test(arguments: ["CASCADE", "SET NULL"]) func transactionCommitsOnlyIfItMakesUpForTheLoss(action: String) throws {
        let engine = try TestEngine()
        for (number, parts) in (Self.harmless + Self.harmful).enumerated() {
            let (schema, steps) = (Self.schema(action), ["BEGIN"] + parts.joined())
            let session = try self.session(of: engine, "test\(number)", with: schema)
            for sql in steps { try session.exec(sql) }
            if number < Self.harmless.count {
                #expect(throws: Never.self, "\(steps)") { try session.exec("COMMIT") }
                #expect(try session.content() == PlainConnection.after(schema + steps + ["COMMIT"]).content())
            } else {
                #expect(failure { try session.exec("COMMIT") }?.refusesDrop == true, "\(steps)")
            }
            session.close()
        }
    }

    @Test func refusedCommitCanBeCorrected() throws {
        let engine = try TestEngine()
        let session = try self.session(of: engine, with: Self.schema() + Self.save)
        try session.exec("BEGIN; " + Self.rebuild.joined(separator: "; "))
        #expect(failure { try session.exec("COMMIT") }?.refusesDrop == true)
        // The batch refills the table, but is undone.
        #expect(failure { try session.batch(Self.refill + ["DELETE FROM book", "SELECT missing"]) }?.code == 1)
        #expect(failure { try session.exec("COMMIT") }?.refusesDrop == true)
        try session.exec(Self.refill[0] + "; COMMIT; DELETE FROM author")
        #expect(try session.query("SELECT id FROM book").rows == [[.integer(12)]])
    }

    @Test func keyCanGoWithItsParentUnlessRowsGoToo() throws {
        let engine = try TestEngine()
        let steps = ["BEGIN", "DROP TABLE author", "ALTER TABLE book DROP author", "COMMIT"]
        let session = try self.session(of: engine, with: Self.schema("SET NULL") + steps)
        #expect(try session.content() == PlainConnection.after(Self.schema("SET NULL") + steps).content())
        #expect(failure { try self.session(of: engine, "other", with: Self.schema() + steps) }?.refusesDrop == true)
    }

    @Test func rowWithTheDefaultCountsIfTheActionSetsNull() throws {
        let engine = try TestEngine()
        let steps = [
            "CREATE TABLE author (id INTEGER PRIMARY KEY)",
            "CREATE TABLE book (author DEFAULT 1 REFERENCES author ON DELETE SET NULL ON UPDATE SET DEFAULT)",
            "INSERT INTO author VALUES (1)", "INSERT INTO book VALUES (1)",
        ]
        let session = try self.session(of: engine, with: steps)
        #expect(failure { try session.exec("DROP TABLE author") }?.refusesDrop == true)
        #expect(try session.content() == PlainConnection.after(steps).content())
    }

    @Test func dropThatChangesNoRowSucceeds() throws {
        let engine = try TestEngine()
        let orphans = ["PRAGMA foreign_keys = OFF", "UPDATE author SET id = id + 5", "PRAGMA foreign_keys = ON"]
        let steps = Self.schema() + orphans + ["DROP TABLE author"]
        _ = try self.session(of: engine, with: steps)
        #expect(try engine.session().content() == PlainConnection.after(steps).content())
    }

    @Test(arguments: [
        "CREATE TABLE page (book REFERENCES book ON DELETE CASCADE)",
        "CREATE TABLE page (book REFERENCES book ON DELETE SET NULL)",
        "CREATE TABLE page (book); CREATE TRIGGER r AFTER DELETE ON book BEGIN DELETE FROM page; END",
    ])
    func lossBelowTheChildCounts(page: String) throws {
        let engine = try TestEngine()
        let session = try self.session(of: engine, with: Self.schema() + [page, "INSERT INTO page VALUES (10)"])
        let error = failure { try session.batch(Self.save + Self.rebuild + Self.refill) }
        #expect(error?.refusesDrop == true && error?.message.contains("\"page\"") == true)
    }

    @Test func temporaryTablesAreProtected() throws {
        let engine = try TestEngine()
        let schema = Self.schema().map { $0.replacing("CREATE TABLE", with: "CREATE TEMP TABLE") }
        let session = try self.session(of: engine, with: ["CREATE TABLE book (id, author)"] + schema)
        #expect(failure { try session.exec("DROP TABLE author") }?.refusesDrop == true)
        #expect(try session.content(of: "temp") == PlainConnection.after(schema).content(of: "temp"))
    }

    @Test func statementFromAnOlderSchemaIsChecked() throws {
        let engine = try TestEngine()
        let session = try self.session(of: engine, with: ["CREATE TABLE log (a)"])
        let drop = try session.prepare("DROP TABLE IF EXISTS author").statementID
        try session.exec(drop)
        _ = try self.session(of: engine, with: Self.schema())
        try session.exec("BEGIN; INSERT INTO log VALUES (1)")
        try session.exec(drop)
        #expect(failure { try session.exec("COMMIT") }?.refusesDrop == true)
        try session.exec("ROLLBACK")
        #expect(failure { try session.exec(drop) }?.refusesDrop == true)
    }

    @Test func ledgerHasALimit() throws {
        let engine = try TestEngine()
        let keys = (0..<100).map { "c\($0) DEFAULT 1 REFERENCES author ON DELETE SET NULL" }.joined(separator: ", ")
        let wide = ["CREATE TABLE wide (\(keys))", "INSERT INTO wide DEFAULT VALUES", "BEGIN", "DROP TABLE author"]
        let session = try self.session(of: engine, with: Self.schema() + wide)
        let error = failure { try session.exec(String(repeating: "SAVEPOINT s;", count: 1000)) }
        #expect(error?.code == FailureCode.tooBig)
    }
}
