#if os(Linux)
    import Foundation
    import NodeProcess
    import TestSupport
    import TestTraits
    import Testing

    /// Runs `dqlite sql` in a terminal.
    @Suite(.exclusive, .realTime("a terminal"), .serialized, .timeLimit(.minutes(5)))
    struct ShellTests {
        private static let endless =
            "WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x FROM c) SELECT max(x) FROM c;"

        @Test(arguments: [true, false])
        func runsStatementsAndCommands(hasEditor: Bool) async throws {
            try await Node.with { node in
                let shell = try PseudoTerminal(node, hasEditor: hasEditor)
                #expect(try await shell.prompt().contains("\"shop\" does not exist"))
                #expect(try await shell.enter("CREATE TABLE item (id UNIQUE,") == " ...> ")
                #expect(try await shell.enter("name); CREATE VIEW \"v\u{202e}\" AS SELECT 1;") == "shop> ")
                try await shell.enter("INSERT INTO item VALUES (1,\t'thé'), (200, char(27, 155) || '[2J');")
                #expect(
                    try await shell.enter("SELECT * FROM item;") == #"""
                        id   name
                        ---  -------------
                        1    thé
                        200  \x1b\u{9b}[2J
                        shop>\#u{20}
                        """#)
                #expect(try await shell.enter(".tables") == "item\nv\\u{202e}\nshop> ")
                #expect(try await shell.enter(".schema it%") == "CREATE TABLE item (id UNIQUE,\nname);\nshop> ")
                for format in ["tsv", "csv", "json"] {
                    try await shell.enter(".mode " + format)
                    let output = try await shell.enter("SELECT name FROM item;")
                    #expect(
                        output.contains("[2J") && !output.unicodeScalars.contains { "\u{1b}\u{9b}".contains("\($0)") })
                }
                #expect(try await shell.enter("SELECT json_extract('1', char(27));").contains("\\x1b"))

                #expect(try await shell.enter("BEGIN;") == "shop*> ")
                #expect(try await shell.enter("SELECT x;") == "Error: no such column: x\nshop*> ")
                let conflict = try await shell.enter("INSERT OR ROLLBACK INTO item VALUES (1, 2);")
                #expect(conflict.contains("\nThe transaction has ended.\n") && conflict.hasSuffix("\nshop> "))
                // The count below shows that the rest of a pasted transaction has not run.
                try await shell.enter("BEGIN;")
                shell.type("INSERT OR ROLLBACK INTO item VALUES (1, 2);\nDELETE FROM item;\nCOMMIT;\n")
                try await shell.wait { $0.contains("The transaction has ended.") }
                try await shell.prompt()

                // Ctrl-C discards a statement that is incomplete, and interrupts one that runs.
                try await shell.enter("DELETE FROM item")
                #expect(try await shell.enter("", key: "\u{3}") == "shop> ")
                shell.type("SELECT 6 * 7 AS n; \(Self.endless)\n")
                try await shell.wait { $0.contains(":42}]") }
                shell.type("\u{3}")
                #expect(try await shell.prompt().contains("Error: interrupted"))
                shell.type(Self.endless.replacing("max(x)", with: "x") + "\n")
                try await shell.wait { $0.contains("{\"x\":1}") }
                shell.type("\u{3}")
                #expect(try await shell.prompt().contains("Error: interrupted"))
                #expect(try await shell.enter("SELECT count(*) AS n FROM item;") == "[{\"n\":2}]\nshop> ")

                try await shell.enter("DELETE FROM item")
                #expect(try await shell.leave(with: "\u{4}") == 1)
                #expect(try await node.sql("SELECT count(*) AS n FROM item").output == "n\n2\n")
            }
        }

        private static let rows = "CREATE TABLE item (id); INSERT INTO item VALUES (1)"

        /// Pastes the start of a transaction that fails. The rest follows immediately, and then again line by line, as
        /// over a slow connection.
        private func expectNothingRuns(after start: String, in shell: PseudoTerminal) async throws {
            shell.type(start + "\nDELETE FROM item;\nSELECT 'half' || 'way';\n")
            let output = try await shell.prompt(after: /halfway|dropped/)
            #expect(output.contains("dropped"), "\(start)")
            #expect(try await shell.enter("DELETE FROM item;").contains("did not run"), "\(start)")
            #expect(try await shell.enter("ROLLBACK;") == "shop> ", "\(start)")
            #expect(try await shell.enter("UPDATE item SET id = 1 RETURNING id;") == "id\n--\n1\nshop> ", "\(start)")
        }

        @Test(arguments: sampled([true, false]))
        func inputOfFailedTransactionNeverRuns(hasEditor: Bool) async throws {
            try await Node.with { node in
                _ = try await node.sql(Self.rows)
                let shell = try PseudoTerminal(node, hasEditor: hasEditor)
                try await shell.prompt()
                for start in ["START TRANSACTION;", "BEGIN WORK;", "SELECT x; BEGIN;", "SELECT x;\nSAVEPOINT a;"] {
                    try await self.expectNothingRuns(after: start, in: shell)
                }
                for start in ["SELECT x;\n.tables\nBEGIN;", "SELECT x;\n-- Go\nBEGIN;", "SELECT 1 WHERE 1\nBEGIN;"] {
                    try await self.expectNothingRuns(after: start, in: shell)
                }
                for start in ["BEGN;", "BEIGN TRANSACTION;", "BEGINIMMEDIATE;", "SELECT id FROM item\n begin\n;"] {
                    try await self.expectNothingRuns(after: start, in: shell)
                }
                #expect(try await node.sql("SELECT 7 AS begin ORDER BY\nbegin;").output.contains("7"))

                let other = try PseudoTerminal(node, hasEditor: hasEditor)
                try await other.prompt()
                try await other.enter("BEGIN IMMEDIATE;")
                try await shell.enter("PRAGMA busy_timeout = 1;")
                #expect(try await shell.enter("BEGIN IMMEDIATE;").contains("database is locked"))
                try await other.enter("ROLLBACK;")
                #expect(try await shell.enter("DELETE FROM item;").contains("did not run"))
                #expect(try await shell.enter("COMMIT;").contains("nothing was committed"))
                #expect(try await shell.enter("DELETE FROM item RETURNING id;") == "id\n--\n1\nshop> ")
            }
        }

        @Test func inputOfTransactionNeverRunsInNextSession() async throws {
            try await Node.with { home in
                let node = Node(folder: home.folder, address: "127.0.0.1:\(LoopbackPort.unassigned())")
                let arguments = ["node", "--id", "1", "--address", node.address, "--data-dir", node.folder + "/other"]
                var server = try await ChildProcess([Node.program] + arguments).ready()
                defer { server.kill() }
                _ = try await node.sql(Self.rows)
                let shell = try PseudoTerminal(node, hasEditor: true)
                try await shell.prompt()
                server.kill()
                server = try await ChildProcess([Node.program] + arguments).ready()
                try await self.expectNothingRuns(after: "BEGIN;", in: shell)
            }
        }

        @Test func editsLinesAndKeepsPrivateHistory() async throws {
            try await Node.with { node in
                let history = node.folder + "/.dqlite_history"
                try "SELECT 1;\n".write(toFile: history, atomically: false, encoding: .utf8)
                try #require(chmod(history, 0o644) == 0)
                let first = try PseudoTerminal(node, hasEditor: true)
                try await first.prompt()
                // Ctrl-A moves to the start of the line.
                #expect(try await first.enter("'é' AS a;\u{1}SELECT ") == "a\n-\né\nshop> ")
                #expect(try await first.leave(with: ".quit\n") == 0)
                #expect(try String(contentsOfFile: history, encoding: .utf8) == "SELECT 1;\nSELECT 'é' AS a;\n.quit\n")
                #expect(try FileManager.default.attributesOfItem(atPath: history)[.posixPermissions] as? Int == 0o600)

                let second = try PseudoTerminal(node, hasEditor: true)
                try await second.prompt()
                // The up arrow, twice.
                #expect(try await second.enter("\u{1b}[A\u{1b}[A") == "a\n-\né\nshop> ")
                #expect(try await second.leave(with: "\u{4}") == 0)
            }
        }
    }
#endif
