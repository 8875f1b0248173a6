/// The rows of one table that a DROP TABLE of another one can delete or change through a foreign key (rule 91).
///
/// Before SQLite drops a table, it deletes its rows, and runs the actions of the keys that refer to them. This value
/// has a digest of the rows from before that. With it, it recognizes a table in which the transaction has saved them,
/// however that copy was made, and so needs to know nothing about the statements before the DROP.
struct RowsAtRisk {
    /// The tables that SQLite has reported while it compiled a DROP TABLE.
    struct Drop {
        struct Table: Hashable {
            var schema: String
            /// Bytes, because Swift takes some names for equal that SQLite does not.
            var name: [UInt8]
        }

        var table: Table
        /// The other tables that the actions of keys and their triggers change, and whether they delete rows there.
        var changes: [Table: Bool] = [:]
    }

    enum Verdict {
        /// The loss is over.
        case settled
        /// The transaction has to change at least so many rows to end it.
        case lacks(Int64)
    }

    /// The effect of the DROP, and the steps that the transaction has taken to undo it.
    private struct Damage {
        let digest: TableDigest
        let lacksRows: Bool
        /// The positions of the keys' columns that have changed.
        let columns: [Int]
        /// Whether each table that a statement has opened since had the rows at that time.
        var isCopy: [StoredTable.ID: Bool] = [:]
        var hasReadCopy = false
        /// The tables that a statement has written while it read a copy.
        var refilled: Set<StoredTable.ID> = []
    }

    /// The name of the table whose DROP has caused the loss.
    let dropped: String
    /// The table with its latest name.
    private(set) var table: StoredTable
    private var exists = true
    /// The names of the columns before the DROP. All positions refer to this list.
    private let columns: [String]
    /// The names that they have now, or `nil` for those that ALTER TABLE has dropped.
    private var names: [String?]
    /// The columns that the table has now, including new ones.
    private var layout: [String]
    private let primaryKey: [Int]
    /// The columns that actions can change. If there are none, only a trigger deletes rows.
    private var keys: Set<Int>
    private var mayDelete: Bool
    private let before: TableDigest
    /// This is `nil` until ``measure(on:)``.
    private var damage: Damage?

    var count: Int64 { self.before.count }

    /// Whether the transaction has dropped all that the DROP has damaged: the table, or the columns.
    var isGone: Bool {
        guard self.exists, let damage else { return !self.exists }
        return !damage.lacksRows && damage.columns.allSatisfy { self.names[$0] == nil }
    }

    // MARK: The DROP

    /// Returns the rows that a DROP TABLE puts at risk.
    static func all(of drop: Drop, on connection: Connection) throws(EngineError) -> [RowsAtRisk] {
        func filled(_ table: Drop.Table) throws(EngineError) -> StoredTable? {
            let name = String(decoding: table.name, as: UTF8.self)
            guard let table = try StoredTable.named(name, of: table.schema, in: connection) else { return nil }
            return try table.count(upTo: 1, in: connection) > 0 ? table : nil
        }
        guard !drop.changes.isEmpty, let parent = try filled(drop.table) else { return [] }
        let parents = Set(([drop.table] + drop.changes.keys).map { StoredTable.folded($0.name) })
        var all: [RowsAtRisk] = []
        for (child, deletes) in drop.changes.sorted(by: { $0.key.name.lexicographicallyPrecedes($1.key.name) }) {
            guard let table = try filled(child) else { continue }
            let keys = try table.columns(referringTo: parents, in: connection)
            guard deletes || !keys.isEmpty else { continue }
            all.append(try RowsAtRisk(in: table, keys: keys, mayDelete: deletes, dropped: parent.name, on: connection))
        }
        return all
    }

    private init(
        in table: StoredTable, keys: [String], mayDelete: Bool, dropped: String, on connection: Connection
    ) throws(EngineError) {
        let columns = try table.columns(in: connection)
        let names = columns.map { $0.name }
        let primaryKey = columns.indices.filter { columns[$0].isPrimary }
        self.before = try TableDigest(of: table, columns: names, key: primaryKey, on: connection)
        self.dropped = dropped
        self.table = table
        self.columns = names
        self.names = names
        self.layout = names
        self.primaryKey = primaryKey
        self.keys = Set(names.indices.filter { keys.contains(names[$0]) })
        self.mayDelete = mayDelete
    }

    /// Takes on the risk of a later DROP if the table has not changed in between, because one copy then serves both.
    mutating func absorb(_ later: RowsAtRisk) -> Bool {
        guard self.exists, self.table.id == later.table.id, self.names == later.names,
            self.damage?.digest == later.before
        else { return false }
        self.keys.formUnion(later.keys)
        if later.mayDelete { self.mayDelete = true }
        return true
    }

    /// Finds out what a DROP has done. Call this before another statement runs.
    ///
    /// - Returns: `false` if the table has lost nothing.
    mutating func measure(on connection: Connection) throws(EngineError) -> Bool {
        let digest = try self.digest(on: connection)
        if digest == self.damage?.digest { return true }
        let columns = self.keys.filter { digest.columns[$0] != self.before.columns[$0] }.sorted()
        // A trigger can insert as many rows as it deletes.
        let lacksRows = digest.count < self.count || self.mayDelete && columns.isEmpty && digest != self.before
        self.damage = Damage(digest: digest, lacksRows: lacksRows, columns: columns)
        return lacksRows || !columns.isEmpty
    }

    private func digest(on connection: Connection) throws(EngineError) -> TableDigest {
        try TableDigest(of: self.table, columns: self.names, key: self.primaryKey, on: connection)
    }

    // MARK: Later statements

    /// Follows a CREATE, ALTER, or DROP. Call this after each one, before a new table can get the ID of a dropped one.
    mutating func followSchema(on connection: Connection) throws(EngineError) {
        guard let damage else { preconditionFailure("the loss was not measured") }
        for id in damage.refilled.union(damage.isCopy.filter(\.value).keys) {
            guard try StoredTable.with(id, in: connection) == nil else { continue }
            self.damage?.isCopy[id] = false
            self.damage?.refilled.remove(id)
        }
        guard self.exists, let table = try StoredTable.with(self.table.id, in: connection) else {
            self.exists = false
            return
        }
        let old = self.layout
        let new = try table.columns(in: connection).map { $0.name }
        // One statement renames, adds, or drops a column.
        self.names = self.names.map { name -> String? in
            guard let name, let position = old.firstIndex(of: name) else { return nil }
            return new.count == old.count ? new[position] : new.contains(name) ? name : nil
        }
        self.layout = new
        self.table = table
    }

    /// Returns `true` if the result or the effect of a statement can depend on the loss.
    func isVisible(to tables: Bytecode.Tables, on connection: Connection) throws(EngineError) -> Bool {
        guard self.exists, let damage else { return false }
        if self.table.isVirtual { return tables.hasVirtualTable }
        guard let use = tables.uses[self.table.id] else { return false }
        guard !damage.lacksRows, let fields = use.fields else { return true }
        return try self.table.exposes(damage.columns.compactMap { self.names[$0] }, through: fields, in: connection)
    }

    /// Notes whether a statement that is about to run reads a copy of the rows, and where it can put them.
    mutating func followCopies(in tables: Bytecode.Tables, on connection: Connection) throws(EngineError) {
        guard var damage else { preconditionFailure("the loss was not measured") }
        let written = tables.uses.filter(\.value.isWritten).keys
        for (id, use) in tables.uses where !self.exists || id != self.table.id {
            // A table is judged when it is first opened, so the transaction may then adapt its copy with an UPDATE.
            if damage.isCopy[id] == nil { damage.isCopy[id] = try self.hasRows(use.table, on: connection) }
            guard damage.isCopy[id] == true, use.isRead, !use.isWritten,
                !damage.hasReadCopy || !damage.refilled.isSuperset(of: written)
            else { continue }
            if try use.table.count(upTo: self.count, in: connection) < self.count {
                damage.isCopy[id] = false
            } else {
                damage.hasReadCopy = true
                damage.refilled.formUnion(written)
            }
        }
        self.damage = damage
    }

    /// Returns `true` if another table has exactly the rows from before the DROP, in columns with the same names, or in
    /// the same order.
    private func hasRows(_ other: StoredTable, on connection: Connection) throws(EngineError) -> Bool {
        guard try other.count(upTo: self.count + 1, in: connection) == self.count else { return false }
        let layout = try other.columns(in: connection).map { $0.name }
        var orders: [[String?]] = []
        if self.needed.allSatisfy({ layout.contains(self.columns[$0]) }) {
            orders.append(self.columns.map { layout.contains($0) ? $0 : nil })
        }
        if layout.count == self.columns.count, layout != self.columns { orders.append(layout) }
        for names in orders {
            let digest = try TableDigest(of: other, columns: names, key: self.primaryKey, on: connection)
            if self.isLikeBefore(digest) { return true }
        }
        return false
    }

    /// The columns that a copy needs. If only values are lost, the primary key tells to which rows they belong.
    private var needed: [Int] {
        guard let damage, !damage.lacksRows, !self.primaryKey.isEmpty else { return Array(self.columns.indices) }
        return self.primaryKey + damage.columns
    }

    private func isLikeBefore(_ digest: TableDigest) -> Bool {
        guard !self.primaryKey.isEmpty else { return digest == self.before }
        return digest.count == self.count && self.needed.allSatisfy { digest.columns[$0] == self.before.columns[$0] }
    }

    // MARK: The end of the loss

    /// Returns `false` if a write with these tables certainly brings no rows back.
    func mayBeRefilled(through tables: Bytecode.Tables) -> Bool {
        !self.exists || self.table.isVirtual || tables.uses[self.table.id]?.isWritten == true
    }

    /// Tells whether the saved rows are back in the table, or in the one that has taken its name.
    ///
    /// A statement that takes them from the copy may convert them, so their number decides. On any other way, such as
    /// through the client, the same rows have to return.
    func verdict(on connection: Connection) throws(EngineError) -> Verdict {
        guard let damage else { preconditionFailure("the loss was not measured") }
        guard self.exists else {
            guard let heir = try StoredTable.named(self.table.name, of: self.table.id.schema, in: connection) else {
                return .lacks(0)
            }
            let missing = try self.count - heir.count(upTo: self.count, in: connection)
            if missing > 0 { return .lacks(missing) }
            if damage.refilled.contains(heir.id) { return .settled }
            return try self.hasRows(heir, on: connection) ? .settled : .lacks(0)
        }
        // A trigger that deletes rows, as from a full-text index, usually has a counterpart that inserts them again.
        guard damage.hasReadCopy || self.keys.isEmpty else { return .lacks(0) }
        let digest = try self.digest(on: connection)
        if self.isLikeBefore(digest) { return .settled }
        let columns = damage.columns.filter { self.names[$0] != nil }
        let missing = columns.reduce(self.count - digest.count) { missing, column in
            max(missing, self.before.columns[column].count - digest.columns[column].count)
        }
        // If SET DEFAULT has stored another value than NULL, no number shows whether all values are back.
        let isCountable =
            damage.lacksRows || columns.allSatisfy { damage.digest.columns[$0].count < self.before.columns[$0].count }
        return missing <= 0 && isCountable && damage.refilled.contains(self.table.id) ? .settled : .lacks(missing)
    }
}
