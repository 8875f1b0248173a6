import DqliteProtocol
import DqliteWire

@testable import DqliteEngine

extension EngineError {
    /// Whether the engine has refused the loss of rows through DROP TABLE.
    var refusesDrop: Bool { self.code == 787 && self.message.hasPrefix("FOREIGN KEY constraint failed: DROP TABLE") }
}

extension TestSession {
    /// Runs statements as an atomic batch. The session must have the protobuf encoding.
    func batch(_ statements: [String]) throws {
        let batch = AtomicBatchRequest(statements: statements.map { BatchStatement(sql: $0) })
        var context = RequestContext()
        context.isBatch = true
        let sink = CollectingSink()
        self.session.run(.querySQL, revision: 0, request: Bytes(batch.protobufBytes()), context: context, sink: sink)
        _ = try self.rows(of: sink)
    }

    func content(of schema: String = "main") throws -> [[Value]] {
        try allRows(of: schema) { try self.query($0).rows }
    }
}

extension PlainConnection {
    /// Returns a database in memory that has run these statements.
    static func after(_ statements: [String]) throws -> PlainConnection {
        let connection = try PlainConnection(path: ":memory:")
        for sql in statements { try connection.rows(sql) }
        return connection
    }

    @discardableResult func rows(_ sql: String) throws -> [[Value]] {
        switch self.run(RandomStatement(sql: sql, returnsRows: true)) {
        case .rows(let rows): return rows.rows
        case .result: return []
        case .failure(let code, let message): throw EngineError(code: code, message: message)
        }
    }

    func content(of schema: String = "main") throws -> [[Value]] { try allRows(of: schema) { try self.rows($0) } }
}

/// Returns the name and the rows of each table.
private func allRows(of schema: String, _ query: (String) throws -> [[Value]]) throws -> [[Value]] {
    try query("SELECT name FROM \(schema).sqlite_master WHERE type = 'table' ORDER BY 1").flatMap { row -> [[Value]] in
        guard case .text(let name) = row[0] else { return [] }
        return try [row] + query("SELECT * FROM \(schema).\(name.quoted()) ORDER BY 1")
    }
}
