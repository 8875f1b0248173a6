// The compiler names the remedy for common mistakes. Warnings count as errors here.

import DqliteClient

enum Color: String { case red }

func mistakes(_ database: DqliteClient, mail: String, id: Int) async throws {
    // error: is unavailable: Interpolate values into the SQL
    try await database.execute("UPDATE u SET mail = ? WHERE id = 1", mail)
    // error: is unavailable: Interpolate values into the SQL
    try await database.execute("UPDATE u SET mail = ? WHERE id = ?", mail, id)
    // error: is unavailable: Interpolate values into the SQL
    _ = try await database.query("SELECT id FROM u WHERE mail = ?", "old")
    // error: is unavailable: Interpolate values into the SQL
    try await database.execute("DELETE FROM u WHERE id = ?", [1])
    // error: is unavailable: Interpolate values into the SQL
    _ = try await database.query("SELECT 1 FROM u WHERE id = ? AND mail = ?", id, mail)

    let sql = "DELETE FROM u"
    // error: is unavailable: Declare the SQL as a 'DqliteQuery'
    try await database.execute(sql)
    // error: is unavailable: Declare the SQL as a 'DqliteQuery'
    _ = try await database.query(sql)

    // error: is unavailable: Conform the type to 'DqliteCodable'
    try await database.execute("UPDATE u SET color = \(Color.red)")
    // error: is unavailable: Conform the type to 'DqliteCodable'
    _ = try await database.value("SELECT 1 FROM u WHERE color = \(Color.red)", as: Int.self)
}

// error: type 'Title' does not conform to protocol 'DqliteRecord'
// error: 'init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError)'
struct Title: DqliteRecord {
    init(from row: inout DqliteRowDecoder) throws {}
}

// The declarations that give these messages must not hide those of a program.

protocol Empty { init() }

extension Empty {
    init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError) { self.init() }
}

struct Nothing: Empty, DqliteRecord {}

func wrapper(_ database: DqliteClient, _ query: DqliteQuery, file: String = #fileID, line: Int = #line) async throws {
    _ = try await database.execute(query, options: .defaults, file: file, line: line)
    try await database.execute(query, fileID: file, line: line)
}
