import TestSupport

/// The requests of a unit, and the way to send them.
package struct SQLPlan: Hashable, Sendable {
    package enum Form: Hashable, Sendable {
        case single
        /// The requests begin and end a transaction themselves. After a failure, ROLLBACK replaces the rest.
        case manual
        /// The requests run in the closure of a transaction, which continues after errors.
        case closure(isDeferred: Bool, commits: Bool)
        /// Queries, and a batch that the closure of an optimistic transaction collects before it returns or throws.
        case optimistic(commits: Bool)
    }

    package var form: Form
    package var requests: [SQLRequest]

    package init(_ form: Form = .single, _ requests: [SQLRequest]) { (self.form, self.requests) = (form, requests) }
}

/// Generates SQL for ``SQLChecker``.
///
/// Every change of the database reaches the journal, through a trigger or through a mark in its transaction. The
/// results depend only on the state and on the session, and most of them reveal the state, even errors and counts.
package struct SQLGenerator: Sendable {
    /// The statements that create the database. Running them again changes nothing.
    package static let schema = """
        CREATE TABLE IF NOT EXISTS journal (version INTEGER PRIMARY KEY, unit);
        CREATE TABLE IF NOT EXISTS parent (id INTEGER PRIMARY KEY, name TEXT UNIQUE,
            amount NOT NULL CHECK (amount >= 0), unit);
        CREATE TABLE IF NOT EXISTS child (id PRIMARY KEY, parent REFERENCES parent ON DELETE CASCADE, unit)
            WITHOUT ROWID;
        CREATE TABLE IF NOT EXISTS removal AS SELECT 0 AS count;
        CREATE VIEW IF NOT EXISTS newest AS SELECT coalesce(max(version), 0) AS version FROM journal;
        CREATE VIEW IF NOT EXISTS trash AS SELECT id, unit FROM parent;
        CREATE TRIGGER IF NOT EXISTS added AFTER INSERT ON parent BEGIN \(Self.copy) END;
        CREATE TRIGGER IF NOT EXISTS changed AFTER UPDATE OF unit ON parent BEGIN \(Self.copy) END;
        CREATE TRIGGER IF NOT EXISTS born AFTER INSERT ON child BEGIN \(Self.copy) END;
        CREATE TRIGGER IF NOT EXISTS moved AFTER UPDATE ON child BEGIN \(Self.copy) END;
        CREATE TRIGGER IF NOT EXISTS removed AFTER DELETE ON parent BEGIN UPDATE removal SET count = count + 1; END;
        CREATE TRIGGER IF NOT EXISTS discarded INSTEAD OF INSERT ON trash
            BEGIN DELETE FROM parent WHERE id = NEW.id; \(Self.copy) END;
        CREATE TRIGGER IF NOT EXISTS guarded BEFORE UPDATE OF unit ON parent WHEN NEW.amount > 40
            BEGIN SELECT RAISE(ABORT, 'too much'); END
        """
    package static let journal = "SELECT unit FROM journal ORDER BY version"
    /// Tells all states apart.
    package static let poll = SQLPlan(.single, [.query(SQLStatement(.read, "SELECT version FROM newest"))])
    /// Changes only the version.
    package static let tick = SQLPlan(.single, [.execute(SQLStatement(.write, Self.mark.sql))])
    /// Reads everything but the journal.
    package static let dump = SQLPlan(
        .closure(isDeferred: true, commits: true),
        (["parent", "child", "removal", "extra", "pragma_user_version"].map { "SELECT * FROM \($0) ORDER BY 1" }
            + ["SELECT name, sql FROM sqlite_schema ORDER BY name", "PRAGMA integrity_check"])
            .map { .query(SQLStatement(.read, $0)) })

    private static let copy = "INSERT INTO journal (unit) VALUES (NEW.unit);"
    private static let mark = SQLStatement(.mark, "INSERT INTO journal (unit) VALUES (?1)")
    /// Shows whether a session still has its settings and TEMP objects.
    private static let settings = SQLStatement(
        .read,
        "SELECT *, (SELECT count(*) FROM sqlite_temp_schema) AS objects "
            + "FROM pragma_foreign_keys, pragma_recursive_triggers, pragma_query_only, newest")
    private static let version = "(SELECT version FROM newest)"

    /// The newest result of ``poll``.
    package var knownVersion = 0
    private var random: SeededRandom
    /// The share of the writes that try to change the database, in percent.
    private let changes: Int
    private let hasSession: Bool
    private let hasBatches: Bool
    /// The requests whose statements the session has tried to prepare.
    private var prepared: [SQLRequest] = []

    package init(seed: UInt64, changes: Int, hasSession: Bool, hasBatches: Bool) {
        (self.random, self.changes) = (SeededRandom(seed: seed), changes)
        (self.hasSession, self.hasBatches) = (hasSession, hasBatches)
    }

    package mutating func next() -> SQLPlan {
        let changes = self.random.chance(self.changes)
        switch self.random.below(20) {
        case 0..<5: return self.transaction(changes: changes)
        case 5 where self.hasSession: return self.script(changes: changes)
        case 6 where self.hasSession: return SQLPlan(.single, [self.sessionChange()])
        case 7 where self.hasSession:
            let request = self.random.once(in: 3) ? self.write(changes: changes) : self.read()
            guard case .query(let statement) = request else { return SQLPlan(.single, [request]) }
            self.prepared.append(request)
            return SQLPlan(.single, [.prepare(statement)])
        case 8 where changes && self.random.once(in: 8):
            return SQLPlan(.single, [.execute(SQLStatement(.write, "VACUUM"))])
        case 9 where self.hasSession, 10 where self.hasSession, 11 where self.hasSession:
            return SQLPlan(.single, [.query(Self.settings)])
        default: return SQLPlan(.single, [self.request(changes: changes)])
        }
    }

    /// A statement that fails in outdated states, with one of several codes, and otherwise changes nothing.
    package mutating func trap() -> SQLPlan {
        let isOld = "\(Self.version) < \(self.knownVersion)"
        let reads = ["SELECT 1 LIMIT iif(\(isOld), 'x', 1)", "SELECT length(zeroblob(2000000000 * (\(isOld))))"]
        let writes = ["'x', 1", "-1, NULL", "-1, zeroblob(2000000000 + \(Self.version))"].map {
            "INSERT INTO parent (id, amount) SELECT \($0) WHERE \(isOld)"
        }
        let statements = reads.map { SQLStatement(.read, $0) } + writes.map { SQLStatement(.write, $0) }
        let statement = self.random.pick(statements)
        return SQLPlan(.single, [self.request(for: statement)])
    }

    // MARK: Units

    private mutating func request(changes: Bool) -> SQLRequest {
        if !self.prepared.isEmpty, self.random.once(in: 6) { return self.random.pick(self.prepared) }
        if self.hasBatches, self.random.once(in: 8) { return self.batch(changes: changes) }
        return self.random.chance(changes ? 85 : 35) ? self.write(changes: changes) : self.read()
    }

    private mutating func transaction(changes: Bool) -> SQLPlan {
        var requests: [SQLRequest] = []
        let (isDeferred, commits) = (self.random.chance(changes ? 30 : 75), self.random.chance(80))
        // These open no snapshot.
        for _ in 0..<(isDeferred ? self.random.below(3) : 0) {
            requests.append(self.hasSession && self.random.once(in: 4) ? self.temporaryChange() : self.readOfNoTable())
        }
        let isMarked = changes && self.random.once(in: 2)
        if isMarked { requests.append(.execute(Self.mark)) }
        for _ in 0...self.random.below(4) {
            switch self.random.below(10) {
            case 0..<4 where isMarked: requests.append(self.request(for: self.markedWrite()))
            case 4, 5:
                let name = self.random.pick(["a", "a", "b"])
                let ends = self.random.pick([["ROLLBACK TO"], ["RELEASE"], ["ROLLBACK TO", "RELEASE"], []])
                requests +=
                    [.control("SAVEPOINT a"), self.request(changes: changes)] + ends.map { .control("\($0) \(name)") }
            case 6 where changes && self.hasSession: requests.append(.control("PRAGMA defer_foreign_keys = ON"))
            case 7 where self.hasSession: requests.append(self.temporaryChange())
            default: requests.append(self.request(changes: changes))
            }
        }
        guard self.hasSession, self.random.once(in: 3) else {
            return SQLPlan(.closure(isDeferred: isDeferred, commits: commits), requests)
        }
        let ends = isDeferred ? [("BEGIN", "END"), ("SAVEPOINT whole", "RELEASE whole")] : [("BEGIN EXCLUSIVE", "END")]
        let (begin, end) = self.random.pick(ends)
        return SQLPlan(.manual, [.control(begin)] + requests + [commits ? .control(end) : .rollback])
    }

    /// An optimistic transaction, for a client without a session.
    package mutating func optimistic() -> SQLPlan {
        let changes = self.random.chance(self.changes)
        // With the write lock, the client sets this PRAGMA while it runs others.
        let reads = self.queries(count: self.random.below(3)) { !$0.contains("query_only") }
        let version = self.random.once(in: 2) ? Self.poll.requests : []
        let writes = self.random.once(in: 4) ? [] : [self.batch(changes: changes)]
        return SQLPlan(.optimistic(commits: self.random.chance(80)), reads + version + writes)
    }

    /// The queries of a live query, which has no session for PRAGMAs.
    package mutating func observed() -> [SQLRequest] {
        self.queries(count: 1 + self.random.below(2)) {
            !$0.lowercased().contains("pragma") && !$0.hasPrefix("EXPLAIN")
        }
    }

    private mutating func queries(count: Int, where isSuitable: (String) -> Bool) -> [SQLRequest] {
        let lists = ["SELECT id, amount FROM parent WHERE id IN (SELECT value FROM json_each('[1, 4]')) ORDER BY id"]
        var requests: [SQLRequest] = []
        while requests.count < count {
            // The result of such a row often stays the same while its page changes.
            let rare = self.random.pick(lists + ["SELECT name FROM parent WHERE id = \(self.number())"])
            let statement = self.random.once(in: 3) ? SQLStatement(.read, rare) : self.query()
            if isSuitable(statement.sql) { requests.append(.query(statement)) }
        }
        return requests
    }

    /// A transaction in one request, which may fail after its commit.
    private mutating func script(changes: Bool) -> SQLPlan {
        let statements = self.statements(changes: changes).map(\.sql)
        let tail = self.random.once(in: 3) ? ["SELECT * FROM missing"] : []
        let sql = (["BEGIN IMMEDIATE"] + statements + ["COMMIT"] + tail).joined(separator: "; ")
        return SQLPlan(.manual, [.execute(SQLStatement(.write, sql))])
    }

    private mutating func batch(changes: Bool) -> SQLRequest {
        var statements = self.statements(changes: changes)
        if self.random.once(in: 2) { statements[self.random.below(statements.count)].requiredChanges = self.number(2) }
        return .batch(statements)
    }

    /// Statements that run together. The first one compiles in every state, because a batch compiles it before BEGIN.
    private mutating func statements(changes: Bool) -> [SQLStatement] {
        if changes, self.random.once(in: 2) { return [Self.mark, self.markedWrite(), self.query()] }
        let first = changes ? self.change() : self.idleWrite()
        return [first] + (0..<self.random.below(3)).map { _ in changes ? self.change() : self.query() }
    }

    private mutating func request(for statement: SQLStatement) -> SQLRequest {
        let hasRows = statement.kind == .read || statement.sql.contains(" RETURNING ")
        return hasRows && !self.random.once(in: 10) ? .query(statement) : .execute(statement)
    }

    private mutating func write(changes: Bool) -> SQLRequest {
        self.request(for: changes ? self.change() : self.idleWrite())
    }

    // MARK: Statements

    private mutating func number(_ count: Int = 6) -> Int { self.random.below(count) }

    /// A condition that is true in every other state, or only in outdated ones.
    private mutating func condition() -> String {
        Self.version + (self.random.once(in: 2) ? " % 2 = \(self.number(2))" : " < \(self.knownVersion)")
    }

    package mutating func read() -> SQLRequest {
        self.random.once(in: 12) ? self.readOfNoTable() : self.request(for: self.query())
    }

    private mutating func readOfNoTable() -> SQLRequest {
        let choices = [
            "SELECT 1", "SELECT 1", "VALUES (1.5, 'é'), (NULL, x'00ff')", "SELECT * FROM scratch ORDER BY 1",
            "SELECT value FROM json_each('[1, 2]')", "PRAGMA foreign_keys", "SELECT * FROM missing",
        ]
        return .query(SQLStatement(.read, self.random.pick(choices)))
    }

    private mutating func query() -> SQLStatement {
        let choices: [String]
        switch self.number(10) {
        case 0..<3:
            choices = [
                "SELECT version FROM newest", "SELECT * FROM parent, newest ORDER BY id",
                "SELECT name, count(child.id) FROM parent LEFT JOIN child ON parent = parent.id "
                    + "GROUP BY 1 ORDER BY 1, 2",
                "SELECT id, sum(amount) OVER (ORDER BY id), count FROM parent, removal ORDER BY id",
                "SELECT id FROM parent WHERE \(self.condition()) ORDER BY id",
                "WITH RECURSIVE n (i) AS (SELECT version % 5 FROM newest UNION SELECT i / 2 FROM n) SELECT * FROM n",
            ]
        case 3..<5:
            let pragma = self.random.pick(["page_size", "foreign_keys", "user_version", "recursive_triggers"])
            // The rows before the PRAGMA can exceed a part of the result.
            let first = self.random.once(in: 20) ? "SELECT zeroblob(40000) FROM (VALUES (1), (2), (3)) UNION ALL " : ""
            choices = [
                "\(first)SELECT version FROM newest UNION ALL SELECT * FROM pragma_\(pragma)",
                "SELECT * FROM (SELECT version FROM newest UNION ALL SELECT * FROM pragma_\(pragma)) LIMIT 2",
                "SELECT * FROM pragma_\(pragma), newest",
                "SELECT name, version FROM pragma_table_info('parent'), newest ORDER BY cid",
            ]
        case 5:
            choices = [
                "foreign_keys", "query_only", "recursive_triggers", "user_version", "table_info(parent)",
                "table_info(extra)", "foreign_key_check(child)", "quick_check",
            ].map { "PRAGMA " + $0 }
        case 6:
            choices = [
                "SELECT json_extract('{}', 'x' || version) FROM newest",
                "SELECT abs(-9223372036854775807 - (\(self.condition())))",
                "SELECT length(zeroblob(2000000000 * (\(self.condition()))))",
                "SELECT 1 LIMIT iif(\(self.condition()), 1, 'x')",
            ]
        case 7 where self.hasSession:
            choices = [
                "SELECT *, \(Self.version) FROM scratch ORDER BY 1", "SELECT * FROM recent",
                "SELECT name FROM sqlite_temp_schema ORDER BY 1",
            ]
        default:
            choices = [
                "SELECT * FROM extra ORDER BY 1", "SELECT note FROM parent ORDER BY id",
                "SELECT name, sql FROM sqlite_schema WHERE name IN ('extra', 'amounts', 'parent') ORDER BY name",
                "EXPLAIN QUERY PLAN SELECT name FROM parent WHERE amount = 5",
            ]
        }
        return SQLStatement(.read, self.random.pick(choices))
    }

    /// A write that leaves the data as they are, but whose count, rows, or error depend on the state.
    private mutating func idleWrite() -> SQLStatement {
        let insert = "INSERT INTO parent (id, amount) SELECT"
        let failures = ["-1, NULL", "-1, -1", "-1, zeroblob(2000000000)"]
        let choices = [
            "UPDATE parent SET amount = amount WHERE id <= \(Self.version) % 7",
            "UPDATE removal SET count = count WHERE \(self.condition())",
            "UPDATE removal SET count = count RETURNING \(Self.version) AS version",
            "\(insert) \(self.random.pick(failures)) WHERE \(self.condition())",
            "\(insert) 'x', 1 WHERE \(self.condition())",
            "\(insert) iif(\(self.condition()), 'x', zeroblob(2000000000 + \(Self.version))), 1",
            "INSERT INTO parent (id, amount) SELECT id, 1 FROM parent WHERE \(self.condition()) ON CONFLICT DO NOTHING",
            "DELETE FROM child WHERE id < 0",
        ]
        return SQLStatement(.write, self.random.pick(choices))
    }

    /// A write whose triggers add to the journal.
    private mutating func change() -> SQLStatement {
        let (id, name, amount) = (self.number(), "'n\(self.number(9))'", self.number(12) - 1)
        let conflict = self.random.pick([
            "", "", " OR IGNORE", " OR REPLACE", " OR REPLACE", " OR FAIL", " OR ROLLBACK",
        ])
        let parent = "INTO parent (id, name, amount, unit) VALUES (\(id), \(name), \(amount), ?1)"
        let returning = self.random.once(in: 3) ? " RETURNING *" : ""
        let choices = [
            "INSERT\(conflict) \(parent)\(returning)",
            "INSERT\(conflict) \(parent), (\(self.number()), NULL, \(self.number(12) - 1), ?1)",
            "INSERT \(parent) ON CONFLICT (id) DO UPDATE SET amount = excluded.amount, unit = ?1\(returning)",
            "INSERT \(parent) ON CONFLICT DO UPDATE SET amount = amount + 9, unit = ?1 WHERE amount < 40\(returning)",
            "UPDATE parent SET amount = amount + \(amount - 3), unit = ?1 WHERE id = \(id)\(returning)",
            "UPDATE parent SET amount = \(Self.version) % 30, unit = ?1 WHERE id <= \(id)",
            "UPDATE\(conflict) parent SET name = \(name), unit = ?1 WHERE id = \(id) AND \(self.condition())",
            "INSERT OR REPLACE INTO child VALUES (\(self.number()), \(id), ?1)\(returning)",
            "UPDATE child SET parent = \(id), unit = ?1 WHERE id = \(self.number())",
            "INSERT INTO trash VALUES (\(id), ?1)",
        ]
        return SQLStatement(.write, self.random.pick(choices))
    }

    /// A write that needs a mark before it.
    private mutating func markedWrite() -> SQLStatement {
        let choices = [
            "DELETE FROM parent WHERE id = \(self.number()) RETURNING *",
            "DELETE FROM child WHERE id > \(self.number())",
            "CREATE TABLE extra AS SELECT version FROM newest", "DROP TABLE extra",
            "INSERT INTO extra SELECT version FROM newest", "CREATE INDEX amounts ON parent (amount)",
            "DROP INDEX IF EXISTS amounts", "ALTER TABLE parent ADD COLUMN note DEFAULT \(self.number())",
            "ALTER TABLE parent DROP COLUMN note", "PRAGMA user_version = \(self.number(1000))",
            // A full disk refuses growth first.
            "INSERT INTO extra VALUES (zeroblob(20000))",
        ]
        return SQLStatement(.write, self.random.pick(choices))
    }

    /// A change of a setting or of TEMP objects.
    package mutating func sessionChange() -> SQLRequest {
        guard self.random.once(in: 2) else { return self.temporaryChange() }
        let choices = [
            "foreign_keys = OFF", "foreign_keys = OFF", "foreign_keys = ON", "recursive_triggers = ON",
            "query_only = \(self.changes < 50 && self.random.once(in: 2) ? "ON" : "OFF")",
        ]
        return .execute(SQLStatement(.session, "PRAGMA " + self.random.pick(choices)))
    }

    private mutating func temporaryChange() -> SQLRequest {
        let choices = [
            "CREATE TEMP TABLE scratch (id PRIMARY KEY)", "CREATE TEMP TABLE IF NOT EXISTS scratch (id PRIMARY KEY)",
            "INSERT INTO scratch VALUES (\(self.number()))",
            "INSERT INTO scratch VALUES (\(self.number())) RETURNING id",
            "DELETE FROM scratch WHERE id < \(self.number())", "CREATE TEMP VIEW recent AS SELECT version FROM newest",
            "CREATE TEMP TRIGGER unlucky BEFORE INSERT ON parent WHEN NEW.amount = 7 "
                + "BEGIN SELECT RAISE(ABORT, 'unlucky'); END",
        ]
        return self.request(for: SQLStatement(.session, self.random.pick(choices)))
    }
}
