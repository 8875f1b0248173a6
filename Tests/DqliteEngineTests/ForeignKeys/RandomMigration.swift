import DqliteProtocol
import TestSupport

@testable import DqliteEngine

/// Generates migrations, and learns from two connections of plain SQLite what the engine has to do with them.
///
/// Both connections run each statement. On `actual`, DROP TABLE runs the actions of keys. On `intact`, it does so only
/// if the migration has saved all tables first. A commit has to fail if their rows differ. Otherwise, it has to
/// succeed, unless ``mayBeRefused`` is set.
struct RandomMigration {
    enum Scope: CaseIterable { case none, transaction, savepoint, batch }

    enum Outcome: Equatable {
        case succeeds
        case losesRows
        case fails(code: UInt64)
    }

    var random: SeededRandom
    let schema: String
    /// The statements of the last migration. Only the last one can have failed.
    private(set) var statements: [String] = []
    private(set) var outcome = Outcome.succeeds
    private(set) var sessionHasKeys = true
    let actual: PlainConnection
    private let intact: PlainConnection
    private var savepoints: [String] = []
    /// Whether the transaction has used tables while rows were lost, or has relied on an incomplete copy. Its rows can
    /// then be right by chance.
    private(set) var mayBeRefused = false
    /// Whether a rebuild is running that has saved all tables.
    private var hasSavedAll = false
    /// The statement that commits the migration, if only ``end(isRefused:)`` can tell whether it runs.
    private var openCommit: String?
    private var names = 0

    init(seed: UInt64) throws {
        self.random = SeededRandom(seed: seed)
        self.schema = seed % 5 == 0 ? "temp" : "main"
        self.actual = try PlainConnection.after([])
        self.intact = try PlainConnection.after([])
    }

    mutating func createTables() {
        for table in 0..<4 {
            var columns = ["id INTEGER PRIMARY KEY"]
            for column in ["p", "q"] {
                let parent = self.random.below(table + (table == 0 || self.random.once(in: 8) ? 1 : 0))
                let action = self.random.pick(
                    Array(repeating: "CASCADE", count: 6) + ["SET NULL", "SET NULL", "SET NULL", "SET DEFAULT"]
                        + ["SET DEFAULT", "NO ACTION", "RESTRICT"])
                let timing =
                    self.random.chance(action == "SET DEFAULT" ? 90 : 30) ? "DEFERRABLE INITIALLY DEFERRED" : ""
                let hasKey = self.random.chance(table == 0 ? 5 : column == "p" ? 95 : 25)
                columns.append(
                    "\(column) DEFAULT 1 " + (hasKey ? "REFERENCES t\(parent) ON DELETE \(action) \(timing)" : ""))
            }
            let layout = self.random.once(in: 3) ? "WITHOUT ROWID" : ""
            self.run("CREATE TABLE \(self.schema).t\(table) (\(columns.joined(separator: ", "))) \(layout)")
            let keys = self.random.once(in: 6) ? ["NULL"] : ["1", "2", "3", "NULL"]
            let rows = (1...3).map { "(\($0), \(self.random.pick(keys)), \(self.random.pick(keys)))" }
            self.run("INSERT INTO t\(table) VALUES \(rows.joined(separator: ", "))")
        }
    }

    mutating func migrate(in scope: Scope) throws {
        self.statements = []
        self.outcome = .succeeds
        self.savepoints = scope == .savepoint ? ["a"] : []
        self.mayBeRefused = false
        if scope != .none { self.run(scope == .savepoint ? "SAVEPOINT a" : "BEGIN") }
        for _ in 0...self.random.below(4) {
            try self.step(
                hasSavepoints: scope == .transaction || scope == .savepoint, keeping: scope == .savepoint ? 1 : 0)
        }
        if scope != .none {
            self.run(
                scope == .savepoint && self.savepoints.lastIndex(of: "a") == 0 ? "RELEASE a" : "COMMIT", commits: true)
        }
    }

    /// Call this when the engine has run the migration.
    mutating func end(isRefused: Bool) throws {
        if let sql = self.openCommit.take() {
            if isRefused { self.outcome = .losesRows } else { self.execute(sql) }
        }
        for connection in [self.actual, self.intact] where connection.isInTransaction {
            try connection.rows("ROLLBACK")
        }
        self.actual.hasKeys = self.sessionHasKeys
    }

    // MARK: Steps

    private func texts(_ sql: String, on connection: PlainConnection? = nil) throws -> [String] {
        try (connection ?? self.actual).rows(sql).compactMap { if case .text(let text) = $0[0] { text } else { nil } }
    }

    private var hasLoss: Bool {
        (try? self.actual.content(of: self.schema) == self.intact.content(of: self.schema)) != true
    }

    private mutating func step(hasSavepoints: Bool, keeping outer: Int) throws {
        let list = "FROM \(self.schema).sqlite_master WHERE type = 'table'"
        let tables = try self.texts("SELECT name \(list) ORDER BY name")
        // Without keys, `intact` would not notice that a later step corrects a violation.
        guard self.outcome == .succeeds, !tables.isEmpty, !self.intact.hasDeferredViolation else { return }
        let table = self.random.pick(tables)
        switch self.random.below(19) {
        case 0..<7:
            if self.hasLoss { self.mayBeRefused = true }
            let definition = try self.texts("SELECT substr(sql, instr(sql, '(')) \(list) AND name = '\(table)'")[0]
            let saved = self.random.once(in: 2) ? tables.filter { _ in self.random.chance(90) } : []
            let filter = self.random.once(in: 4) ? self.random.pick(["WHERE id > 1", "LIMIT 2", "WHERE p"]) : ""
            for name in saved {
                self.run("CREATE TABLE \(self.schema).saved_\(name) AS SELECT * FROM \(name) \(filter)")
            }
            let seeds = saved == tables && filter.isEmpty && !self.hasLoss && self.random.once(in: 3)
            if seeds || !filter.isEmpty { self.mayBeRefused = true }
            self.hasSavedAll = seeds
            self.rebuild(table, definition)
            if seeds { self.seed(self.random.pick(tables)) }
            for name in saved {
                self.run("INSERT OR IGNORE INTO \(name) SELECT * FROM saved_\(name)")
                self.run("UPDATE \(name) SET (p, q) = (s.p, s.q) FROM saved_\(name) AS s WHERE s.id = \(name).id")
                self.run("DROP TABLE saved_\(name)")
            }
            self.hasSavedAll = false
            if self.random.once(in: 3) { for name in tables { self.seed(name) } }
        case 7, 8:
            self.run("DROP TABLE \(table)")
        case 14, 15:
            self.seed(table)
        case 16...:
            try self.moveThroughClient(table)
        case 9:
            if !self.hasLoss { self.run("DELETE FROM \(table) WHERE id > \(self.random.below(3))") }
        case 10:
            self.names += 1
            self.run("ALTER TABLE \(table) RENAME TO \(table)_\(self.names)")
        default:
            guard hasSavepoints else { return }
            let name = self.random.pick(["a", "b"])
            self.savepoints.append(name)
            self.run("SAVEPOINT \(name)")
            for _ in 0...self.random.below(2) {
                try self.step(hasSavepoints: self.random.once(in: 2), keeping: self.savepoints.count)
            }
            guard let position = self.savepoints.lastIndex(of: name), position >= outer, self.random.chance(80) else {
                return
            }
            let isKept = self.random.once(in: 2)
            self.savepoints.removeSubrange((isKept ? position : position + 1)...)
            self.run("\(isKept ? "RELEASE" : "ROLLBACK TO") \(name)")
        }
    }

    /// Inserts rows that refer to others, or fills the keys that are NULL.
    private mutating func seed(_ table: String) {
        if self.hasLoss { self.mayBeRefused = true }
        self.names += 1
        let rows = (1...3).map { "(\(10 * self.names + $0), 1, 1)" }.joined(separator: ", ")
        let backfill = "UPDATE \(table) SET p = ifnull(p, 2), q = ifnull(q, 2)"
        self.run(self.random.once(in: 2) ? "INSERT INTO \(table) VALUES \(rows)" : backfill)
    }

    /// Reads a table, and stores its rows in a new one that replaces it. Each connection stores what it has returned.
    private mutating func moveThroughClient(_ table: String) throws {
        if self.hasLoss { self.mayBeRefused = true }
        self.names += 1
        let other = "m\(self.names)"
        let query = "SELECT format('(%d, %s, %s)', id, quote(p), quote(q)) FROM \(table)"
        func insert(from connection: PlainConnection) throws -> String {
            let rows = try ["(0, 1, 1)"] + self.texts(query, on: connection)
            return "INSERT OR IGNORE INTO \(other) VALUES \(rows.joined(separator: ", "))"
        }
        let (actual, intact) = (try insert(from: self.actual), try insert(from: self.intact))
        self.run(query)
        self.run("CREATE TABLE \(self.schema).\(other) (id INTEGER PRIMARY KEY, p, q)")
        self.run(actual, onIntact: intact)
        self.run("DROP TABLE \(table)")
    }

    private mutating func rebuild(_ table: String, _ definition: String) {
        self.names += 1
        let (other, create) = ("x\(self.names)", "CREATE TABLE \(self.schema).")
        let ways = [
            [
                "\(create)\(other) \(definition)", "INSERT INTO \(other) SELECT * FROM \(table)", "DROP TABLE \(table)",
                "ALTER TABLE \(other) RENAME TO \(table)",
            ],
            [
                "\(create)\(other) AS SELECT * FROM \(table)", "DROP TABLE \(table)", "\(create)\(table) \(definition)",
                "INSERT INTO \(table) SELECT * FROM \(other)", "DROP TABLE \(other)",
            ],
            [
                "ALTER TABLE \(table) RENAME TO \(other)", "\(create)\(table) \(definition)",
                "INSERT INTO \(table) SELECT * FROM \(other)", "DROP TABLE \(other)",
            ],
        ]
        for sql in ways[self.random.pick([0, 0, 0, 1, 1, 1, 2])] { self.run(sql) }
    }

    // MARK: Statements

    /// Runs a statement unless an earlier one has failed, and sometimes a PRAGMA before it.
    private mutating func run(_ sql: String, onIntact other: String? = nil, commits: Bool = false) {
        let mayHavePragma = self.names > 0 && !sql.hasPrefix("BEGIN")
        if self.outcome == .succeeds, mayHavePragma, self.random.once(in: 12) { self.setKeys(self.random.chance(55)) }
        guard self.outcome == .succeeds else { return }
        self.statements.append(sql)
        if commits, self.hasLoss {
            self.outcome = .losesRows
        } else if commits, self.mayBeRefused {
            self.openCommit = sql
        } else {
            self.execute(sql, onIntact: other)
        }
    }

    private mutating func execute(_ sql: String, onIntact other: String? = nil) {
        let isAlone = sql.hasPrefix("DROP") && !self.actual.isInTransaction
        self.intact.hasKeys = self.actual.hasKeys && (sql.hasPrefix("DELETE") || self.hasSavedAll && !isAlone)
        do {
            for sql in isAlone ? ["BEGIN", sql, "COMMIT"] : [sql] {
                if isAlone, sql == "COMMIT", self.hasLoss {
                    self.outcome = .losesRows
                    return
                }
                try self.actual.rows(sql)
                try self.intact.rows(other ?? sql)
            }
        } catch {
            self.outcome = .fails(code: (error as? EngineError)?.code ?? 0)
        }
    }

    private mutating func setKeys(_ isOn: Bool) {
        self.statements.append("PRAGMA foreign_keys = \(isOn ? "ON" : "OFF")")
        if !self.actual.isInTransaction { self.sessionHasKeys = isOn }
        if !isOn, self.actual.hasKeys, self.actual.hasDeferredViolation {
            self.outcome = .fails(code: 787)
            return
        }
        self.actual.hasKeys = isOn && self.sessionHasKeys
    }
}
