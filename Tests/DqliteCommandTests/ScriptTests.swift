import Foundation
import NodeProcess
import TestSupport
import TestTraits
import Testing

@testable import DqliteCommand

/// Runs `dqlite sql` with scripts.
@Suite(.exclusive, .serialized, .timeLimit(.minutes(5)))
struct ScriptTests {
    private static func inserts(_ numbers: ClosedRange<Int>) -> String {
        numbers.map { "INSERT INTO u VALUES (\($0));\n" }.joined()
    }

    @Test func inputIsStoredUnchangedOrRejected() async throws {
        try await Node.with { node in
            #expect(try await node.sql("CREATE TABLE u (v)") == Node.Ended())
            let insert = "INSERT INTO u VALUES (1);"
            let rejected: [(input: Data?, cause: String, line: Int)] = [
                ("\nINSERT INTO u\nVALUES ('café');".data(using: .isoLatin1), "not UTF-8", 3),
                ("CREATE TABLE w (a /* é */);".data(using: .isoLatin1), "not UTF-8", 1),
                (insert.data(using: .utf16BigEndian), "NUL", 1),
                (insert.data(using: .utf16), "NUL", 1),
                (Data("SELECT 1;\n\0\(insert)".utf8), "NUL", 2),
                (Data("-- Rows\r\(insert)\r".utf8), "carriage return", 1),
                (Data("DELETE\u{a0}FROM u;".utf8), "no-break space", 1),
                (Data("/* Rows\n\(insert)".utf8), "inside a comment", 2),
                (Data("-- Rows\nBEGIN;\n\(insert)".utf8), "before the COMMIT", 2),
                (Data("SAVEPOINT a; SAVEPOINT b; \(insert) RELEASE b;".utf8), "before the COMMIT", 1),
                (Data("BEGIN; SAVEPOINT a; ROLLBACK TO a; \(insert)".utf8), "before the COMMIT", 1),
                (Data("SELECT 'a\nb';\r\n/*\n*/ SELECT x;".utf8), "no such column: x\n  line 4: SELECT x\n", 4),
            ]
            for (input, cause, line) in rejected {
                let ended = try await node.sql(input: try #require(input))
                #expect(ended.status == 1 && ended.errors.contains(cause) && ended.errors.contains("line \(line)"))
            }
            let argument = try await node.bash(#""$@" $'INSERT INTO u VALUES (\'caf\xe9\')'"#)
            #expect(argument.status == 1 && argument.errors.contains("not UTF-8"))

            let script = """
                \u{feff}CREATE TRIGGER r AFTER INSERT ON u BEGIN SELECT 1; SELECT 2; END;\r
                \u{feff}SAVEPOINT a; SAVEPOINT b; INSERT INTO u VALUES ('é\r\n\u{fffd}'); RELEASE a;;
                """
            let latin1 = try #require("-- é\nSELECT hex(v) /* é */ AS v FROM u -- é".data(using: .isoLatin1))
            #expect(try await node.sql(input: Data(script.utf8) + latin1) == Node.Ended(output: "v\nC3A90D0AEFBFBD\n"))
            #if os(Linux)
                let full = try await node.bash(#""$@" 'SELECT 1' >/dev/full"#)
                #expect(full.status == 1 && full.errors.contains("cannot write the output"))
            #endif
            let unreadable = try await node.bash(#""$@" </"#)
            #expect(unreadable.status == 1 && unreadable.errors.contains("cannot read the input"))
        }
    }

    @Test func combinedInsertsHaveTheEffectOfSingleOnes() async throws {
        let forms = [
            "INSERT INTO t VALUES(NULL,#,-1.5e+3)", "INSERT INTO t VALUES(NULL,'#;'')--',X'0a')",
            #"INSERT INTO t VALUES(NULL,replace('a\n#','\n',char(10)),2.0)"#, "insert into t (b) values (#), ('#')",
            "INSERT INTO t VALUES(NULL,(SELECT count(*) FROM t),#)", "INSERT INTO t VALUES(NULL,last_insert_rowid(),#)",
            "INSERT INTO t VALUES(NULL,#,1)", "INSERT INTO t VALUES(NULL,changes(),#)", "REPLACE INTO t VALUES(3,#,#)",
            "INSERT INTO t VALUES(1,#,0) ON CONFLICT DO UPDATE SET b = b + 1", "INSERT OR IGNORE INTO t VALUES(2,#,0)",
            "INSERT INTO t (a) SELECT count(*) FROM t UNION VALUES (#)", "INSERT INTO t VALUES(NULL,#,1) -- note\n",
            "INSERT INTO myvalues(\"values\") VALUES(#)",
        ]
        let rows = forms.flatMap { form in (1...9).map { form.replacing("#", with: "\($0)") + ";\n" } }
        let script = """
            BEGIN; CREATE TABLE t (id INTEGER PRIMARY KEY, a, b); CREATE TABLE myvalues ("values");
            CREATE TRIGGER r AFTER INSERT ON myvalues BEGIN INSERT INTO t (a) SELECT sum("values") FROM myvalues; END;
            \(rows.joined())\((1...1200).map { "INSERT INTO t VALUES(NULL,\($0),NULL);" }.joined())COMMIT;
            SELECT group_concat(id || typeof(a) || hex(a) || quote(b)) AS v FROM t;
            """
        try await Node.with { node in
            #expect(try await node.sql(input: script.utf8) == Node.Ended(output: "v\n\(try plainSQLite(script))\n"))

            let returning = String(repeating: "INSERT INTO u VALUES (7) RETURNING v;", count: 9)
            let returned = try await node.sql("BEGIN; CREATE TABLE u (v); \(returning) ROLLBACK")
            #expect(returned == Node.Ended(output: String(repeating: "v\n7\n", count: 9)))

            for (conflict, place) in [
                ("ABORT", "line 22: INSERT INTO u VALUES (5)"), ("FAIL", "line 22: INSERT INTO u VALUES (5)"),
                ("ROLLBACK", "lines 2 to 37"),
            ] {
                let table = "CREATE TABLE u (v UNIQUE ON CONFLICT \(conflict))"
                let start = "DROP TABLE IF EXISTS u; \(table); BEGIN;\n"
                let ended = try await node.sql(input: (start + Self.inserts(1...20) + Self.inserts(5...20)).utf8)
                #expect(ended.status == 1 && ended.errors.hasPrefix("Error: UNIQUE constraint failed: u.v"))
                #expect(ended.errors.hasSuffix("\n  \(place)\n"))
                #expect(try await node.sql("SELECT count(*) AS n FROM u").output == "n\n0\n")
            }
        }
    }

    @Test(arguments: 0..<sized(1, full: 100) as Range<UInt64>)
    func changesInOneRequestHaveTheEffectOfSingleOnes(seed: UInt64) async throws {
        var random = SeededRandom(seed: seed)
        let forms = [
            "UPDATE t SET a = a + changes() WHERE id % 7 = # % 7", "update t set b = last_insert_rowid() where id = #",
            "DELETE FROM t WHERE id = # -- note;\n", "UPDATE t SET b = ';RETURNING' || b WHERE id = #",
            "UPDATE t SET b = ? WHERE id = #", "UPDATE OR IGNORE t SET id = # WHERE id = # + 1",
            "INSERT INTO t VALUES (NULL, #, 'x')", "INSERT INTO t (a, b) SELECT count(*), changes() FROM t",
            "SAVEPOINT s; DELETE FROM t; UPDATE t SET a = 0; ROLLBACK TO s",
        ]
        let statements = (0..<150).flatMap { _ in
            let form = random.pick(forms)
            return (0..<random.pick([1, 1, 2, 10])).map { _ in form.replacing("#", with: "\(random.below(99))") + ";\n"
            }
        }
        let script = """
            BEGIN; CREATE TABLE t (id INTEGER PRIMARY KEY, a, b); \(statements.joined())
            UPDATE t SET a = a + 1; UPDATE t SET a = a + 1 WHERE id % 2; COMMIT;
            SELECT changes() || ' ' || group_concat(id || quote(a) || quote(b)) AS v FROM t;
            """
        let expected = Node.Ended(output: "v\n\(try plainSQLite(script))\n")
        try await Node.with { node in
            let ended = try await node.sql(input: script.utf8)
            #expect(ended == expected)
        }
    }

    @Test(.fullSizeOnly) func changesInOneRequestFailLikeSingleOnes() async throws {
        let updates = String(repeating: "UPDATE u SET v = v + 1 WHERE v > 1;\n", count: 20)
        let schema = """
            CREATE TABLE u (v UNIQUE); CREATE TABLE child (v REFERENCES u (v)); INSERT INTO u VALUES (0), (1), (2);
            CREATE TRIGGER r AFTER DELETE ON u WHEN old.v = 0 BEGIN SELECT RAISE(ROLLBACK, 'keep it'); END
            """
        try await Node.with { node in
            #expect(try await node.sql(schema) == Node.Ended())
            for statement in [
                "UPDATE u SET v = 1;", "UPDATE OR FAIL u SET v = 1;", "UPDATE OR ROLLBACK u SET v = 1;",
                "DELETE FROM u;", "UPDATE missing SET v = 1;", "DELETE\u{a0}FROM u;", "UPDATE u SET;",
                "INSERT INTO child VALUES (7);\nINSERT INTO u VALUES (7);", "UPDATE u SET v = v FROM child\nBEGIN;",
                "UPDATE u SET v = v WHERE v > 1 RETURNING v; INSERT INTO u VALUES (1);",
            ] {
                let script = "BEGIN;\n\(updates)\(statement)\n\(updates)COMMIT;"
                // With the timer, each statement has its own request.
                var expected = try await node.sql(input: (".timer on\n" + script).utf8)
                expected.errors.replace(/Time: .*\n/, with: "")
                #expect(expected.status == 1 && expected.errors.contains("\n  line 23: "), "\(expected)")
                #expect(try await node.sql(input: ("\n" + script).utf8) == expected)
            }
            let early = try await node.sql("BEGIN;\n\(updates)DELETE FROM u; /* open")
            #expect(early.errors.hasPrefix("Error: keep it"), "\(early)")
            #expect(try await node.sql("SELECT sum(v) AS v FROM u").output == "v\n3\n")
        }
    }

    @Test func onlyQuickChangesShareARequest() {
        var batch = ChangeBatch()
        func fill(taking duration: Duration) -> Int {
            while !batch.isFull { batch.add(ScriptStatement("DELETE FROM t", line: 1)) }
            let count = batch.take().count
            batch.note(duration * count, for: count)
            return count
        }
        #expect((0..<3).map { _ in fill(taking: .seconds(1)) } == [1, 1, 1])
        #expect((0..<11).map { _ in fill(taking: .microseconds(10)) }.suffix(3) == [256, 500, 500])
        #expect((0..<9).map { _ in fill(taking: .seconds(1)) }.last == 1)
    }

    @Test func splitTransactionMustBeCommitted() async throws {
        // The transaction is split after the sixth row, in line 8.
        let row = "INSERT INTO u VALUES (zeroblob(150000) /*\(String(repeating: " ", count: 90_000))*/);\n"
        let start = "CREATE TABLE u (v);\n/* Rows */ begin;\n" + String(repeating: row, count: 9)
        try await Node.with(["--maximum-transaction-size", "1MiB"]) { node in
            for (name, end, count) in [("a", "COMMIT;", 9), ("b", "ROLLBACK;", 6), ("c", "", 6)] {
                let ended = try await node.sql("--split-transactions", in: name, input: (start + end).utf8)
                #expect(ended.status == (count == 9 ? 0 : 1))
                #expect(ended.errors.contains("committed the statements up to line 8") == (count == 6))
                #expect(try await node.sql("SELECT count(*) AS n FROM u", in: name).output == "n\n\(count)\n")
            }
        }
    }

    @Test func splitTransactionKeepsForeignKeysOff() async throws {
        let schema = """
            CREATE TABLE parent (id INTEGER PRIMARY KEY); CREATE TABLE child (id REFERENCES parent ON DELETE CASCADE);
            INSERT INTO parent VALUES (1), (2); INSERT INTO child VALUES (1), (2);

            """
        let large = "DELETE FROM parent /*\(String(repeating: " ", count: 600_000))*/ WHERE 0;"
        let (inside, after) = ("DELETE FROM parent WHERE id = 1;", "DELETE FROM parent WHERE id = 2;")
        let check = "SELECT group_concat(id) FROM child"
        try await Node.with { node in
            let script = schema + "BEGIN; PRAGMA foreign_keys = OFF;" + large + inside + "COMMIT;" + after + check
            let expected = try plainSQLite(schema + inside + "PRAGMA foreign_keys = ON;" + after + check)
            let ended = try await node.sql("--split-transactions", "--no-header", input: script.utf8)
            #expect(ended == Node.Ended(output: expected + "\n"))
        }
    }

    @Test func missingDatabaseIsNamed() async throws {
        try await Node.with { node in
            let absence = "the database \"shop\" does not exist\n"
            #expect(try await node.sql("PRAGMA integrity_check") == Node.Ended(status: 1, errors: "Error: " + absence))
            #expect(try await node.sql("SELECT 1") == Node.Ended(output: "1\n1\n", errors: "Warning: " + absence))
            let query = try await node.sql("SELECT * FROM t")
            #expect(query.status == 1 && query.errors.hasSuffix(absence))
            let swapped = try await node.sql(in: "DELETE FROM t")
            #expect(swapped.status == 1 && swapped.errors.contains("\"DELETE FROM t\" does not exist"))
            for name in ["new 100%?#", "file:other?mode=rwc"] {
                let created = try await node.sql("CREATE TABLE t (a); PRAGMA quick_check", in: name)
                #expect(created == Node.Ended(output: "quick_check\nok\n"))
            }
        }
    }

    @Test func formatsKeepValuesApart() async throws {
        try await Node.with { node in
            let script = """
                CREATE TABLE t (a);
                SELECT NULL a, 'NULL' a, x'41' b, 'x''41''' c, char(0, 27, 9) d, CAST(x'c3a9e9' AS TEXT) e, -9e999 f;
                .mode json
                SELECT NULL a, 'NULL' a, x'41' b, 'x''41''' c, char(0, 27, 9) d, CAST(x'c3a9e9' AS TEXT) e, -9e999 f;
                SELECT * FROM t; VALUES (1), (2.0), ('"\\');
                .mode csv
                SELECT NULL a, '' b, 'x,"y"' c, -1 d, '=1+1' "@e", ' -2' f, char(9) || '+3' g, 'a;=1' h;
                .mode table
                SELECT '漢字' a, 1 b UNION ALL SELECT char(27), NULL;
                """
            let expected = """
                a\ta\tb\tc\td\te\tf
                NULL\tNULL\tx'41'\tx'41'\t\0\u{1b}\\t\té\\xe9\t-inf
                [{"a":null,"a:1":"NULL","b":{"blob":"41"},"c":"x'41'","d":"\\u0000\\u001b\\u0009",\
                "e":{"text":"c3a9e9"},"f":-9e999}]
                []
                [{"column1":1},
                {"column1":2.0},
                {"column1":"\\"\\\\"}]
                a,b,c,d,'@e,f,g,h
                ,"","x,""y""\",-1,'=1+1,' -2,"'\t+3","a;=1"
                a     b
                ----  ----
                漢字  1
                \\x1b  NULL

                """
            let ended = try await node.sql(script)
            #expect(
                ended.status == 0 && ended.output == expected && ended.errors.hasPrefix("4 cells got an apostrophe"))
            #expect(try await node.sql("--format", "csv", "--raw", "SELECT '=1' a") == Node.Ended(output: "a\n=1\n"))
            let quoted = try await node.sql("--format", "csv", "--quote-text", "SELECT '007' a, 7 b, NULL c")
            #expect(quoted == Node.Ended(output: "\"a\",\"b\",\"c\"\n\"007\",7,\n"))

            let text = "SELECT char(1, 10, 34, 92, 127, 155, 8232, 128512) a"
            let json = try await node.sql("--format", "json", text).output
            #expect(
                try JSONDecoder().decode([[String: String]].self, from: Data(json.utf8)) == [["a": plainSQLite(text)]])
        }
    }
}
