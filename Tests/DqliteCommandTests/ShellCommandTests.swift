import Foundation
import NodeProcess
import TestTraits
import Testing

/// Runs the commands of `dqlite sql` that users know from `sqlite3` and `psql`.
@Suite(.exclusive, .timeLimit(.minutes(5)))
struct ShellCommandTests {
    @Test func scriptsUseCommandsOfOtherShells() async throws {
        try await Node.with { node in
            let script = """
                CREATE TABLE t (id UNIQUE, name); CREATE INDEX i ON t (name); CREATE TABLE u (a UNIQUE);
                INSERT INTO t VALUES (1, 'a:b'), (2, NULL);
                .mode csv
                .header off
                .separator :
                SELECT * FROM t;
                .mode list
                .headers on;
                SELECT * FROM t;
                .mode line
                SELECT * FROM t;
                .indexes t
                \\dt
                .mode column
                .headers off
                DELETE FROM u; SELECT * FROM t;
                .quit
                DROP TABLE t;
                """
            let expected = """
                1:"a:b"
                2:
                id|name
                1|a:b
                2|
                  id = 1
                name = a:b

                  id = 2
                name = NULL
                i
                sqlite_autoindex_t_1
                t
                u
                1  a:b
                2  NULL

                """
            #expect(try await node.sql(input: script.utf8) == Node.Ended(output: expected))
            let count = try await node.sql("-- Rows\nSELECT count(*) FROM t", "--no-header")
            #expect(count == Node.Ended(output: "2\n"))
            #expect(try await node.sql("--format json").status == 64)
            let timed = try await node.sql(".timer on\nSELECT 1 a;\n.timer off\nSELECT 2 b")
            #expect(timed.output == "a\n1\nb\n2\n" && timed.errors.wholeMatch(of: /Time: [\d.]+ ms\n/) != nil)
            for (script, cause) in [
                ("BEGIN; DELETE FROM t;\n.quit\nCOMMIT;", "before the COMMIT"), (".output x", "redirect"),
                (".mode html", "the format must be"), (".headers maybe", ".headers off"), (".s", "unknown command"),
            ] {
                let ended = try await node.sql(script)
                #expect(ended.status == 1 && ended.errors.contains(cause), "\(ended)")
            }
        }
    }

    @Test func readRunsFilesAndNamesTheirLines() async throws {
        try await Node.with { node in
            let inner = try node.file("in ner", "INSERT INTO t VALUES (2);\n.quit\nINSERT INTO t VALUES (9);")
            let outer = try node.file("outer", "INSERT INTO t VALUES (1);\n.read '\(inner)'\nINSERT INTO t VALUES (3)")
            let ended = try await node.sql("CREATE TABLE t (a);\n.read \(outer)\nSELECT group_concat(a) a FROM t")
            #expect(ended == Node.Ended(output: "a\n1,2,3\n"))
            let bad = try node.file("bad", "BEGIN; DELETE FROM t;\nSELECT x;\nCOMMIT;")
            let failed = try await node.sql(".read \(try node.file("caller", ".read \(bad)"))")
            #expect(failed == Node.Ended(status: 1, errors: "Error: no such column: x\n  \(bad), line 2: SELECT x\n"))
            let loop = try node.file("loop", ".read \(node.folder)/loop")
            #expect(try await node.sql(".read " + loop).errors.contains("files read each other"))
            #expect(try await node.sql(".read /missing").errors.hasSuffix("No such file or directory\n  /missing\n"))
            #expect(try await node.sql("SELECT count(*) n FROM t").output == "n\n3\n")
        }
    }

    @Test func dumpRestoresTheSameDatabase() async throws {
        let script = #"""
            CREATE TABLE "order" (id INTEGER PRIMARY KEY AUTOINCREMENT, "a""b", g AS (id * 2));
            INSERT INTO "order" ("a""b") VALUES (NULL), (0.1), (2.0), (1e300), (-9e999), (-9223372036854775808), (x''),
                (x'00ff'), ('it''s'), ('a' || char(13, 10) || '\n\'), ('\n\012' || char(10)),
                (CAST(x'610062e9' AS TEXT));
            INSERT INTO "order" VALUES (50, 1); DELETE FROM "order" WHERE id = 50;
            CREATE TABLE log (n PRIMARY KEY) WITHOUT ROWID; INSERT INTO log VALUES (0);
            CREATE TRIGGER r AFTER INSERT ON "order" BEGIN INSERT INTO log VALUES (new.id); END;
            CREATE VIEW v AS SELECT n FROM log -- all
            ;
            CREATE VIRTUAL TABLE f USING fts5 (body); INSERT INTO f VALUES ('hello world');

            """#
        let check = """
            INSERT INTO "order" ("a""b") VALUES (7);
            SELECT (SELECT group_concat(id || g || typeof("a""b") || hex("a""b") || quote("a""b" + 0)) FROM "order")
                || (SELECT group_concat(n) FROM v)
            """
        try await Node.with { node in
            _ = try await node.sql(script)
            let dump = try await node.sql(".dump").output
            let expected = try plainSQLite(script + check)
            #expect(try plainSQLite(dump + check) == expected)
            #expect(try await node.sql(in: "copy", input: dump.utf8) == Node.Ended())
            #expect(try await node.sql("--no-header", check, in: "copy").output == expected + "\n")
            _ = try await node.sql(in: "text", input: try await node.sql(".dump f").output.utf8)
            #expect(try await node.sql("SELECT body FROM f('world')", in: "text").output == "body\nhello world\n")
            #expect(try await node.sql(".dump --data-only log").output == "INSERT INTO log VALUES(0);\n")
            #expect(try await node.sql(".dump lgo").status == 1)
        }
    }

    @Test func dumpLoadsChildrenBeforeTheirParents() async throws {
        let script = """
            CREATE TABLE child (parent REFERENCES parent ON DELETE CASCADE);
            CREATE TABLE parent (id INTEGER PRIMARY KEY);
            INSERT INTO parent VALUES (1); INSERT INTO child VALUES (1);

            """
        try await Node.with { node in
            _ = try await node.sql(script)
            let dump = try await node.sql(".dump").output
            // The dump cannot know whether its reader had the keys on.
            #expect(dump.split(separator: "\n").filter { $0.contains("foreign_keys") } == ["PRAGMA foreign_keys=OFF;"])
            let check = "DELETE FROM parent; SELECT count(*) FROM child"
            let loaded = try await node.sql("--no-header", ".read \(try node.file("dump", dump))\n" + check, in: "copy")
            #expect(try loaded == Node.Ended(output: plainSQLite("PRAGMA foreign_keys = ON;" + dump + check) + "\n"))
        }
    }

    #if os(Linux)
        @Test(.realTime("a terminal")) func terminalShowsChangedRowsAndUndoesInterruptedImport() async throws {
            try await Node.with { node in
                _ = try await node.sql("CREATE TABLE t (a); INSERT INTO t VALUES (1), (2), (3)")
                let shell = try PseudoTerminal(node, hasEditor: false)
                try await shell.prompt()
                #expect(try await shell.enter("UPDATE t SET a = a + 1;") == "3 rows changed\nshop> ")
                #expect(try await shell.enter("DELETE FROM t WHERE a = 2;") == "1 row changed\nshop> ")

                // A failed import keeps the earlier part of the transaction.
                let bad = try node.file("bad.csv", "a\n2,3\n")
                let good = try node.file("good.csv", "a\n5\n")
                try await shell.enter("BEGIN;")
                #expect(
                    try await shell.enter(".import \(good) t")
                        == "1 row imported (header in line 1, separator ',')\nshop*> ")
                #expect(try await shell.enter(".import \(bad) t").contains("bad.csv, line 2\n"))
                try await shell.enter("COMMIT;")
                try await shell.enter("BEGN;")
                #expect(try await shell.enter(".import \(good) t").contains("did not run"))
                try await shell.enter("ROLLBACK;")

                try await shell.enter(
                    "CREATE TRIGGER r AFTER INSERT ON t WHEN new.a = '9' BEGIN "
                        + "SELECT (WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x FROM c) "
                        + "SELECT max(x) FROM c); END;"
                )
                let slow = try node.file("slow.csv", "a\n" + String(repeating: "1\n", count: 1000) + "9\n")
                shell.type(".import \(slow) t\n")
                while try await node.sql("PRAGMA busy_timeout = 1; BEGIN IMMEDIATE; ROLLBACK").status == 0 {}
                shell.type("\u{3}")
                #expect(try await shell.prompt().contains("no row was imported"))
                try await shell.enter("INSERT INTO t VALUES (6);")
                #expect(try await node.sql("SELECT group_concat(a) a FROM t").output == "a\n3,4,5,6\n")
                #expect(try await shell.leave(with: "exit\n") == 1)
            }
        }
    #endif
}
