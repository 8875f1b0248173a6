/// The transactions that one worker ran, with their outcomes. No other client writes the same rows.
///
/// Each row contains the number of its transaction, so the check can detect partially committed transactions.
struct Model: Sendable {
    enum Outcome: Sendable {
        /// The commit was acknowledged, so all rows must exist.
        case committed
        /// The transaction was rolled back or reported as not committed, so no row may exist.
        case notCommitted
        /// The client did not learn the outcome, for example because it lost the connection. Either all rows exist or
        /// none.
        case unknown
    }

    struct Transaction: Sendable {
        var outcome: Outcome
        /// The number of rows that the transaction inserted.
        var rows: Int
        /// An earlier transaction whose rows this one deleted.
        var deletes: Int64?
        /// Whether the transaction also created a table.
        var createsTable = false
    }

    private(set) var transactions: [Int64: Transaction] = [:]
    /// For each transaction whose rows were deleted, the transaction that deleted them.
    private(set) var deletedBy: [Int64: Int64] = [:]

    mutating func add(_ number: Int64, _ transaction: Transaction) {
        self.transactions[number] = transaction
        if let deleted = transaction.deletes, transaction.outcome != .notCommitted { self.deletedBy[deleted] = number }
    }

    /// Compares the model with the database, and resolves unknown outcomes.
    ///
    /// - Parameters:
    ///   - rows: The number of rows of each transaction in the database.
    ///   - tables: The transactions whose tables exist.
    /// - Returns: The differences.
    mutating func check(rows: [Int64: Int], tables: Set<Int64>) -> [String] {
        var problems: [String] = []
        // Resolve unknown outcomes first, because these transactions may have deleted rows of other transactions.
        for (number, transaction) in self.transactions where transaction.outcome == .unknown {
            // If another transaction deleted the rows of this one, this one was committed. The next loop discards
            // deletions that were not committed.
            let isDeleted = self.deletedBy[number] != nil
            self.transactions[number]!.outcome = rows[number] != nil || isDeleted ? .committed : .notCommitted
        }
        for (deleted, deleter) in self.deletedBy where self.transactions[deleter]!.outcome == .notCommitted {
            self.deletedBy[deleted] = nil
        }
        for (number, transaction) in self.transactions {
            let found = rows[number] ?? 0
            let isDeleted = self.deletedBy[number] != nil
            if found != (transaction.outcome == .committed && !isDeleted ? transaction.rows : 0) {
                problems.append(Self.mismatch(number, transaction, isDeleted: isDeleted, found: found))
            }
            if transaction.createsTable, tables.contains(number) != (transaction.outcome == .committed) {
                problems.append(
                    "transaction \(number) was \(transaction.outcome), but its table "
                        + (tables.contains(number) ? "exists" : "is missing"))
            }
        }
        for number in rows.keys where self.transactions[number] == nil {
            problems.append("the database has rows of transaction \(number), which no client ran")
        }
        return problems
    }

    /// Describes a transaction with the wrong number of rows.
    static func mismatch(_ number: Int64, _ transaction: Transaction, isDeleted: Bool, found: Int) -> String {
        "transaction \(number) was \(transaction.outcome)\(isDeleted ? " and later deleted" : ""), but the "
            + "database has \(found) of its \(transaction.rows) rows"
    }
}

extension Model.Outcome: CustomStringConvertible {
    var description: String {
        switch self {
        case .committed: "committed"
        case .notCommitted: "not committed"
        case .unknown: "of unknown outcome"
        }
    }
}
