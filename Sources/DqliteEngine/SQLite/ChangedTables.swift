internal import DqliteProtocol
internal import DqliteSQL

/// The tables whose rows, names, or existing columns a session may have changed, for `PRAGMA changed_tables`.
///
/// SQLite reports them while it compiles a statement with its triggers. The list begins when the session first sets
/// `foreign_keys`, because SQLite then compiles all statements again.
struct ChangedTables {
    private static let maximumCount = 500
    private static let maximumNameSize = 256

    /// The names, or `nil` if they are not known.
    private var names: Set<String>?
    private var hasBegun = false

    /// Begins the list. It is never empty, so that clients can tell it from the result of an unknown PRAGMA.
    mutating func begin() { if !exchange(&self.hasBegun, with: true) { self.names = ["sqlite_master"] } }

    mutating func insert(_ table: UnsafePointer<CChar>?) {
        guard let count = self.names?.count, let table else { return }
        let name = String(cString: table)
        self.names?.insert(name)
        if count >= Self.maximumCount || name.utf8.count > Self.maximumNameSize { self.names = nil }
    }

    /// Inserts the table of an ALTER TABLE that SQLite has compiled, unless it only adds a column.
    mutating func insert(_ table: String, alteredBy sql: UnsafeRawBufferPointer) {
        let tokens: [SQLToken] = Array(SQLTokens(sql).lazy.drop { $0.kind == .semicolon }.prefix(6))
        let verb: Int = tokens.count == 6 && tokens[3].isSymbol(".", in: sql) ? 5 : 3
        if tokens.count > verb, tokens[verb].isWord("ADD", in: sql) { return }
        table.withCString { self.insert($0) }
    }

    /// A query for the names. It has no rows if they are not known.
    var query: String {
        guard let names = self.names else { return "SELECT '' AS name WHERE 0" }
        let rows: [String] = names.sorted().map { "(\($0.quoted(with: "'")))" }
        return "SELECT column1 AS name FROM (VALUES \(rows.joined(separator: ", ")))"
    }
}
