#if os(Linux)
    import Foundation
    import Testing

    /// Runs `dqlite sql` in a terminal.
    @Suite(.serialized, .timeLimit(.minutes(5)))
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
                    try await shell.enter(".format " + format)
                    let output = try await shell.enter("SELECT name FROM item;")
                    #expect(
                        output.contains("[2J") && !output.unicodeScalars.contains { "\u{1b}\u{9b}".contains("\($0)") })
                }
                #expect(try await shell.enter("SELECT json_extract('1', char(27));").contains("\\x1b"))

                #expect(try await shell.enter("BEGIN;") == "shop*> ")
                #expect(try await shell.enter("SELECT x;") == "Error: no such column: x\nshop*> ")
                let conflict = try await shell.enter("INSERT OR ROLLBACK INTO item VALUES (1, 2);")
                #expect(conflict.hasSuffix("\nThe transaction has ended.\nshop> "))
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
