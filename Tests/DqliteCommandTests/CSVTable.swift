import Foundation
import NodeProcess
import Testing

/// Checks that a file gives the rows that plain SQLite stores for its meaning, or an error.
struct CSVTable {
    let node: Node
    let columns: String
    /// The expression by which the test compares a row.
    let row: String
    /// Whether the import creates the table.
    var isNew = false

    private var create: String { "CREATE TABLE t (\(self.columns));" }
    private var select: String { "SELECT group_concat(\(self.row), ' ') FROM t;" }

    private func load(_ text: String, _ options: String) async throws -> Node.Ended {
        let script =
            "BEGIN; \(self.isNew ? "" : self.create)\n.import \(options) /dev/stdin t\n\(self.select) ROLLBACK"
        return try await self.node.sql("--no-header", "--format", "list", script, input: text.utf8)
    }

    func expect(
        _ text: String, _ options: String = "", stores values: String, reporting report: String = "imported",
        sourceLocation: SourceLocation = #_sourceLocation
    ) async throws {
        let expected = try plainSQLite(self.create + "INSERT INTO t VALUES \(values);" + self.select)
        let ended = try await self.load(text, options)
        #expect(
            ended.output == expected + "\n" && ended.errors.contains(report), "\(ended)",
            sourceLocation: sourceLocation)
    }

    func expect(
        _ text: String, _ options: String = "", failsIn line: Int, _ cause: String,
        sourceLocation: SourceLocation = #_sourceLocation
    ) async throws {
        let ended = try await self.load(text, options)
        let parts = [cause, "line \(line)\n", "no row was imported"]
        #expect(
            ended.status == 1 && parts.allSatisfy { ended.errors.contains($0) }, "\(ended)",
            sourceLocation: sourceLocation)
    }

    static func people(_ node: Node, isNew: Bool = false) -> CSVTable {
        CSVTable(
            node: node, columns: "name TEXT, email TEXT, city TEXT", row: "quote(name) || quote(email) || quote(city)",
            isNew: isNew)
    }

    static func amounts(_ node: Node, _ type: String) -> CSVTable {
        CSVTable(node: node, columns: "name TEXT, n \(type)", row: "quote(name) || quote(n)")
    }
}
