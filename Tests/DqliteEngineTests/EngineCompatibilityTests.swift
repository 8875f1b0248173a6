import DqliteEngine
import DqliteProtocol
import DqliteWire
import TestTraits
import Testing

/// Programs that were written for SQLite or dqlite rely on this behavior.
@Suite("Compatibility with SQLite and dqlite", .exclusive)
struct EngineCompatibilityTests {
    @Test("a statement compiles with the current schema, in the session that changed it and in others")
    func currentSchema() throws {
        let engine = try TestEngine()
        let (one, two) = (try engine.session(), try engine.session())
        try one.exec("CREATE TABLE t (a, b); CREATE TABLE u (a, b, c)")
        for session in [one, two] {
            _ = try session.prepare("SELECT * FROM t, u")
            try session.exec("INSERT INTO t VALUES (1, 2)")
        }
        try one.exec("ALTER TABLE t ADD COLUMN c")
        try one.exec(
            one.prepare("INSERT INTO t VALUES (?, ?, ?)").statementID, [.integer(1), .integer(2), .integer(3)])
        for session in [two, one] {
            #expect(try session.query("SELECT * FROM t UNION ALL SELECT * FROM u").rows.count == 3)
        }
        try one.exec("DELETE FROM t; CREATE UNIQUE INDEX i ON t (a)")
        let upsert = "INSERT INTO t (a, b) VALUES (1, 1) ON CONFLICT (a) DO UPDATE SET b = b + 1"
        for session in [two, one] { #expect(try session.exec(upsert).rowsAffected == 1) }
        #expect(try two.query("SELECT b FROM t").rows == [[.integer(2)]])
        // An invalid statement still fails with its own error.
        #expect(
            failure { try two.exec("INSERT INTO t VALUES (1)") }?.message
                == "table t has 3 columns but 1 values were supplied")
    }

    @Test("PRAGMAs describe the current schema")
    func currentSchemaInPragmas() throws {
        let engine = try TestEngine()
        let (one, two) = (try engine.session(), try engine.session())
        let columns = ["PRAGMA table_info(t)", "SELECT name FROM pragma_table_info('t')"]
        try one.exec("CREATE TABLE t (a)")
        for sql in columns { #expect(try one.query(sql).rows.count == 1) }
        try one.exec("ALTER TABLE t ADD COLUMN b")
        for sql in columns { #expect(try one.query(sql).rows.count == 2) }
        try two.exec("ALTER TABLE t ADD COLUMN c REFERENCES t (a)")
        for sql in columns { #expect(try one.query(sql).rows.count == 3) }
        #expect(try one.query("PRAGMA foreign_key_list(t)").rows.count == 1)
    }

    @Test("a table can be dropped although it is larger than the largest transaction")
    func dropOfLargeTable() throws {
        let engine = try TestEngine { $0.maximumTransactionSize = 1 << 20 }
        let session = try engine.session()
        try session.exec("CREATE TABLE t (a); CREATE TABLE u (a)")
        for table in ["t", "u"] {
            for _ in 0..<8 { try session.exec("INSERT INTO \(table) VALUES (zeroblob(500000))") }
        }
        try session.exec("DROP TABLE t")
        try session.exec("DELETE FROM u")
        #expect(try session.query("SELECT count(*) FROM u").rows == [[.integer(0)]])
        let error = failure { try session.exec("INSERT INTO u VALUES (zeroblob(2000000))") }
        #expect(error?.code == FailureCode.full)
        #expect(error?.message.hasPrefix("database or disk is full: ") ?? false)
        #expect(error?.message.contains("--maximum-transaction-size") ?? false)
    }

    @Test("a running statement can open a full-text table")
    func fullTextTables() throws {
        let engine = try TestEngine()
        let writer = try engine.session()
        try writer.exec("CREATE VIRTUAL TABLE f USING fts5(a, b); INSERT INTO f VALUES ('one', 'two')")
        let columns = """
            SELECT c.name FROM sqlite_schema AS s, pragma_table_info(s.name) AS c WHERE s.name = 'f' ORDER BY c.cid
            """
        let reader = try engine.session()
        #expect(try reader.query(columns).rows == [[.text("a")], [.text("b")]])
        let search = "SELECT b FROM f WHERE f MATCH 'one'"
        #expect(try reader.query(search).rows == [[.text("two")]])
        try writer.exec("INSERT INTO f VALUES ('one', 'three'); INSERT INTO f (f) VALUES ('optimize')")
        #expect(try reader.query(search).rows == [[.text("two")], [.text("three")]])
        try writer.exec("BEGIN; DELETE FROM f")
        #expect(try writer.query(search).rows == [])
        #expect(try reader.query(search).rows.count == 2)
    }

    @Test("statements that create or drop nothing do not wait for the write lock")
    func unnecessaryDefinitions() throws {
        let engine = try TestEngine { $0.writeTimeout = .zero }
        let (one, two) = (try engine.session(), try engine.session())
        try one.exec("CREATE TABLE t (a); BEGIN IMMEDIATE")
        let create = "CREATE TABLE IF NOT EXISTS t (a)"
        for sql in [create, "DROP VIEW IF EXISTS v", "; /* none */ DROP TABLE IF EXISTS u"] { try two.exec(sql) }
        #expect(failure { try two.exec("CREATE TABLE IF NOT EXISTS u (a)") }?.code == FailureCode.busy)
        try one.exec("DROP TABLE t; COMMIT")
        try two.exec(create)
        #expect(try one.query("SELECT * FROM t").columns == ["a"])
        try one.exec("BEGIN IMMEDIATE")
        try two.exec("CREATE TEMP TRIGGER r AFTER INSERT ON t BEGIN SELECT 1; END")
    }

    @Test("OR FAIL keeps the rows before the failure, also in a transaction and with RETURNING")
    func orFail() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        try session.exec("CREATE TABLE t (a UNIQUE); BEGIN")
        #expect(failure { try session.query("INSERT OR FAIL INTO t VALUES (1), (2), (1) RETURNING a") }?.code == 2067)
        #expect(failure { try session.query("INSERT INTO t VALUES (3), (2) RETURNING a") }?.code == 2067)
        try session.exec("COMMIT")
        #expect(try session.query("SELECT a FROM t").rows == [[.integer(1)], [.integer(2)]])
    }

    @Test("errors begin with the text that SQLite has for their code")
    func errorTexts() throws {
        let engine = try TestEngine { $0.writeTimeout = .milliseconds(1) }
        let (one, two) = (try engine.session(), try engine.session())
        try one.exec("CREATE TABLE t (a); BEGIN")
        _ = try one.query("SELECT * FROM t")
        try two.exec("BEGIN IMMEDIATE; INSERT INTO t VALUES (1)")
        let busy = failure { try one.exec("INSERT INTO t VALUES (2)") }
        #expect(busy?.code == FailureCode.busy)
        try two.exec("COMMIT")
        let stale = failure { try one.exec("INSERT INTO t VALUES (2)") }
        #expect(stale?.code == FailureCode.busySnapshot)
        for error in [busy, stale] { #expect(error?.message.hasPrefix("database is locked: ") ?? false) }
        let parameters = Array(repeating: Value.null, count: 32767)
        for count in [1, 32767] {
            let error = failure { try two.query("SELECT 1", Array(parameters[..<count])) }
            #expect(error?.code == FailureCode.range)
            #expect(error?.message == "column index out of range")
        }
    }

    @Test("change counts survive when an idle write connection closes")
    func changeCounts() throws {
        let engine = try TestEngine { $0.maximumIdleWriters = 1 }
        let (one, two) = (try engine.session(), try engine.session())
        let counts = "SELECT changes(), total_changes()"
        func evict() throws { for _ in 0..<2 { try two.exec("INSERT INTO t VALUES (0, 0)") } }
        try one.exec("CREATE TABLE t (a, b DEFAULT (changes())); INSERT INTO t (a) VALUES (1), (2), (3)")
        try evict()
        #expect(try one.query(counts).rows == [[.integer(3), .integer(3)]])
        try evict()
        #expect(try one.exec("").rowsAffected == 3)
        // The default value of `b` is the number of rows that the previous statement changed.
        try one.exec("INSERT INTO t (a) VALUES (4)")
        #expect(try one.query("SELECT b FROM t WHERE a = 4").rows == [[.integer(3)]])
        #expect(try one.query(counts).rows == [[.integer(1), .integer(4)]])
        try evict()
        try one.exec("DELETE FROM t WHERE a = 99")
        #expect(try one.query(counts).rows == [[.integer(0), .integer(4)]])
    }

    @Test("PRAGMAs that programs send when they open a database succeed", arguments: [WireEncoding.dqlite, .protobuf])
    func openingPragmas(encoding: WireEncoding) throws {
        let leader = try TestEngine()
        let follower = try TestEngine(leads: false)
        let wal: [[Value]] = [[.text("wal")]]
        for (sql, rows) in [
            ("journal_mode = WAL", wal), ("main.journal_mode(DELETE)", wal), ("synchronous = NORMAL", []),
            ("temp_store = MEMORY", []), ("foreign_keys = ON", []), ("busy_timeout = 7000", [[.integer(7000)]]),
            ("busy_timeout", [[.integer(7000)]]), ("wal_autocheckpoint = 500", nil), ("journal_size_limit = 9", nil),
            ("mmap_size = 30000000000", nil), ("page_size = 8192", []), ("page_size", [[.integer(4096)]]),
            ("encoding = 'UTF-8'", []), ("auto_vacuum = INCREMENTAL", []), ("locking_mode = NORMAL", nil),
            ("wal_checkpoint(TRUNCATE)", [[.integer(0), .integer(0), .integer(0)]]),
            ("short_column_names = 1", []), ("count_changes = OFF", []), ("no_such_thing", []),
        ] as [(String, [[Value]]?)] {
            let session = try leader.session("test", encoding)
            try session.exec("PRAGMA busy_timeout = 7000; PRAGMA \(sql)")
            let result = try session.query("PRAGMA \(sql)").rows
            if let rows { #expect(result == rows, "\(sql)") }
            let statement = try session.prepare("PRAGMA \(sql)").statementID
            #expect(try session.query(statement).rows == result)
        }
        // None of these PRAGMAs needs a write connection, which only the leader has.
        let session = try follower.session("test", encoding)
        for sql in ["journal_mode = WAL", "synchronous = NORMAL", "busy_timeout = 5000", "foreign_keys = ON"] {
            _ = try session.query("PRAGMA \(sql)")
        }
    }

    @Test("a dump of SQLite's shell with full-text tables can be restored")
    func dumpWithVirtualTables() throws {
        let engine = try TestEngine()
        let (session, other) = (try engine.session(), try engine.session())
        try other.exec("CREATE TABLE u (a)")
        try session.exec(
            """
            PRAGMA foreign_keys=OFF;
            BEGIN TRANSACTION;
            CREATE TABLE t(a);
            INSERT INTO t VALUES(1);
            PRAGMA writable_schema=ON;
            INSERT INTO sqlite_schema(type,name,tbl_name,rootpage,sql)VALUES('table','f','f',0,\
            'CREATE VIRTUAL TABLE f using fts5(a,b)');
            CREATE TABLE IF NOT EXISTS 'f_data'(id INTEGER PRIMARY KEY, block BLOB);
            INSERT INTO f_data VALUES(1,X'010101');
            INSERT INTO f_data VALUES(10,X'000000000101010001010101');
            INSERT INTO f_data VALUES(137438953473,X'0000001202307801020201017901060101020406');
            CREATE TABLE IF NOT EXISTS 'f_idx'(segid, term, pgno, PRIMARY KEY(segid, term)) WITHOUT ROWID;
            INSERT INTO f_idx VALUES(1,X'',2);
            CREATE TABLE IF NOT EXISTS 'f_content'(id INTEGER PRIMARY KEY, c0, c1);
            INSERT INTO f_content VALUES(1,'x','y');
            CREATE TABLE IF NOT EXISTS 'f_docsize'(id INTEGER PRIMARY KEY, sz BLOB);
            INSERT INTO f_docsize VALUES(1,X'0101');
            CREATE TABLE IF NOT EXISTS 'f_config'(k PRIMARY KEY, v) WITHOUT ROWID;
            INSERT INTO f_config VALUES('version',4);
            PRAGMA writable_schema=OFF;
            COMMIT;
            """)
        for one in [session, other] {
            #expect(try one.query("SELECT a FROM f WHERE f MATCH 'y'").rows[0] == [.text("x")])
            try one.exec("INSERT INTO f VALUES ('z', 'y')")
            #expect(failure { try one.exec("DELETE FROM f_data") }?.message == "table f_data may not be modified")
        }
        #expect(try other.query("SELECT count(*) FROM f WHERE f MATCH 'y'").rows == [[.integer(3)]])
        #expect(try session.query("PRAGMA integrity_check").rows == [[.text("ok")]])
    }

    @Test(
        "virtual tables with every module keep their data in a dump, even if VACUUM has moved them",
        arguments: ["fts4", "fts5", "rtree"], [false, true])
    func dumpOfModule(_ module: String, isVacuumed: Bool) throws {
        let engine = try TestEngine()
        let source = try engine.session("source")
        try source.exec("CREATE VIRTUAL TABLE v USING \(module)(a, b, c); INSERT INTO v VALUES (1, 2, 3), (4, 5, 6)")
        if isVacuumed { try source.exec("VACUUM") }
        // Write the dump like SQLite's shell.
        var dump = "BEGIN;\n"
        let session = try engine.session("copy")
        for row in try source.query("SELECT name, sql FROM sqlite_schema WHERE sql NOT NULL").rows {
            guard case .text(let name) = row[0], case .text(let sql) = row[1] else { continue }
            guard name != "v" else {
                let insert =
                    "INSERT INTO sqlite_schema(type,name,tbl_name,rootpage,sql)VALUES('table','v','v',0,'\(sql)');\n"
                dump += "PRAGMA writable_schema=ON;" + (module == "fts5" ? "" : insert)
                guard module == "fts5" else { continue }
                // `dqlite sql` sends this statement as a query.
                try session.exec(exchange(&dump, with: ""))
                _ = try session.query(insert)
                continue
            }
            dump += "\(sql.replacing("CREATE TABLE ", with: "CREATE TABLE IF NOT EXISTS "));\n"
            let columns = try source.query("SELECT name FROM pragma_table_info('\(name)')").rows.compactMap { row in
                if case .text(let column) = row[0] { "quote(\"\(column)\")" } else { nil }
            }
            for row in try source.query("SELECT \(columns.joined(separator: " || ',' || ")) FROM \"\(name)\"").rows {
                if case .text(let values) = row[0] { dump += "INSERT INTO \(name) VALUES(\(values));\n" }
            }
        }
        try session.exec(dump + "PRAGMA writable_schema=OFF; COMMIT")
        for one in [session, try engine.session("copy")] {
            #expect(try one.query("SELECT * FROM v").rows == source.query("SELECT * FROM v").rows)
            try one.exec("DELETE FROM v WHERE a = 4; INSERT INTO v VALUES (4, 5, 6)")
        }
        if module != "rtree" { try session.exec("INSERT INTO v (v) VALUES ('integrity-check')") }
        #expect(try session.query("PRAGMA integrity_check").rows == [[.text("ok")]])
    }

    @Test("the restoration of a virtual table cannot damage the schema")
    func damagingDump() throws {
        let engine = try TestEngine()
        let (session, other) = (try engine.session(), try engine.session())
        try other.exec("CREATE TABLE t (a)")
        let restore = """
            INSERT INTO sqlite_schema(type,name,tbl_name,rootpage,sql)VALUES('table','f','f',0,\
            'CREATE VIRTUAL TABLE f USING fts5(a)')
            """
        try session.exec("PRAGMA writable_schema = ON; \(restore); INSERT INTO f VALUES ('x')")
        let conflicts = ["ALTER TABLE t RENAME TO f", "CREATE VIRTUAL TABLE f USING fts5(a)", "CREATE TABLE f (a)"]
        for sql in conflicts + [restore] {
            #expect(failure { try session.exec(sql) }?.message.contains("already") ?? false)
            #expect(failure { try other.exec(sql) } != nil)
        }
        for sql in ["DELETE FROM sqlite_schema", restore.replacing("VIRTUAL TABLE f", with: "TABLE u")] {
            #expect(failure { try session.exec(sql) }?.message == "table sqlite_master may not be modified")
        }
        for one in [session, other, try engine.session()] {
            try one.exec("INSERT INTO t VALUES (1)")
            #expect(try one.query("SELECT a FROM f WHERE f MATCH 'x'").rows == [[.text("x")]])
        }
    }

    @Test("PRAGMA database_list does not show the directory of the node")
    func databaseList() throws {
        let engine = try TestEngine()
        let session = try engine.session("some name")
        let rows: [[Value]] = [[.integer(0), .text("main"), .text("some name")]]
        #expect(try session.query("PRAGMA database_list").rows == rows)
        #expect(try session.query("SELECT * FROM pragma_database_list").rows == rows)
    }

    @Test("PRAGMA busy_timeout sets how long the session waits for the write lock")
    func busyTimeout() throws {
        let engine = try TestEngine { $0.writeTimeout = .seconds(3600) }
        let (one, two) = (try engine.session(), try engine.session())
        try one.exec("CREATE TABLE t (a); BEGIN IMMEDIATE")
        #expect(try two.query("PRAGMA busy_timeout").rows == [[.integer(3_600_000)]])
        for sql in ["PRAGMA busy_timeout = 1", "PRAGMA busy_timeout = 0"] {
            try two.exec(sql)
            #expect(failure { try two.exec("INSERT INTO t VALUES (1)") }?.code == FailureCode.busy)
        }
        let stateless = try engine.session("test", .protobuf, isStateless: true)
        #expect(failure { try stateless.exec("PRAGMA busy_timeout = 1") }?.message.contains("session") ?? false)
    }

    @Test("text with NUL in a parameter of the dqlite encoding does not shift the following parameters")
    func textWithNUL() throws {
        let engine = try TestEngine()
        let session = try engine.session()
        for length in [1, 6, 7, 8, 9, 23] {
            for next in [Value.text("next"), .integer(7), .blob([1, 2, 3])] {
                let text = String(repeating: "x", count: length)
                let request = QuerySQLRequest(sql: "SELECT ?, ?", parameters: [.text(text + "y" + text), next])
                var bytes = try request.dqliteBytes()
                let sink = CollectingSink()
                session.session.run(.querySQL, revision: 0, request: Bytes(bytes), timeout: nil, sink: sink)
                #expect(sink.waitForEnd() == .rows)
                let place = try #require(bytes.firstIndex(of: UInt8(ascii: "y")))
                bytes[place] = 0
                let other = CollectingSink()
                session.session.run(.querySQL, revision: 0, request: Bytes(bytes), timeout: nil, sink: other)
                guard case .failure(let error) = other.waitForEnd() else {
                    Issue.record("the request with \(length) and \(next) was accepted")
                    continue
                }
                #expect(error.code == FailureCode.malformedRequest)
            }
        }
    }
}
