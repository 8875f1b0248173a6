import DqliteSQL

/// Follows a transaction that the program's own SQL has begun on a connection.
///
/// The node's word counts if it gives one, which it cannot with the dqlite encoding. In doubt, the transaction is open.
struct ManualTransaction {
    struct Call {
        fileprivate let number: Int?
        fileprivate let foundNoTransaction: Bool
    }

    /// An open BEGIN or savepoint.
    private struct Level {
        var savepoint: [UInt8]?
        var followsWrites = false
    }

    private var levels: [Level] = [] {
        didSet { if self.levels.isEmpty { self.hasWrites = false } }
    }
    /// Whether a write has succeeded in the transaction, and the program has not tried to end it since.
    private(set) var hasWrites = false {
        didSet { if !self.hasWrites { self.mayHaveCommitted = false } }
    }
    /// Whether a script may have committed these writes and begun another transaction before it failed.
    private(set) var mayHaveCommitted = false
    /// Whether the client has closed the connection although the transaction had writes.
    var hasLostWrites = false
    private var running = 0
    private var begun = 0

    var mayBeOpen: Bool { self.running > 0 || !self.levels.isEmpty }

    static func mayEnd(_ sql: String) -> Bool { SQLText.mayCommit(sql) || SQLText.hasRollback(sql) }

    /// Returns `nil` if a call has nothing to do with a transaction. Otherwise, report its end.
    mutating func begin(_ sql: String) -> Call? {
        let wasOpen: Bool = self.mayBeOpen
        guard wasOpen || SQLText.mayBegin(sql) else { return nil }
        self.running += 1
        self.begun += 1
        return Call(number: self.running == 1 ? self.begun : nil, foundNoTransaction: !wasOpen)
    }

    /// Returns `true` if an open transaction can only be that of this call.
    func belongs(to call: Call) -> Bool { call.foundNoTransaction && call.number == self.begun }

    /// Records statements that have succeeded.
    mutating func succeeded(_ sql: String) {
        for step in SQLTransactionStep.all(in: sql) {
            switch step {
            case .begin:
                self.levels = [Level()]
                self.hasWrites = false
            case .savepoint(let name): self.levels.append(Level(savepoint: name, followsWrites: self.hasWrites))
            case .release(let name):
                guard let index = self.levels.lastIndex(where: { $0.savepoint == name }) else { continue }
                self.levels.removeSubrange(index...)
            case .rollbackTo(let name):
                guard let index = self.levels.lastIndex(where: { $0.savepoint == name }) else { continue }
                self.levels.removeSubrange((index + 1)...)
                self.hasWrites = self.levels[index].followsWrites
            case .commit, .rollback: self.levels = []
            case .write: self.hasWrites = !self.levels.isEmpty
            }
        }
    }

    /// Records a call that has failed.
    ///
    /// - Parameters:
    ///   - mayHaveRun: Whether any of its statements may have had an effect.
    ///   - hasCommitted: Whether it has committed a transaction, or `nil` if the node has not said so.
    mutating func failed(_ sql: String, mayHaveRun: Bool, hasCommitted: Bool?) {
        if hasCommitted == true || Self.mayEnd(sql) && !SQLText.hasSeveralStatements(sql) { self.hasWrites = false }
        // Without a later BEGIN, an open transaction is still the old one, and the node says later whether it has one.
        guard SQLText.mayBegin(sql) else { return }
        if self.hasWrites {
            let steps = SQLTransactionStep.all(in: sql)
            let end = steps.firstIndex { $0 == .begin || self.isEnded(by: $0) }
            // BEGIN fails in a transaction, so the script has not got any further.
            if let end, steps[end] == .begin { return }
            if end == 0, Self.beginsWithEnd(sql) {
                self.hasWrites = false
            } else if let end, steps[end] != .rollback, mayHaveRun, hasCommitted == nil {
                self.mayHaveCommitted = true
            }
        }
        if mayHaveRun { self.levels = [Level()] }
    }

    private func isEnded(by step: SQLTransactionStep) -> Bool {
        guard case .release(let name) = step else { return step == .commit || step == .rollback }
        return self.levels.lastIndex { $0.savepoint == name } == 0
    }

    private static func beginsWithEnd(_ sql: String) -> Bool {
        let keywords: [StaticString] = ["COMMIT", "END", "ROLLBACK", "RELEASE"]
        return SQLText.withBytes(of: sql) { sql in keywords.contains { SQLText.begins(sql, with: $0) } }
    }

    /// - Parameter isOpen: Whether the session had a transaction after the call, or `nil` if the node has not said so.
    mutating func end(_ call: Call, isOpen: Bool?) {
        self.running -= 1
        // Unless the call ran alone, the node may have run another one after it.
        guard let isOpen = call.number == self.begun ? isOpen : true else { return }
        if !isOpen { self.levels = [] } else if self.levels.isEmpty { self.levels = [Level()] }
    }
}
