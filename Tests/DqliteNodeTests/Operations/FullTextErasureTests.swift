import Foundation
import TestSupport
import TestTraits
import Testing

/// Runs the statements that `docs/erasure.md` lists for each kind of full-text table.
@Suite(.exclusive, .timeLimit(.minutes(3))) struct FullTextErasureTests {
    /// Returns the statements of step 3 for the row of the manual's table that begins with a text.
    private func steps(for kind: String) throws -> [String] {
        let url = URL(filePath: #filePath + "/../../../../docs/erasure.md").standardized
        let lines = try String(contentsOf: url, encoding: .utf8).split(separator: "\n")
        let cells = try #require(lines.first { $0.contains("| " + kind) }).split(separator: "|")
        func commands(_ cell: Substring) -> [String] {
            cell.matches(of: /`('[a-z-]+')`/).map { "INSERT INTO search (search) VALUES (\($0.1))" }
        }
        return commands(cells[cells.count - 2]) + ["VACUUM"] + commands(cells[cells.count - 1])
    }

    @Test(arguments: [
        ("Has its own text", "id INTEGER PRIMARY KEY, ", ""),
        ("Indexes a table with an", "id INTEGER PRIMARY KEY, ", ", content = note"),
        ("Indexes any other table", "", ", content = note"),
        ("Is contentless", "id INTEGER PRIMARY KEY, ", ", content = ''"),
    ])
    func wordIsGoneAndSearchesKeepTheirRows(kind: String, key: String, content: String) async throws {
        let deletion: [String] = [
            "CREATE TABLE note (\(key)owner, body)", "CREATE VIRTUAL TABLE search USING fts5(body\(content))",
            "INSERT INTO note (owner, body) VALUES ('a', 'diary'), ('b', 'tax return'), ('c', 'holiday plans')",
            "INSERT INTO search (rowid, body) SELECT rowid, body FROM note",
            content.isEmpty
                ? "DELETE FROM search WHERE rowid = 1"
                : "INSERT INTO search (search, rowid, body) VALUES ('delete', 1, 'diary')",
            "DELETE FROM note WHERE owner = 'a'",
        ]
        func owners(in file: String) throws -> [[String]] {
            try ["diary", "tax", "holiday"].map {
                try PlainSQLite.rows(
                    in: file, "SELECT owner FROM note WHERE rowid IN (SELECT rowid FROM search('\($0)'))")
            }
        }
        try await StoppedNode.with(logged: deletion) { node in
            let expected: [[String]] = try owners(in: node.oracle)
            #expect(try expected == [[], ["b"], ["c"]] && Data(node.read("databases/test")).has("diary"))
            try await node.run(try self.steps(for: kind))
            #expect(try !Data(node.read("databases/test")).has("diary"))
            #expect(try owners(in: node.file) == expected)
        }
    }
}
