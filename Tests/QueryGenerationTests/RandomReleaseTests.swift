import TestSupport
import TestTraits
import Testing

@testable import QueryGeneration

/// Plain SQLite runs random statements on random rows, before and after a random migration. Each difference must be a
/// finding. The migrations make none of the changes that docs/deploys.md excepts.
@Suite(.exclusive) struct RandomReleaseTests {
    private static let tables = [
        "p": ["id INTEGER PRIMARY KEY", "a TEXT NOT NULL", "b INTEGER", "c TEXT", "k INTEGER UNIQUE"],
        "q": ["n INTEGER PRIMARY KEY", "p INTEGER REFERENCES p ON DELETE CASCADE", "c TEXT", "d INTEGER"],
        "r": ["e INTEGER", "f TEXT"],
    ]
    private static let trigger =
        "CREATE TRIGGER t AFTER DELETE ON r BEGIN DELETE FROM p WHERE id IN (SELECT d FROM q WHERE d = b); END;"
    private static let names = ["id", "a", "b", "c", "k", "n", "p", "d", "e", "f", "x"]
    private static let views = [
        "SELECT * FROM p", "SELECT a, b FROM p", "SELECT b AS a, a AS b FROM p", "SELECT a, b, c FROM p WHERE b > 1",
        "SELECT DISTINCT a, b FROM p", "SELECT DISTINCT a, b, k FROM p", "SELECT * FROM p ORDER BY id LIMIT 3",
        "SELECT a, b FROM p NATURAL JOIN q", "SELECT a, b FROM p WHERE EXISTS (SELECT * FROM q WHERE d = b)",
        "SELECT a, count(*) AS b FROM p GROUP BY a", "SELECT a, b FROM p, (SELECT DISTINCT * FROM r)",
    ]
    /// Each `@` becomes the name of a column, each `#` that of a table or the view, and each `$` a value.
    private static let statements = [
        "SELECT @, @ FROM #", "SELECT @ FROM # WHERE @ = $", "SELECT @ FROM #, # WHERE @ = @",
        "SELECT count(*) FROM # NATURAL JOIN #", "SELECT @ FROM # JOIN # USING (@)",
        "SELECT @ FROM # WHERE @ IN (SELECT @ FROM #)",
        "SELECT @ FROM # WHERE NOT EXISTS (SELECT * FROM # WHERE @ = @)",
        "SELECT length(@) AS @, count(*) FROM # GROUP BY @", "SELECT (SELECT sum(z.@ * z.@) FROM # z) FROM # z",
        "SELECT @ FROM # UNION SELECT @ FROM #", "WITH w AS (SELECT @ FROM # WHERE @ > $) SELECT count(*) FROM w, #",
        "INSERT INTO # (@, @) VALUES ($, $)", "INSERT OR IGNORE INTO # (@, @, @) VALUES ($, $, $)",
        "REPLACE INTO # (@, @, @) VALUES ($, $, $)", "INSERT INTO r (e) SELECT count(*) FROM # NATURAL JOIN #",
        "INSERT INTO p (k, a) VALUES (2, $) ON CONFLICT (k) DO UPDATE SET @ = $", "UPDATE # SET @ = $ WHERE @ = $",
        "UPDATE OR REPLACE p SET k = 1 WHERE id = 2", "UPDATE # SET @ = $ WHERE @ IN (SELECT @ FROM #)",
        "DELETE FROM # WHERE @ = $", "DELETE FROM # WHERE NOT EXISTS (SELECT 1 FROM # WHERE @ = @)",
    ]
    private static let clauses = [
        "", "", "NOT NULL DEFAULT 1", "CHECK (@ <> $)", "CHECK (@ IS NULL OR @ = $)", "REFERENCES p", "COLLATE NOCASE",
        "REFERENCES p ON DELETE CASCADE",
    ]

    private struct Trial {
        var random: SeededRandom

        mutating func filled(_ template: String) -> String {
            template.map { character in
                switch character {
                case "@": self.random.pick(names)
                case "#": self.random.pick(["p", "p", "q", "q", "r", "v"])
                case "$": self.random.pick(["1", "2", "3", "'a'"])
                default: String(character)
                }
            }.joined()
        }

        mutating func schema() -> String {
            tables.sorted { $0.key < $1.key }.map { "CREATE TABLE \($0) (\($1.joined(separator: ", ")));" }.joined()
                + "CREATE VIEW v AS \(self.random.pick(views)); \(trigger)"
        }

        mutating func migration() -> String {
            let (table, clause) = (self.random.pick(["p", "q", "r"]), self.random.pick(clauses))
            let templates = [
                "ALTER TABLE \(table) ADD @ INTEGER \(clause)", "ALTER TABLE \(table) ADD @ TEXT",
                "ALTER TABLE \(table) DROP @", "ALTER TABLE \(table) RENAME @ TO @",
                "CREATE \(self.random.pick(["", "UNIQUE"])) INDEX i ON \(table) (@, @)",
                "DROP VIEW v; CREATE VIEW v AS \(self.random.pick(views))", "CREATE TABLE s (x INTEGER \(clause))",
            ]
            if self.random.chance(65) { return self.filled(self.random.pick(templates)) }
            var columns = tables[table]!
            let index = self.random.below(columns.count)
            var copied = columns.map { String($0.prefix { $0 != " " }) }
            switch self.random.below(6) {
            case 0: columns[index] = copied[index] + self.random.pick([" TEXT", " INTEGER", " REAL"])
            case 1: columns[index] += self.random.pick([" UNIQUE", " NOT NULL", " UNIQUE ON CONFLICT REPLACE"])
            case 2: columns[index] += " " + self.filled(clause.replacing(" DEFAULT 1", with: ""))
            case 3: columns.shuffle(using: &self.random)
            case 4: copied.remove(at: index)
            default: columns.insert(self.filled("@ INTEGER"), at: index)
            }
            let list = copied.joined(separator: ", ")
            return """
                PRAGMA legacy_alter_table = ON; CREATE TABLE next (\(columns.joined(separator: ", ")));
                INSERT OR ABORT INTO next \(self.random.chance(80) ? "(\(list))" : "") SELECT \(list) FROM \(table);
                DROP TABLE \(table); ALTER TABLE next RENAME TO \(table);
                """ + (table == "r" ? trigger : "")
        }

        mutating func rows() -> String {
            (1...4).map { id in
                let (text, number) = (["'a'", "'A'", "'1'", "'2'"], ["1", "2", "3", "NULL"])
                let values = [text, number, text, text, number, number, text].map { self.random.pick($0) }
                return """
                    INSERT INTO p VALUES (\(id), \(values[0]), \(values[1]), \(values[2]), \(id));
                    INSERT INTO q VALUES (\(id), \(1 + self.random.below(id)), \(values[3]), \(values[4]));
                    INSERT INTO r VALUES (\(values[5]), \(values[6]));
                    """
            }.joined()
        }
    }

    /// Returns the rows or the failure of a statement, and after a write also the rows of some queries.
    private func outcome(of sql: String, in database: Database, _ queries: [String]) throws -> [[String]] {
        func rows(_ sql: String) throws -> [String] {
            var rows: [String] = []
            try database.rows(sql) { row in rows.append("\((0..<row.columnCount).map { (row.type($0), row.text($0)) })")
            }
            return rows.sorted()
        }
        try database.run("BEGIN")
        defer { try? database.run("ROLLBACK") }
        guard let result = try? rows(sql) else { return [["fails"]] }
        return try [result] + (sql.hasPrefix("SELECT") || sql.hasPrefix("WITH") ? [] : queries.map(rows))
    }

    /// Returns the statements whose outcome a migration changes, or `nil` if the rows do not allow the migration.
    private func harmed(_ statements: [String], _ schema: String, _ migration: String, _ trial: inout Trial) throws
        -> Set<Int>?
    {
        let (old, new, rows) = (Database(), Database(), trial.rows())
        try old.replay(schema + rows)
        guard (try? new.replay(schema + rows + migration)) != nil else { return nil }
        for database in [old, new] { try database.run("PRAGMA foreign_keys = ON") }
        let schemas = try [old, new].map { try Schema($0, types: TypeMap()) }
        var queries: [String] = []
        for column in schemas[1].columns where Self.tables[column.table] != nil {
            if schemas[0].column(column.table, column.name) != nil {
                queries.append(
                    "SELECT CAST(\(column.name) AS NUMERIC) * 1.0, \(column.name) ISNULL FROM \(column.table)")
            } else if !migration.contains(" TO \(column.name)") || migration.contains("next") {
                // The new release fills its own column.
                try? new.run(trial.filled("UPDATE OR IGNORE \(column.table) SET \(column.name) = $ WHERE rowid > 1"))
            }
        }
        try? new.run("INSERT INTO s VALUES (1), (2)")
        return try Set(
            statements.indices.filter {
                try self.outcome(of: statements[$0], in: old, queries)
                    != self.outcome(of: statements[$0], in: new, queries)
            })
    }

    private func release(_ migrations: [String], _ statements: [String]) -> QueryGeneration {
        let text = statements.enumerated().map {
            "-- name: s\($0) \($1.first == "S" || $1.first == "W" ? ":many" : ":exec")\n\($1);\n"
        }
        return QueryGeneration(
            migrations: migrations.enumerated().map { SourceFile(path: "\($0 + 1)_m.sql", text: $1) },
            queries: [SourceFile(path: "query.sql", text: text.joined())])
    }

    @Test(.fullSizeOnly) func eachDifferenceIsAFinding() throws {
        var counts = (pairs: 0, harmed: 0, reported: 0, needless: 0)
        var digest: [String] = []
        for seed in 0..<sized(20, full: 500) {
            var trial = Trial(random: SeededRandom(seed: UInt64(seed)))
            let (schema, database) = (trial.schema(), Database())
            try database.replay(schema)
            var statements: [String] = []
            for template in Self.statements.shuffled(using: &trial.random).prefix(10) {
                for _ in 0..<200 {
                    let sql = trial.filled(template)
                    guard (try? database.prepare(sql)) != nil else { continue }
                    statements.append(sql)
                    break
                }
            }
            var (migration, new) = ("", QueryGeneration?.none)
            while new?.hasMistakes != false {
                migration = trial.migration()
                if (try? Database().replay(schema + migration)) != nil { new = self.release([schema, migration], []) }
            }
            let deployed = self.release([schema], statements)
            let outcomes = try (0..<4).compactMap { _ in try self.harmed(statements, schema, migration, &trial) }
            guard let new, !deployed.hasMistakes, !outcomes.isEmpty else { continue }
            let check = ReleaseCheck(new, against: deployed)
            let messages = check.log.list.map(\.description)
            digest += check.keys.map { "\(seed) \($0)" }
            for (index, sql) in statements.enumerated() {
                let isHarmed = outcomes.contains { $0.contains(index) }
                let isNamed = messages.contains { $0.contains(" s\(index),") || $0.contains(" s\(index):") }
                // Lost values harm every statement, even one that only moves their rows.
                let isCovered = isNamed || check.keys.contains { $0.contains(" copy ") }
                #expect(isCovered || !isHarmed, "seed \(seed): \(sql)\nafter \(migration)\nin \(schema)\n\(messages)")
                counts.pairs += 1
                if isHarmed { counts.harmed += 1 }
                if isNamed { counts.reported += 1 }
                if isNamed, !isHarmed { counts.needless += 1 }
                if isNamed { digest.append("\(seed) \(index)") }
            }
        }
        print("Random releases: \(counts), checksum of the findings: \(MigrationScript.checksum(digest.joined()))")
        #expect(counts.harmed > counts.pairs / 50 && counts.needless < counts.pairs / 8, "\(counts)")
    }
}
