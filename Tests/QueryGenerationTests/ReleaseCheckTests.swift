import TestTraits
import Testing

@testable import QueryGeneration

/// The check reports a migration exactly if it changes what a deployed statement does in plain SQLite.
@Suite(.exclusive) struct ReleaseCheckTests {
    private static let customer = """
        id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, fax TEXT, city TEXT,
        state TEXT NOT NULL DEFAULT 'new' CHECK (state IN ('new', 'old'))
        """
    private static let schema = """
        CREATE TABLE customer (\(customer));
        CREATE TABLE member (customer_id INTEGER REFERENCES customer ON DELETE CASCADE, city TEXT);
        CREATE VIEW lonely AS SELECT * FROM customer WHERE NOT EXISTS (SELECT 1 FROM member WHERE customer_id = id);
        """
    private static let rows = """
        INSERT INTO customer VALUES (1, 'Ada', '01', 'Rome', 'new'), (2, 'Bob', '02', 'Oslo', 'old');
        INSERT INTO member VALUES (1, 'Rome'), (2, 'Bern');
        """
    private static let select = "SELECT id, name, fax, city, state FROM customer"
    private static let insert = "INSERT INTO customer (name, city) VALUES ('Eve', 'Rome') RETURNING id"
    private static let delete = "DELETE FROM customer WHERE id = 1 RETURNING id"
    private static let replace = "REPLACE INTO customer (id, name) VALUES (1, 'Ada') RETURNING id"

    private static let children = "SELECT json_group_array(json_object('name', name, 'state', state)) FROM customer"
    private static let withoutFax = "(id, name, city, state) SELECT id, name, city, state"

    private static func rebuild(_ old: String = "fax", _ new: String = "fax", copy: String = "SELECT *") -> String {
        """
        PRAGMA legacy_alter_table = ON; CREATE TABLE next (\(self.customer.replacing(old, with: new)));
        INSERT INTO next \(copy) FROM customer; DROP TABLE customer; ALTER TABLE next RENAME TO customer;
        """
    }

    struct Change {
        var finding: String?
        var migration: String
        var statement: String
        /// A write of the new release, which the deployed schema rejects.
        var write: String

        init(_ finding: String?, _ migration: String, _ statement: String, write: String = "SELECT 1") {
            (self.finding, self.migration, self.statement, self.write) = (finding, migration, statement, write)
        }
    }

    private static let changes: [Change] = [
        Change(
            "meaning run", "ALTER TABLE member ADD id INTEGER",
            "DELETE FROM customer WHERE NOT EXISTS (SELECT 1 FROM member WHERE customer_id = id) RETURNING id"),
        Change("meaning run", "ALTER TABLE member ADD id INTEGER", "SELECT name FROM lonely"),
        Change(
            "meaning run", "ALTER TABLE member ADD place TEXT", "SELECT lower(city) AS place FROM member GROUP BY place"
        ),
        Change(
            "meaning run", "ALTER TABLE member DROP city",
            "SELECT city FROM customer WHERE city IN (SELECT city FROM member)"),
        Change("meaning run", "ALTER TABLE member ADD fax TEXT", "SELECT name FROM customer NATURAL JOIN member"),
        Change(
            "view lonely", "DROP VIEW lonely; CREATE VIEW lonely AS SELECT * FROM customer", "SELECT name FROM lonely"),
        Change(
            "meaning run", "ALTER TABLE member ADD id",
            "SELECT a.name FROM member, customer a JOIN customer b USING (id)"),
        Change("meaning run", "ALTER TABLE member ADD fax TEXT", "SELECT count(*) FROM customer NATURAL JOIN member"),
        Change(
            "view lonely",
            """
            DROP VIEW lonely; CREATE VIEW lonely AS
            SELECT *, id AS customer_id FROM customer WHERE NOT EXISTS (SELECT 1 FROM member WHERE customer_id = id)
            """, "SELECT name FROM lonely NATURAL JOIN member",
            write: "INSERT INTO customer (name, city) VALUES ('Eve', 'Rome')"),
        Change("fails run", "ALTER TABLE member ADD name TEXT", "SELECT name FROM customer, member"),
        Change("fails run", "ALTER TABLE customer RENAME fax TO phone", select),
        Change(
            "fails run", "ALTER TABLE customer DROP fax; ALTER TABLE customer ADD token", "SELECT * FROM customer"),
        Change(
            "enum customer.state", rebuild("'old'", "'old', 'gone'"), select,
            write: "UPDATE customer SET state = 'gone'"),
        Change(
            "null customer.name", rebuild("NOT NULL UNIQUE", "UNIQUE"), select, write: "UPDATE customer SET name = NULL"
        ),
        Change("type customer.fax", rebuild("fax TEXT", "fax INTEGER"), select),
        Change("type customer.city", rebuild("city TEXT", "city TEXT COLLATE NOCASE"), select + " WHERE city = 'ROME'"),
        Change("required customer.fax", rebuild("fax TEXT", "fax TEXT NOT NULL"), insert),
        Change("required customer.state", rebuild("DEFAULT 'new'", ""), insert),
        Change("unique customer(city)", "CREATE UNIQUE INDEX i ON customer (city)", insert),
        Change("unique i", "CREATE UNIQUE INDEX i ON customer (lower(city))", insert),
        Change("check customer(name)", rebuild("UNIQUE", "UNIQUE CHECK (name < 'C')"), insert),
        Change(
            "reference note(c)", "CREATE TABLE note (c REFERENCES customer)", delete,
            write: "INSERT INTO note VALUES (1)"),
        Change(
            "lost member(customer_id)",
            "CREATE TABLE m AS SELECT * FROM member; DROP TABLE member; CREATE TABLE member AS SELECT * FROM m",
            delete),
        Change(
            "lost customer(name)", rebuild("UNIQUE", ""),
            "INSERT OR IGNORE INTO customer (name) VALUES ('Ada') RETURNING id"),
        Change(
            "replace customer.locked", "ALTER TABLE customer ADD locked", replace,
            write: "UPDATE customer SET locked = 1 WHERE locked ISNULL"),
        Change(
            "replace note(c)", "CREATE TABLE note (c UNIQUE REFERENCES customer ON DELETE CASCADE)", replace,
            write: "INSERT INTO note VALUES (1)"),
        Change("copy customer.fax, copy customer.city", rebuild("fax TEXT, city", "city TEXT, fax"), select),
        Change("copy customer.fax", rebuild(copy: "(id, name, city, state) SELECT id, name, city, state"), select),
        Change(
            "meaning run", "ALTER TABLE member ADD id",
            "SELECT name FROM customer z WHERE EXISTS (SELECT 1 FROM member z WHERE customer_id = z.id)"),
        Change(
            "view lonely",
            """
            DROP VIEW lonely; CREATE VIEW lonely AS
            SELECT * FROM customer WHERE NOT EXISTS (SELECT 1 FROM member WHERE customer_id = name)
            """, "SELECT name FROM lonely"),
        Change(
            "replace note(c)", "CREATE TABLE note (c REFERENCES customer)",
            "REPLACE INTO customer (name) VALUES ('Ada') RETURNING id", write: "INSERT INTO note VALUES (1)"),
        Change(
            "reference note(c)", "CREATE TABLE note (c NOT NULL REFERENCES customer ON DELETE SET NULL)", delete,
            write: "INSERT INTO note VALUES (1)"),
        Change(
            "unique customer(l)", "ALTER TABLE customer ADD l AS (lower(city)); CREATE UNIQUE INDEX i ON customer (l)",
            "UPDATE customer SET city = 'Bern' RETURNING id"),
        Change("required customer.l", "ALTER TABLE customer ADD l AS (lower(fax)) NOT NULL", insert),
        Change("lost customer", rebuild("UNIQUE", "UNIQUE ON CONFLICT REPLACE"), insert.replacing("Eve", with: "Ada")),
        Change(
            "lost customer(state)", rebuild("CHECK (state IN ('new', 'old'))", ""),
            "UPDATE customer SET state = city RETURNING id"),
        Change("null customer.id, lost customer.id", rebuild("INTEGER", "INT"), insert),
        Change("copy customer.fax", "UPDATE customer SET fax = trim(fax);" + rebuild(copy: withoutFax), select),
        Change(
            "copy customer.fax", "UPDATE customer SET fax = '' WHERE fax ISNULL;" + rebuild(copy: withoutFax), select),
        Change(
            "copy customer.fax",
            rebuild(copy: withoutFax).replacing("FROM customer", with: "FROM customer WHERE fax <> ''"), select),
        Change(
            "copy customer.city",
            rebuild(copy: "(id, name, fax, state) SELECT id, name, fax, state") + """
                ALTER TABLE member RENAME TO m;
                CREATE TABLE member (customer_id INTEGER REFERENCES customer ON DELETE CASCADE, city TEXT);
                INSERT INTO member SELECT customer_id, city FROM m; DROP TABLE m;
                """, select),
        Change(
            "copy member.customer_id, copy member.city",
            """
            DELETE FROM member WHERE rowid NOT IN (SELECT min(rowid) FROM member GROUP BY city); DROP TABLE member;
            CREATE TABLE member (customer_id INTEGER REFERENCES customer ON DELETE CASCADE, city TEXT);
            """, "SELECT customer_id, city FROM member"),
        Change(
            "check customer(state,closed)", "ALTER TABLE customer ADD closed CHECK (closed IS NULL OR state = 'old')",
            "UPDATE customer SET state = 'new' RETURNING id", write: "UPDATE customer SET closed = 1 WHERE id = 2"),
        Change(
            "null customer.name", rebuild("NOT NULL UNIQUE", "UNIQUE"), children,
            write: "UPDATE customer SET name = NULL"),
        Change(
            "enum customer.state", rebuild("'old'", "'old', 'gone'"), children,
            write: "UPDATE customer SET state = 'gone'"),
        Change(
            "replace note(c)", "CREATE TABLE note (c REFERENCES customer)",
            "UPDATE OR REPLACE customer SET name = 'Ada' WHERE id = 2 RETURNING id",
            write: "INSERT INTO note VALUES (1)"),
        Change(
            "reference note(c)", "CREATE TABLE note (c REFERENCES customer ON DELETE SET NULL CHECK (c NOTNULL))",
            delete,
            write: "INSERT INTO note VALUES (1)"),
        Change("lost customer", rebuild("UNIQUE", "UNIQUE ON CONFLICT IGNORE"), insert.replacing("Eve", with: "Ada")),
        Change(
            "meaning run", "ALTER TABLE member ADD fax TEXT",
            "UPDATE customer SET city = (SELECT count(*) FROM customer NATURAL JOIN member) RETURNING city"),
        Change("copy customer.fax", rebuild("fax TEXT", "fax TEXT DEFAULT (random())", copy: withoutFax), select),
        Change(
            "meaning run", "ALTER TABLE member ADD x; ALTER TABLE customer ADD x",
            "SELECT name FROM customer NATURAL JOIN member"),
        Change("meaning run", "ALTER TABLE member ADD x", "SELECT count(*) FROM member NATURAL JOIN member"),
        Change("lost member(customer_id)", "DROP VIEW lonely; ALTER TABLE member DROP customer_id", delete),
        Change(nil, "DROP VIEW lonely; UPDATE customer SET name = name ->> 'x' WHERE id > 2", select),
        Change(nil, "DROP VIEW lonely; WITH c AS (SELECT 2) DELETE FROM customer WHERE id > (SELECT * FROM c)", select),
        Change(nil, rebuild(copy: "SELECT id, name, coalesce(fax, ''), city || '', state"), select),
        Change(
            nil,
            """
            ALTER TABLE customer ADD t TEXT; UPDATE customer SET t = fax;
            ALTER TABLE customer DROP fax; ALTER TABLE customer RENAME t TO fax
            """,
            select),
        Change(nil, "CREATE UNIQUE INDEX i ON customer (city)", select + " WHERE city = 'Rome'"),
        Change(nil, rebuild("fax TEXT", "\"Fax\" VARCHAR(20)"), select),
        Change(
            nil, rebuild("city TEXT", "city TEXT NOT NULL", copy: "SELECT id, name, fax, trim(city, '1'), state"),
            insert),
        Change(nil, rebuild("'old'", "'old', 'gone'"), insert),
        Change(nil, "ALTER TABLE customer ADD n INTEGER NOT NULL DEFAULT 0 CHECK (n >= 0)", insert),
        Change(
            nil, "ALTER TABLE customer ADD code REFERENCES customer; CREATE UNIQUE INDEX i ON customer (code)", insert),
        Change(nil, "CREATE UNIQUE INDEX i ON customer (city, name); ALTER TABLE customer DROP fax", insert),
        Change(nil, "CREATE TABLE note (c REFERENCES customer ON DELETE CASCADE)", delete),
        Change(nil, "ALTER TABLE customer ADD note; CREATE INDEX i ON member (customer_id)", "SELECT name FROM lonely"),
        Change(nil, "ALTER TABLE member ADD name", select + " WHERE EXISTS (SELECT * FROM member)"),
        Change(
            nil,
            "CREATE TABLE log (c); CREATE TRIGGER t DELETE ON customer BEGIN INSERT INTO log VALUES (old.fax); END",
            delete),
    ]

    private func release(_ migrations: [String], _ sql: String, _ lines: String = "") throws -> QueryGeneration {
        let result = QueryGeneration(
            migrations: ([Self.schema] + migrations).enumerated().map { SourceFile(path: "\($0 + 1)_m.sql", text: $1) },
            queries: [SampleSchema.file(sql)],
            configuration: SourceFile(path: "queries.conf", text: lines))
        try #require(!result.hasMistakes, "\(result.diagnostics)")
        return result
    }

    /// Returns the statement's rows or error, the number of members, and whether it undoes the new release's write.
    private func outcome(of change: Change, migrating: Bool) throws -> [String] {
        let database = Database()
        try database.replay(Self.schema + Self.rows + (migrating ? change.migration : ""))
        try database.run("PRAGMA foreign_keys = ON")
        try? database.run(change.write)
        var outcome: [String] = []
        do throws(SQLError) {
            try database.rows(change.statement) { outcome += (0..<$0.columnCount).map($0.text) }
        } catch { outcome = [error.message] }
        let changes: String? = database.literal(of: "total_changes()")
        if change.statement == Self.replace { try? database.run(change.write) }
        return outcome
            + ["(SELECT count(*) FROM member)", "total_changes() > \(changes ?? "")"].compactMap(database.literal)
    }

    @Test(arguments: changes)
    func findingAppearsExactlyIfSQLiteShowsHarm(_ change: Change) throws {
        let outcomes: [[String]] = try [false, true].map { try self.outcome(of: change, migrating: $0) }
        #expect((outcomes[0] == outcomes[1]) == (change.finding == nil), "\(outcomes)")
        let check = try ReleaseCheck(
            self.release([change.migration], "SELECT 1"),
            against: self.release([], change.statement, "enum: customer.state State"))
        let expected: [String] = (change.finding ?? "").split(separator: ", ").map { "2_m \($0)" }
        #expect(check.keys == expected)
        #expect(
            check.log.list.map { $0.description.hasPrefix("2_m.sql:1:1: error: for the deployed run: ") }
                == expected.map { _ in true }, "\(check.log.list)")
    }

    @Test(arguments: [
        ("ALTER TABLE member ADD fax TEXT", ["3_m meaning run"]),
        ("DROP VIEW pairs; CREATE VIEW pairs AS SELECT count(*) AS n FROM member", ["3_m view pairs"]),
        ("ALTER TABLE member ADD note TEXT", []),
    ])
    func viewThatReadsNoColumnIsChecked(migration: String, keys: [String]) throws {
        let views = """
            CREATE VIEW pairs AS SELECT count(*) AS n FROM customer NATURAL JOIN member;
            CREATE VIEW report AS SELECT * FROM pairs;
            """
        let check = try ReleaseCheck(
            self.release([views, migration], "SELECT 1"), against: self.release([views], "SELECT n FROM report"))
        #expect(check.keys == keys)
    }

    @Test(arguments: [
        ("v", "SELECT DISTINCT city FROM customer", "SELECT DISTINCT city, name FROM customer"),
        ("v", "SELECT city FROM customer UNION SELECT 'Rome'", "SELECT city, id FROM customer UNION SELECT 'Rome', 0"),
        ("v", "SELECT city FROM customer", "SELECT city, count(*) AS n FROM customer"),
        ("v", "SELECT city, id FROM customer ORDER BY 2 LIMIT 1", "SELECT city, name FROM customer ORDER BY 2 LIMIT 1"),
        ("Übersicht", "SELECT city FROM customer", "SELECT city FROM customer WHERE id > 1"),
        (
            "v", "SELECT city FROM customer ORDER BY id LIMIT 1",
            "SELECT city, -id AS id FROM customer ORDER BY id LIMIT 1"
        ),
        ("v", "SELECT city, max(id, 0) AS m FROM customer", "SELECT city, max(id, 0) AS m, count(*) FROM customer"),
        ("v", "SELECT city FROM customer", "SELECT name AS city FROM customer"),
        ("v", "SELECT city FROM customer", "select [city] from Customer /* again */"),
    ])
    func viewWithOtherRowsIsReported(name: String, old: String, new: String) throws {
        try self.checkCities(
            of: name, "CREATE VIEW \(name) AS \(old);", "DROP VIEW \(name); CREATE VIEW \(name) AS \(new);")
    }

    @Test(arguments: [
        ("ALTER TABLE customer RENAME fax TO phone", ["2_m fails run"]),
        (rebuild("city TEXT", "city TEXT COLLATE NOCASE"), ["2_m type customer.city"]),
        ("ALTER TABLE customer ADD note TEXT", []),
    ])
    func columnsOfOptionalFiltersAreChecked(migration: String, keys: [String]) throws {
        let sql = "SELECT id FROM customer WHERE (:fax IS NULL OR fax = :fax) AND (:in IS NULL OR city IN (:in))"
        let check = try ReleaseCheck(self.release([migration], "SELECT 1"), against: self.release([], sql))
        #expect(check.keys == keys)
    }

    @Test func triggerWithTheNameOfAViewHidesNoChange() throws {
        let view = "CREATE VIEW v AS SELECT city FROM customer"
        let trigger = "CREATE TRIGGER v INSTEAD OF INSERT ON v BEGIN SELECT 1; END;"
        try self.checkCities(of: "v", "\(view); \(trigger)", "DROP VIEW v; \(view) WHERE id > 1; \(trigger)")
    }

    @Test func tableThatReplacesAViewIsReported() throws {
        try self.checkCities(
            of: "v", "CREATE VIEW v AS SELECT city FROM member;", "DROP VIEW v; CREATE TABLE v (city TEXT);")
    }

    @Test(arguments: [
        ("ALTER TABLE member ADD id", ["3_m meaning run"]),
        ("ALTER TABLE member ADD name", ["3_m meaning run"]),
        ("DROP VIEW lonely; CREATE VIEW lonely AS SELECT * FROM customer", ["3_m view lonely"]),
        ("ALTER TABLE member ADD note", []),
    ])
    func acceptedViewHidesNoLaterChange(migration: String, keys: [String]) throws {
        let harmless = """
            DROP VIEW lonely; CREATE VIEW lonely AS
            SELECT * FROM customer WHERE id > 0 AND NOT EXISTS (SELECT 1 FROM member WHERE customer_id = id)
            """
        let query = "SELECT fax FROM lonely WHERE EXISTS (SELECT 1 FROM member WHERE member.city = name)"
        let check = try ReleaseCheck(
            self.release([harmless, migration], "SELECT 1", "accept: 2_m view lonely"), against: self.release([], query)
        )
        #expect(check.keys == ["2_m view lonely"] + keys)
        #expect(check.log.list.count == keys.count, "\(check.log.list)")
    }

    @Test func acceptedMeaningHidesNoLaterChange() throws {
        let query = "SELECT fax FROM customer WHERE EXISTS (SELECT 1 FROM member WHERE customer_id = id AND name > '')"
        let migrations = ["ALTER TABLE member ADD id", "ALTER TABLE member ADD name", "ALTER TABLE member ADD note"]
        let check = try ReleaseCheck(
            self.release(migrations, "SELECT 1", "accept: 2_m meaning run"), against: self.release([], query))
        #expect(check.keys == ["2_m meaning run", "3_m meaning run"])
    }

    @Test func acceptedViewInThePlaceOfATableHidesNoLaterChange() throws {
        let table = "CREATE TABLE idle AS SELECT name FROM lonely"
        let view = """
            DROP TABLE idle; CREATE VIEW idle AS
            SELECT name FROM customer WHERE NOT EXISTS (SELECT 1 FROM member WHERE customer_id = id)
            """
        let check = try ReleaseCheck(
            self.release([table, view, "ALTER TABLE member ADD id"], "SELECT 1", "accept: 3_m view idle"),
            against: self.release([table], "SELECT name FROM idle"))
        #expect(check.keys.suffix(2) == ["3_m view idle", "4_m meaning run"])
    }

    /// Expects a finding exactly if the second migration changes the cities that SQLite returns.
    private func checkCities(of name: String, _ first: String, _ second: String) throws {
        let query = "SELECT city FROM \(name)"
        let database = Database()
        try database.replay(Self.schema + Self.rows + first)
        try database.run("INSERT INTO customer (name, city) VALUES ('Abe', 'Oslo')")
        let cities = "(SELECT group_concat(city) FROM \(name))"
        let before = try #require(database.literal(of: cities))
        try database.replay(second)
        let check = try ReleaseCheck(self.release([first, second], "SELECT 1"), against: self.release([first], query))
        #expect(check.keys == (database.literal(of: cities) == before ? [] : ["3_m view \(name.lowercased())"]))
    }

    @Test func lineAcceptsOneFindingOfOneMigration() throws {
        let migrations: [String] = [
            "", "CREATE UNIQUE INDEX i ON customer (city)", "CREATE UNIQUE INDEX j ON customer (state)",
        ]
        let lines = "accept: 3_m unique Customer (city) # checked\naccept: 2_m unique customer(state)"
        let check = try ReleaseCheck(
            self.release(migrations, Self.insert, lines), against: self.release([], Self.insert))
        #expect(
            check.log.list.map { "\($0.path):\($0.line) \($0.severity)" } == [
                "4_m.sql:1 error", "queries.conf:2 warning",
            ])
    }

    @Test(arguments: [
        ("", "", 0), (" WHERE id < 100", "", 5), (" WHERE id < 100", "accept: 3_m copy customer", 0),
        (" WHERE abs(-9223372036854775807 - (id > 0))", "", 1),
    ])
    func copyThatTheSampleRowCannotProveIsAFinding(condition: String, line: String, count: Int) throws {
        let other = "CREATE TABLE w (j TEXT, k AS (j ->> 'k') NOT NULL)"
        let new = try self.release(
            [other, Self.rebuild().replacing("FROM customer", with: "FROM customer" + condition)], Self.select, line)
        let check = try ReleaseCheck(new, against: self.release([other], Self.select))
        #expect(check.log.list.map(\.severity) == Array(repeating: .error, count: count), "\(check.log.list)")
    }

    private func keys(_ first: String, _ second: String, _ sql: String) throws -> [String] {
        try ReleaseCheck(self.release([first, second], "SELECT 1"), against: self.release([first], sql)).keys
    }

    @Test(arguments: [
        ("ALTER TABLE customer RENAME fax TO phone", "3_m fails run"),
        ("PRAGMA legacy_alter_table = ON; ALTER TABLE customer RENAME TO client", "3_m fails run"),
        ("DROP TABLE find; CREATE VIRTUAL TABLE find USING fts5(fax, name, content = customer)", "3_m view find"),
        ("ALTER TABLE customer ADD note", nil),
    ])
    func virtualTableKeepsItsContent(migration: String, key: String?) throws {
        let table = "CREATE VIRTUAL TABLE find USING fts5(name, fax, content = customer);"
        let sql = "SELECT highlight(find, 0, '<', '>') FROM find WHERE find MATCH 'Ada'"
        let database = Database()
        try database.replay(Self.schema + Self.rows + table + "INSERT INTO find (find) VALUES ('rebuild');" + migration)
        let reopened = Database()
        try reopened.copy(database)
        let result = reopened.literal(of: "(\(sql))")
        #expect((result == "'<Ada>'") == (key == nil))
        #expect(try self.keys(table, migration, sql) == [key].compactMap(\.self))
    }

    @Test(arguments: [("DECIMAL(6,2)", true), ("DATETIME", true), ("UUID", true), ("BIGINT", false)])
    func typeWithOtherValuesIsAFinding(type: String, isReported: Bool) throws {
        let rebuild =
            "CREATE TABLE u (n \(type)); INSERT INTO u SELECT n FROM t; DROP TABLE t; ALTER TABLE u RENAME TO t"
        #expect(
            try self.keys("CREATE TABLE t (n INTEGER)", rebuild, "SELECT n FROM t")
                == (isReported ? ["3_m type t.n"] : []))
    }

    @Test(arguments: [
        ("n UNIQUE ON CONFLICT IGNORE", "n UNIQUE ON CONFLICT REPLACE", true),
        ("n NOT NULL ON CONFLICT FAIL", "n NOT NULL", true),
        ("n REFERENCES customer DEFERRABLE INITIALLY DEFERRED", "n REFERENCES customer", true),
        ("n REFERENCES customer", "n REFERENCES customer DEFERRABLE INITIALLY DEFERRED", false),
        ("n UNIQUE ON CONFLICT ABORT", "n UNIQUE", false),
    ])
    func otherReactionToAViolationIsAFinding(old: String, new: String, isReported: Bool) throws {
        let rebuild = "CREATE TABLE u (\(new)); INSERT INTO u SELECT n FROM t; DROP TABLE t; ALTER TABLE u RENAME TO t"
        let keys = try self.keys("CREATE TABLE t (\(old))", rebuild, "INSERT INTO t VALUES (1) RETURNING n")
        #expect(keys == (isReported ? ["3_m lost t"] : []))
    }

    @Test(arguments: [
        ("v (a, b) AS SELECT * FROM t", "b, a", true), ("v AS SELECT * FROM t", "b, a", false),
        ("v AS SELECT DISTINCT * FROM t", "a, b, c", true), ("v AS SELECT * FROM t", "a, c, b", false),
        ("v AS SELECT * FROM t LIMIT 5", "a, b, c", false), ("v AS SELECT * FROM t ORDER BY b", "a, b, c", false),
        ("v AS SELECT t.*, count(*) AS n FROM t GROUP BY a", "a, b, c", false),
        ("v AS SELECT t.*, count(*) AS n FROM t GROUP BY a ORDER BY 3 LIMIT 1", "a, b, c", true),
        ("v AS SELECT * FROM t UNION SELECT * FROM t", "a, b, c", true),
        ("v AS SELECT * FROM t ORDER BY 2 LIMIT 1", "a, c, b", true),
    ])
    func columnsBehindAStarCount(view: String, columns: String, isReported: Bool) throws {
        let rebuild = """
            PRAGMA legacy_alter_table = ON; CREATE TABLE u (\(columns)); INSERT INTO u (a, b) SELECT a, b FROM t;
            DROP TABLE t; ALTER TABLE u RENAME TO t
            """
        let keys = try self.keys("CREATE TABLE t (a, b); CREATE VIEW \(view)", rebuild, "SELECT a FROM v WHERE a > 0")
        #expect(keys == (isReported ? ["3_m meaning run"] : []))
    }

    /// Expects some findings, and that plain SQLite gives `query` another value after the migration and a statement.
    private func checkHarm(_ first: String, _ second: String, _ sql: String, query: String, _ keys: [String]) throws {
        let values = try ["", second].map { migration in
            let database = Database()
            try database.replay(Self.schema + Self.rows + first + migration)
            try? database.run(sql)
            return database.literal(of: "(\(query))")
        }
        #expect(values[0] != values[1])
        #expect(try self.keys(first, second, sql) == keys)
    }

    @Test func triggerWithAnotherSpellingIsChecked() throws {
        let trigger = """
            CREATE TRIGGER t AFTER UPDATE ON customer BEGIN
            DELETE FROM customer WHERE NOT EXISTS (SELECT 1 FROM member WHERE customer_id = id); END;
            """
        try self.checkHarm(
            trigger, "ALTER TABLE member ADD id; DROP TRIGGER t;" + trigger.replacing("member", with: "`member`"),
            "UPDATE customer SET fax = '' RETURNING id", query: "SELECT count(*) FROM customer", ["3_m meaning run"])
    }

    @Test func deletionInATriggerHidesNoReplace() throws {
        let trigger = "CREATE TRIGGER t BEFORE INSERT ON customer BEGIN DELETE FROM customer WHERE fax = ''; END;"
        let migration = "ALTER TABLE customer ADD locked"
        #expect(try self.keys(trigger, migration, Self.replace) == ["3_m replace customer.locked"])
        for sql in [Self.insert, Self.delete] { #expect(try self.keys(trigger, migration, sql) == []) }
    }

    @Test func remainingCheckHidesNoLostOne() throws {
        try self.checkHarm(
            "CREATE TABLE t (n CHECK (n > 0) CHECK (n < 9));",
            "CREATE TABLE u (n CHECK (n > 0)); INSERT INTO u SELECT n FROM t; DROP TABLE t; ALTER TABLE u RENAME TO t",
            "INSERT INTO t VALUES (9) RETURNING n", query: "SELECT count(*) FROM t", ["3_m lost t(n)"])
    }

    @Test(arguments: [("", []), (" WHERE id > 1", ["4_m view v"])])
    func statementThatWorksAgainKeepsItsMeaning(condition: String, keys: [String]) throws {
        let view = "CREATE VIEW v AS SELECT name FROM customer"
        let new = try self.release([view, "DROP VIEW v", view + condition], "SELECT 1")
        let check = try ReleaseCheck(new, against: self.release([view], "SELECT name FROM v"))
        #expect(check.keys == ["3_m fails run"] + keys)
    }

    @Test func viewThatAvoidsANewNameIsOneFinding() throws {
        let migration = """
            DROP VIEW lonely; ALTER TABLE member ADD id; CREATE VIEW lonely AS
            SELECT * FROM customer c WHERE fax > '' AND NOT EXISTS (SELECT 1 FROM member WHERE customer_id = c.id)
            """
        #expect(try self.keys("", migration, "SELECT name FROM lonely") == ["3_m view lonely"])
    }

    @Test func settingsAloneCanHarm() throws {
        let old: QueryGeneration = try self.release(
            [], "SELECT fold(name), fax FROM customer", "function: fold(TEXT) TEXT\ncolumn: customer.fax Date")
        let check = try ReleaseCheck(
            self.release([], Self.select, "column: customer.fax Date iso8601"), against: old)
        #expect(check.keys == ["queries.conf fails run", "queries.conf type customer.fax"])
    }

    /// These are the steps of docs/deploys.md.
    @Test func recipeRenamesAColumnWithoutFindings() throws {
        let migrations: [String] = ["ALTER TABLE customer ADD phone TEXT", "ALTER TABLE customer DROP fax"]
        let both = "UPDATE customer SET fax = :x, phone = :x RETURNING *"
        let releases: [QueryGeneration] = try [
            self.release([], both.replacing(", phone = :x", with: "")), self.release([migrations[0]], both),
            self.release([migrations[0]], both, "ignored: customer.fax"),
            self.release([migrations[0]], both.replacing("fax = :x,", with: ""), "ignored: customer.fax"),
            self.release(migrations, both.replacing("fax = :x,", with: "")),
        ]
        for (old, new) in zip(releases, releases.dropFirst()) {
            #expect(ReleaseCheck(new, against: old).log.list == [])
        }
        #expect(ReleaseCheck(releases[4], against: releases[2]).keys == ["3_m fails run"])
    }
}
