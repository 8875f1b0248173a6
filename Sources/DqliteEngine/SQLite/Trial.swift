internal import CDqliteSQLite
internal import DqliteSQL

/// A SELECT that shows whether a statement by key can run on the caller's thread (rule 15).
///
/// Unlike a write, it can be stopped without harm if it would wait for the disk or has to be compiled again.
struct Trial {
    let query: Statement
    /// Whether the query reads the statement's row. For an INSERT, it only notices a change of the schema, such as a
    /// new trigger.
    let readsRow: Bool
    /// The number of pairs of an old and a new value with which the query's row ends.
    private var assignments = 0

    /// A SELECT is its own trial.
    init(ofSelect statement: Statement) {
        self.query = statement
        self.readsRow = true
    }

    init?(ofInsertOn connection: Connection) {
        guard let query = Statement.ofEngine("SELECT 1 FROM main.sqlite_master LIMIT 0", on: connection) else {
            return nil
        }
        self.query = query
        self.readsRow = false
    }

    /// Returns `nil` unless a brief SELECT can read the row and compute its new values.
    init?(ofUpdate statement: Statement, on connection: Connection) {
        guard statement.memory <= Connection.maximumBriefValueSize,
            let (sql, assignments) = SQLText.rowQuery(ofUpdate: statement.sql),
            Bytecode.isBrief(sql, as: .select, on: connection) == true,
            let query = Statement.ofEngine(sql, on: connection)
        else { return nil }
        self.query = query
        self.readsRow = true
        self.assignments = assignments
    }

    /// The size of the text and the BLOBs in the current row, in bytes.
    var rowSize: Int { (0..<Int(sqlite3_data_count(self.query.handle))).reduce(0) { $0 + self.size(ofColumn: $1) } }

    /// Whether the UPDATE would lengthen a text or a BLOB of the current row. That often splits a page, for which
    /// SQLite reads neighboring pages that may not be in memory.
    var rowGrows: Bool {
        let end = self.query.columnCount
        return stride(from: end - 2 * self.assignments, to: end, by: 2).contains { old in
            self.size(ofColumn: old + 1) > self.size(ofColumn: old)
        }
    }

    private func size(ofColumn column: Int) -> Int {
        let value = self.query.value(column)
        let type = sqlite3_value_type(value)
        return type == SQLITE_TEXT || type == SQLITE_BLOB ? Int(sqlite3_value_bytes(value)) : 0
    }
}
