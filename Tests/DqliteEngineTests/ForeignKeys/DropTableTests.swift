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

    @Test func messageNamesTheWaysOn() throws {
        let engine = try TestEngine()
        let error = failure { try self.session(of: engine, with: Self.schema()).exec("DROP TABLE author") }
        #expect(
            error?.message == """
                FOREIGN KEY constraint failed: DROP TABLE "author" would delete or change rows of "book"; to keep \
                them, run PRAGMA foreign_keys = OFF before the DROP; to give them up, run DELETE FROM "author" before \
                it, or drop both tables in one transaction
                """)
        #expect(error?.outcome == .notCommitted)
        let late = failure {
            try engine.session("test", .protobuf).batch(["DROP TABLE author", "SELECT * FROM book", "DROP TABLE book"])
        }
        #expect(late?.message.contains("rows of \"book\" before a later statement uses them; to keep") == true)
    }

    private static let newBook =
        "CREATE TABLE b (id INTEGER PRIMARY KEY, writer REFERENCES author DEFERRABLE INITIALLY DEFERRED)"
    private static let replaceBook = ["DROP TABLE book", "ALTER TABLE b RENAME TO book"]

    private static let refillByClient = ["REPLACE INTO book VALUES (10, 1)", "REPLACE INTO book VALUES (11, 2)"]
    /// Gives the child as many referring rows as it had, whichever the action is.
    private static let seed = [
        "INSERT INTO book SELECT id + 20, id FROM author", "UPDATE book SET author = 2 WHERE author IS NOT 1",
    ]

    private static func save(_ query: String) -> [String] { ["CREATE TABLE saved AS SELECT \(query)"] }

    private static let harmless: [[[String]]] = [
        [["DELETE FROM author", "DROP TABLE author"]],
        [["DROP TABLE author", "DROP TABLE book"]],
        [["DROP TABLE book", "DROP TABLE author"]],
        [save, rebuild, refill],
        [save, rebuild, ["SELECT * FROM saved"], refillByClient],
        [save, rebuild, refill, ["DELETE FROM author WHERE id = 1"]],
        [save, rebuild, refill, ["DELETE FROM book", "SAVEPOINT s", "ROLLBACK TO s"]],
        [save, rebuild, ["ALTER TABLE book RENAME TO b", "REPLACE INTO b SELECT * FROM saved"]],
        [save, rebuild, ["ALTER TABLE book RENAME author TO writer"], refill],
        [save, rebuild, [newBook, "INSERT INTO b SELECT * FROM saved"], replaceBook],
        [save, ["SAVEPOINT s"], rebuild, ["RELEASE s"], refill],
        [["SAVEPOINT s"], rebuild, ["ROLLBACK TO s", "DELETE FROM book"]],
        [rebuild, ["CREATE VIEW v AS SELECT * FROM author", "CREATE TABLE b AS SELECT * FROM v", "DROP TABLE book"]],
        [["DROP TABLE author", "DROP TABLE book"], Array(schema().prefix(2))],
        [["DROP TABLE author", "DROP TABLE book"], schema()],
        [rebuild, ["ALTER TABLE book RENAME TO b", "DELETE FROM b", "DROP TABLE b"]],
        // SQLite searches the child for each new row of the parent.
        [
            ["CREATE TABLE n AS SELECT * FROM author", "DROP TABLE author", schema()[0]],
            ["INSERT INTO author SELECT * FROM n", "DELETE FROM author WHERE id = 1", "DROP TABLE book"],
        ],
        [["CREATE TEMP TABLE saved AS SELECT * FROM book ORDER BY id DESC"], rebuild, refill, ["DROP TABLE saved"]],
        [["CREATE TABLE saved (a REAL, b)", "INSERT INTO saved SELECT * FROM book"], rebuild, refill],
        [save("author, 7, id FROM book"), rebuild, ["REPLACE INTO book SELECT id, author FROM saved"]],
        [save, rebuild, ["CREATE VIEW v AS SELECT * FROM saved", "REPLACE INTO book SELECT * FROM v"]],
        [save, rebuild, ["ALTER TABLE saved RENAME TO s", "REPLACE INTO book SELECT * FROM s"]],
        [save, rebuild, refill, rebuild, refill],
        [save, rebuild, rebuild, refill],
        [save, rebuild, ["SAVEPOINT s", "DROP TABLE saved", "CREATE TABLE saved (a)", "ROLLBACK TO s"], refill],
        [save, rebuild, ["SELECT * FROM book", "DROP TABLE book", "ALTER TABLE saved RENAME TO book"]],
        [save, rebuild, ["SELECT * FROM book", "DROP TABLE book", schema()[1]], refill],
    ]

    /// These restore other rows than the saved ones. Only their number can show that all are back.
    private static let converting: [[[String]]] = [
        [save, rebuild, ["UPDATE saved SET author = 3 - author"], refill],
        [save, rebuild, ["REPLACE INTO book SELECT id, 3 - author FROM saved"]],
        [save, rebuild, seed, refill],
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
        [["PRAGMA defer_foreign_keys = ON"], rebuild],
        // New rows do not make up for old ones.
        [rebuild, seed],
        [["SELECT * FROM book"], rebuild, refillByClient],
        [
            ["SELECT count(*) FROM book", "SELECT * FROM book WHERE id = 10", "INSERT INTO author VALUES (3, 'c')"],
            rebuild, seed,
        ],
        [rebuild, save, refill, seed],
        // These are no copies of all rows.
        [save("count(*) AS id, 1 AS author FROM book"), rebuild, refill, seed],
        [save("* FROM book WHERE id <> 11"), rebuild, refill, seed],
        [save("* FROM book LIMIT 1"), rebuild, refill, seed],
        [save("book.* FROM book JOIN author ON author.id = author AND name = 'a'"), rebuild, refill, seed],
        [save("id, 1 AS author FROM book"), rebuild, refill, seed],
        [save, ["INSERT INTO book VALUES (13, 1)"], rebuild, refill, seed],
        [save, ["UPDATE book SET author = 3 - author"], rebuild, refill],
        [save, ["DELETE FROM saved WHERE id = 10"], rebuild, refill, seed],
        [
            [
                "CREATE TABLE saved (id, author)", "SAVEPOINT s", "INSERT INTO saved SELECT * FROM book",
                "ROLLBACK TO s",
            ], rebuild, refill, seed,
        ],
        // The rows do not return from the copy.
        [save, rebuild],
        [save, rebuild, seed],
        [save, rebuild, ["SELECT * FROM saved"], seed, ["DROP TABLE saved"]],
        [save, rebuild, ["INSERT INTO book SELECT (SELECT count(*) FROM saved), 1"], seed],
        [save, rebuild, ["REPLACE INTO book SELECT * FROM saved WHERE id = 10"]],
        [save, rebuild, ["DELETE FROM saved"], refill, seed],
        [save, rebuild, ["DELETE FROM saved WHERE id = 10"], refill, seed],
        [
            save, rebuild, ["SELECT * FROM saved", "DROP TABLE saved"],
            save("id + 30, id FROM author UNION VALUES (9, 1)"), refill,
        ],
        [save, rebuild, ["SAVEPOINT s"], refill, ["ROLLBACK TO s"], seed],
        // The client has seen the loss.
        [rebuild, ["SELECT * FROM book", "DROP TABLE book"]],
        [rebuild, ["SELECT count(author) FROM book", "DROP TABLE book"], [schema()[1]], seed],
        [rebuild, ["DELETE FROM book RETURNING *", "DROP TABLE book"]],
        [rebuild, ["SELECT 1 FROM book AS a JOIN book AS b USING (author)", "DROP TABLE book"]],
        [
            rebuild,
            ["ALTER TABLE book RENAME TO b", "SAVEPOINT s", "SELECT * FROM b", "ROLLBACK TO s", "DROP TABLE b"],
        ],
        [["CREATE INDEX i ON book (author)"], rebuild, ["SELECT id FROM book WHERE author = 1", "DROP TABLE book"]],
    ]

    @Test(arguments: ["CASCADE", "SET NULL", "SET DEFAULT"])
    func transactionCommitsOnlyIfItMakesUpForTheLoss(action: String) throws {
        let engine = try TestEngine()
        let harmlessCount = Self.harmless.count + (action == "SET DEFAULT" ? 0 : Self.converting.count)
        for (number, parts) in (Self.harmless + Self.converting + Self.harmful).enumerated() {
            let (schema, steps) = (Self.schema(action), ["BEGIN"] + parts.joined())
            let session = try self.session(of: engine, "test\(number)", with: schema)
            for sql in steps { #expect(throws: Never.self, "\(steps)") { try session.exec(sql) } }
            if number < harmlessCount {
                // SET DEFAULT can violate the key.
                let plain = try PlainConnection.after(schema + steps)
                if (try? plain.rows("COMMIT")) == nil {
                    #expect(failure { try session.exec("COMMIT") }?.refusesDrop == false, "\(steps)")
                } else {
                    #expect(throws: Never.self, "\(steps)") { try session.exec("COMMIT") }
                }
                #expect(try session.content() == plain.content())
            } else {
                #expect(failure { try session.exec("COMMIT") }?.refusesDrop == true, "\(steps)")
            }
            session.close()
        }
    }

    /// Runs a transaction, and checks that it either is refused, or has the rows of plain SQLite.
    private func commits(_ steps: [String], after schema: [String]) throws -> Bool {
        let engine = try TestEngine()
        let session = try self.session(of: engine, with: schema)
        let script = ["BEGIN"] + steps + ["COMMIT"]
        do { try session.exec(script.joined(separator: "; ")) } catch let error as EngineError where error.refusesDrop {
            return false
        }
        #expect(try session.content() == PlainConnection.after(schema + script).content())
        return true
    }

    @Test(arguments: ["CASCADE", "SET NULL"]) func tablesThatReferToEachOtherGoTogether(action: String) throws {
        let schema =
            Self.schema(action) + [
                "ALTER TABLE author ADD best REFERENCES book ON DELETE \(action)", "UPDATE author SET best = id + 9",
            ]
        #expect(try self.commits(["DROP TABLE author", "DROP TABLE book"], after: schema))
        #expect(try self.commits(["DROP TABLE book", "DROP TABLE author"], after: schema))
        #expect(try !self.commits(["DROP TABLE book"], after: schema))
    }

    @Test(arguments: ["", "WITHOUT ROWID"]) func onlyTheChangedColumnsMatter(layout: String) throws {
        let schema = [
            "CREATE TABLE author (id INTEGER PRIMARY KEY, name)", "INSERT INTO author VALUES (1, 'a'), (2, 'b')",
            "CREATE TABLE book (size AS (length(title)), author REFERENCES author ON DELETE SET NULL, title, "
                + "id INTEGER PRIMARY KEY) \(layout)",
            "INSERT INTO book VALUES (1, 'x', 10), (2, 'y', 11)",
        ]
        func replace(with columns: String) -> [String] {
            ["DROP TABLE author", "CREATE TABLE b AS SELECT \(columns) FROM book"] + Self.replaceBook
        }
        #expect(try self.commits(replace(with: "id, title, size"), after: schema))
        #expect(try !self.commits(replace(with: "id, author"), after: schema))
        let steps =
            Self.save("id, author FROM book") + Self.rebuild
            + ["UPDATE book SET author = (SELECT author FROM saved WHERE id = book.id)"]
        #expect(try self.commits(steps, after: schema))
        let cascading = schema.map { $0.replacing("SET NULL", with: "CASCADE") }
        #expect(try !self.commits(steps + ["INSERT INTO book (id, author) SELECT * FROM saved"], after: cascading))
    }

    @Test func oneCopyServesTheDropsOfTwoParents() throws {
        let schema =
            Self.schema("SET NULL") + [
                "CREATE TABLE shop (id INTEGER PRIMARY KEY)", "INSERT INTO shop VALUES (1)",
                "ALTER TABLE book ADD shop REFERENCES shop ON DELETE CASCADE", "UPDATE book SET shop = 1 WHERE id = 11",
            ]
        let drops = Self.rebuild + ["DROP TABLE shop"] + schema[4...5]
        #expect(try self.commits(Self.save + drops + Self.refill, after: schema))
        let partial = Self.save("id, author, 1 AS shop FROM book")
        #expect(try !self.commits(partial + drops + Self.refill, after: schema))
    }

    @Test func clientCanRestoreRowByRow() throws {
        let rows = (100..<400).map { "REPLACE INTO book VALUES (\($0), 2)" }
        let steps = Self.save + Self.rebuild + ["SELECT * FROM saved"] + Self.refillByClient
        #expect(try self.commits(steps + rows, after: Self.schema("SET DEFAULT") + rows))
        #expect(try !self.commits(steps + rows.dropLast(), after: Self.schema("SET DEFAULT") + rows))
    }

    @Test func triggersCanRestoreWhatTriggersHaveDeleted() throws {
        let schema =
            Self.schema() + [
                "CREATE VIRTUAL TABLE search USING fts5(id)",
                "INSERT INTO search SELECT id FROM book",
                "CREATE TRIGGER d AFTER DELETE ON book BEGIN DELETE FROM search WHERE id = old.id; END",
            ]
        let trigger = "CREATE TRIGGER i AFTER INSERT ON book BEGIN INSERT INTO search VALUES (new.id); END"
        let steps = Self.save + Self.rebuild + ["INSERT OR IGNORE INTO book SELECT * FROM saved"]
        #expect(try self.commits(steps, after: schema + [trigger]))
        #expect(try !self.commits(steps + ["INSERT INTO search VALUES (1), (2)"], after: schema))
    }

    @Test func checksKeepTheKeysAndTheCountOfChanges() throws {
        let engine = try TestEngine()
        let session = try self.session(of: engine, with: Self.schema() + ["BEGIN"] + Self.rebuild)
        try session.exec("UPDATE author SET name = 'x'; INSERT INTO author VALUES (3, changes())")
        #expect(try session.query("SELECT name FROM author WHERE id = 3").rows == [[.integer(2)]])
        #expect(try session.query("PRAGMA foreign_keys").rows == [[.integer(1)]])
    }

    @Test func lossRemainsIfTheKeysAreTurnedOff() throws {
        #expect(try !self.commits(Self.rebuild + ["PRAGMA foreign_keys = OFF"], after: Self.schema()))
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
        #expect(failure { try session.batch(["DROP TABLE author", "DROP TABLE book"]) }?.refusesDrop == true)
        let (savePage, refillPage) = ("CREATE TABLE p AS SELECT * FROM page", "INSERT INTO page SELECT * FROM p")
        try session.batch([savePage] + Self.save + Self.rebuild + Self.refill + [refillPage])
        #expect(try session.query("SELECT book FROM page WHERE book").rows == [[.integer(10)]])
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
        let children = (0..<100).map {
            "CREATE TABLE c\($0) (a REFERENCES author ON DELETE SET NULL); INSERT INTO c\($0) VALUES (1)"
        }
        let wide = ["BEGIN"] + children + ["DROP TABLE author"]
        let session = try self.session(of: engine, with: Self.schema() + wide)
        let error = failure { try session.exec(String(repeating: "SAVEPOINT s;", count: 1000)) }
        #expect(error?.code == FailureCode.tooBig)
    }
}
