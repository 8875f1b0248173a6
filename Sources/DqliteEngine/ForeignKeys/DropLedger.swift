internal import DqliteProtocol
internal import DqliteSQL

/// The rows that DROP TABLE has cost other tables in the open transaction, and that it has not restored (rule 91).
///
/// A migration can count on the actions of foreign keys, and then refill or replace the tables that they have emptied.
/// So only the commit fails. A loss ends as soon as its table has enough rows again, because later statements may then
/// delete some on purpose.
struct DropLedger {
    private struct Loss {
        var rows: RowsAtRisk
        /// Whether a statement has named the table since the last count.
        var wasNamed = true
        /// The connection's total number of changes below which the table cannot have enough rows again. Without this,
        /// a refill row by row would count the table after each row.
        var enoughChanges: Int64 = 0
    }

    /// The maximum number of losses, of which each savepoint keeps a copy.
    static let maximumCount = 100_000

    private var losses: [Loss] = []
    /// The savepoints that have begun since ``isActive`` was set, with the losses before each.
    private var savepoints: [(name: [UInt8], losses: [Loss])] = []
    private var beganWithSavepoint = false
    /// Whether the ledger has to learn of the transaction's savepoints.
    private(set) var isActive = false

    var hasLosses: Bool { !self.losses.isEmpty }

    /// Call this before the DROP TABLE runs. If it fails, or changes nothing, the next count removes the rows again.
    mutating func add(_ rows: [RowsAtRisk]) throws(EngineError) {
        try self.checkSize(adding: rows.count)
        self.losses += rows.map { Loss(rows: $0) }
        self.isActive = true
    }

    func checkSize(adding count: Int = 0) throws(EngineError) {
        guard (self.savepoints.count + 1) * (self.losses.count + count) > Self.maximumCount else { return }
        throw EngineError(
            code: FailureCode.tooBig,
            message: "the transaction has too many savepoints and tables that have lost rows through DROP TABLE; "
                + "their product may be at most \(Self.maximumCount)")
    }

    // MARK: Savepoints

    /// Call this before a SAVEPOINT that begins the transaction. Its RELEASE is a commit.
    mutating func beginWithSavepoint() {
        self.beganWithSavepoint = true
        self.isActive = true
    }

    func isCommit(_ step: SQLTransactionStep) -> Bool {
        guard case .release(let name) = step else { return step == .commit }
        return self.beganWithSavepoint && self.position(of: name) == 0
    }

    /// Follows a statement that has succeeded. A savepoint that is not in the list is older than all losses.
    mutating func follow(_ step: SQLTransactionStep) {
        switch step {
        case .savepoint(let name): self.savepoints.append((name, self.losses))
        case .release(let name): self.savepoints.removeSubrange((self.position(of: name) ?? 0)...)
        case .rollbackTo(let name):
            let position: Int? = self.position(of: name)
            self.losses = position.map { self.savepoints[$0].losses } ?? []
            self.savepoints.removeSubrange((position.map { $0 + 1 } ?? 0)...)
        case .begin, .commit, .rollback, .write: break
        }
    }

    private func position(of name: [UInt8]) -> Int? { self.savepoints.lastIndex { $0.name == name } }

    // MARK: Writes

    /// Forgets the losses that earlier statements have made up for, and notes which tables the next write names.
    ///
    /// - Parameter definitions: The SQL of the views and triggers that the statement uses.
    mutating func willWrite(
        _ statement: Statement, through definitions: [String], on connection: Connection
    ) throws(EngineError) {
        let (words, indirect): ([String], [String]) = (Self.words(of: statement.sql), definitions.flatMap(Self.words))
        let (named, isDefinition): (Set<String>, Bool) = (
            Set(words + indirect), statement.traits.contains(.isDefinition)
        )
        let storesRows: Bool = !isDefinition || words.first == "create" && words.prefix(3).contains("table")
        // An UPDATE also reads its own table, and names each column that it stores.
        let isUpdate: Bool = words.first == "update" || words.first == "with" && named.contains("update")
        let hasQuery: Bool = named.contains("select")
        let direct: [String] = isUpdate ? words.filter { $0 != "*" || hasQuery } : Array(words.drop { $0 != "select" })
        let query: [String] = direct + indirect
        let changes: Int64 = connection.counts.total
        var remaining: [Loss] = []
        for var loss in self.losses {
            let isNamed: Bool = !named.isDisjoint(with: loss.rows.names)
            if isNamed || loss.wasNamed, changes >= loss.enoughChanges {
                switch try loss.rows.state(on: connection) {
                case .complete: continue
                case .gone: loss.enoughChanges = .max
                case .lacks(let count, _): loss.enoughChanges = changes + count
                }
                loss.wasNamed = false
            }
            if isNamed { loss.wasNamed = true }
            if isNamed, isDefinition { loss.enoughChanges = 0 }
            if isNamed, storesRows { loss.rows.follow(copyWith: query) }
            remaining.append(loss)
        }
        self.losses = remaining
    }

    /// Follows a change of the schema that has succeeded.
    mutating func follow(definition statement: Statement) {
        let words: [String] = Self.words(of: statement.sql)
        guard words.first == "alter", words.suffix(3).starts(with: ["rename", "to"]) else { return }
        for index in self.losses.indices {
            self.losses[index].rows.follow(rename: words[words.count - 4], to: words[words.count - 1])
        }
    }

    /// Returns the keywords, names, and asterisks of a statement, in lowercase and without quotes.
    private static func words(of sql: String) -> [String] {
        SQLText.withBytes(of: sql) { sql in
            SQLTokens(sql).compactMap { token in
                // SQLite also accepts a string as the name of a table.
                if token.kind == .quotedName || token.kind == .string {
                    return RowsAtRisk.folded(token.unquoted(in: sql))
                }
                return token.kind == .word || token.isSymbol("*", in: sql) ? RowsAtRisk.folded(sql[token.range]) : nil
            }
        }
    }

    // MARK: The commit

    /// Returns the names of a dropped table and of one that lacks rows because of it, or `nil` if there is none.
    func firstLoss(on connection: Connection) throws(EngineError) -> (dropped: String, table: String)? {
        for rows in self.losses.map(\.rows) {
            switch try rows.state(on: connection) {
            case .lacks(_, let table): return (rows.dropped, table)
            case .gone where rows.wasCopied: return (rows.dropped, rows.names[0])
            case .gone, .complete: break
            }
        }
        return nil
    }
}
