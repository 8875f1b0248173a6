internal import DqliteProtocol
internal import DqliteSQL

/// The rows that DROP TABLE has cost other tables in the open transaction, and that it has not restored (rule 91).
///
/// A migration can count on the actions of foreign keys, and then refill or drop the tables that they have emptied. So
/// only the commit fails. A loss ends as soon as the saved rows are back, because later statements may then delete some
/// on purpose.
///
/// The ledger learns what a statement has done only before the next one, from the database. So it does not matter
/// whether a statement succeeds, fails, or is undone.
struct DropLedger {
    private struct Loss {
        /// The kind of the last statement that can have affected the loss, unless the ledger has looked since.
        enum Event { case drop, definition, write }

        let number: Int
        var rows: RowsAtRisk
        var event: Event? = .drop
        /// The connection's total number of changes below which the rows cannot be back. Without this, a refill row by
        /// row would read the table after each row.
        var enoughChanges: Int64 = 0
        var verdictCount = 0
    }

    /// The maximum number of losses, of which each savepoint keeps a copy.
    static let maximumCount = 100_000

    private var losses: [Loss] = []
    /// The savepoints that have begun since ``isActive`` was set, with the losses before each.
    private var savepoints: [(name: [UInt8], losses: [Loss])] = []
    private var lossCount = 0
    /// The losses on which a statement may have depended. No rollback makes the client forget what it has read.
    private var seen: Set<Int> = []
    /// The tables of the last statement, because a refill row by row repeats it.
    private var last: (sql: String, tables: Bytecode.Tables)?
    private var beganWithSavepoint = false
    /// Whether the ledger has to learn of the transaction's savepoints.
    private(set) var isActive = false

    var hasLosses: Bool { !self.losses.isEmpty }

    /// Call this before the DROP TABLE runs. If it fails, or changes nothing, the next statement finds no loss.
    mutating func add(_ risks: [RowsAtRisk]) throws(EngineError) {
        try self.checkSize(adding: risks.count)
        for rows in risks {
            if let index = self.losses.lastIndex(where: { $0.rows.table.id == rows.table.id }),
                self.losses[index].rows.absorb(rows)
            {
                self.losses[index].event = .drop
            } else {
                self.lossCount += 1
                self.losses.append(Loss(number: self.lossCount, rows: rows))
            }
        }
        self.last = nil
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
            self.last = nil
            self.savepoints.removeSubrange((position.map { $0 + 1 } ?? 0)...)
        case .begin, .commit, .rollback, .write: break
        }
    }

    private func position(of name: [UInt8]) -> Int? { self.savepoints.lastIndex { $0.name == name } }

    // MARK: Statements

    /// Forgets the losses that earlier statements have made up for, and notes what the next one does with the others.
    mutating func willRun(_ statement: Statement, with writer: Writer) throws(EngineError) {
        let connection = writer.connection
        try self.settle(isFinal: false, on: connection)
        guard self.hasLosses else { return }
        let sql = statement.sql
        let isDefinition = statement.traits.contains(.isDefinition)
        var tables = Bytecode.Tables()
        if let last, last.sql.utf8.elementsEqual(sql.utf8) {
            tables = last.tables
        } else if !isDefinition || SQLText.withBytes(of: sql, { SQLText.begins($0, with: "CREATE") }) {
            // ALTER and DROP open tables too, but pass no rows on.
            tables = try writer.tables(of: statement)
        }
        self.last = isDefinition ? nil : (sql, tables)
        for index in self.losses.indices {
            let loss = self.losses[index]
            if !self.seen.contains(loss.number), try loss.rows.isVisible(to: tables, on: connection) {
                self.seen.insert(loss.number)
            }
            try self.losses[index].rows.followCopies(in: tables, on: connection)
            if isDefinition {
                self.losses[index].event = .definition
            } else if statement.traits.contains(.writes), loss.rows.mayBeRefilled(through: tables) {
                self.losses[index].event = .write
            }
        }
    }

    /// Returns a loss that a commit would keep, or `nil` if there is none.
    mutating func firstLoss(on connection: Connection) throws(EngineError) -> RowsAtRisk? {
        try self.settle(isFinal: true, on: connection)
        return self.losses.first?.rows
    }

    private mutating func settle(isFinal: Bool, on connection: Connection) throws(EngineError) {
        let changes = connection.counts.total
        var remaining: [Loss] = []
        for var loss in self.losses {
            let event = loss.event.take()
            if event == .drop, try !loss.rows.measure(on: connection) { continue }
            if event == .drop || event == .definition { try loss.rows.followSchema(on: connection) }
            // The DROP has made no difference if the transaction gives up what it has damaged, and has never seen that.
            if loss.rows.isGone, !self.seen.contains(loss.number) { continue }
            // A rename can give the name of a dropped table to one that has its rows.
            if isFinal || event == .write && changes >= loss.enoughChanges || event == .definition && loss.rows.isGone {
                guard case .lacks(let count) = try loss.rows.verdict(on: connection) else { continue }
                // If the number of missing rows tells nothing, limit the work in another way.
                loss.verdictCount += 1
                loss.enoughChanges = changes + max(count, loss.verdictCount > 64 ? loss.rows.count / 8 : 0)
            }
            remaining.append(loss)
        }
        self.losses = remaining
    }
}
