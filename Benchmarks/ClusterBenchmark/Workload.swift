import ArgumentParser

/// An operation that clients repeat during a round.
enum Workload: String, CaseIterable, ExpressibleByArgument, Sendable {
    case inserts, selects, transactions, bulk, mix, scan
    /// Atomic batches, which C dqlite lacks.
    case batches
    case blobInserts = "blob-inserts"
    case blobReads = "blob-reads"

    static let rowsPerTransaction = 100
    static let rowsPerBatch = 10
    static let blobSize = 1 << 20
    static let blobs = 16

    var title: String {
        switch self {
        case .inserts: "insert one row"
        case .selects: "select one row"
        case .transactions: "transaction, \(Self.rowsPerTransaction) INSERTs"
        case .bulk: "transaction, 1 INSERT of \(Self.rowsPerTransaction)"
        case .batches: "batch of \(Self.rowsPerBatch) INSERTs"
        case .mix: "80% selects, 20% inserts"
        case .scan: "full scan, rows"
        case .blobInserts: "insert a 1 MiB blob"
        case .blobReads: "read a 1 MiB blob"
        }
    }

    // MARK: SQL

    /// The tables that clients write to. A row of `entry` has about 90 bytes. SQLite assigns all keys.
    static let schema = [
        """
        CREATE TABLE IF NOT EXISTS entry (
            id INTEGER PRIMARY KEY, account INTEGER NOT NULL, amount REAL, note TEXT NOT NULL
        )
        """,
        "CREATE TABLE IF NOT EXISTS new_blob (id INTEGER PRIMARY KEY, data BLOB NOT NULL)",
    ]
    static let note = String(repeating: "a note of seventy-two bytes. ", count: 3).prefix(72).description

    /// The statement that a client prepares for writing, or `nil` if it only reads.
    var insert: String? {
        switch self {
        case .inserts, .transactions, .batches, .mix: "INSERT INTO entry (account, amount, note) VALUES (?, ?, ?)"
        // Use two parameters per row, because C dqlite 1.11 accepts at most 255 in a request.
        case .bulk:
            "INSERT INTO entry (account, note) VALUES "
                + repeatElement("(?, ?)", count: Self.rowsPerTransaction).joined(separator: ", ")
        case .blobInserts: "INSERT INTO new_blob (data) VALUES (?)"
        case .selects, .scan, .blobReads: nil
        }
    }

    /// The statement that a client prepares for reading, or `nil` if it only writes.
    var select: String? {
        switch self {
        case .selects, .mix: "SELECT id, name, price FROM item WHERE id = ?"
        case .scan: "SELECT id, name, price FROM item"
        case .blobReads: "SELECT data FROM blob WHERE id = ?"
        case .inserts, .transactions, .bulk, .batches, .blobInserts: nil
        }
    }
}
