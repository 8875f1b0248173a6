import DqliteClient
import DqliteNode
import DqliteTesting
import TestSupport
import TestTraits
import Testing

/// A database changes its version of a definition only if all rows fit the new one (rule 67).
@Suite(.exclusive, .timeLimit(.minutes(4))) struct AdoptionTests {
    /// A table with a random choice of the features that depend on definitions, and a child.
    private struct Sample {
        let schema: String
        let inserts: [String]

        init(_ random: inout SeededRandom) {
            func some(_ text: String) -> String { random.once(in: 3) ? text : "" }
            let hasKey = random.once(in: 2)
            self.schema = """
                CREATE TABLE t (name TEXT NOT NULL COLLATE sorted \(hasKey ? "PRIMARY KEY" : "UNIQUE"), other TEXT
                    \(some(", kept TEXT AS (fold(other)) STORED")) \(some(", CHECK (fold(other) <> 'e1') -- )\n"))
                    \(some(", CHECK (other <> 'e2' COLLATE sorted)"))) \(hasKey ? some("WITHOUT ROWID") : "");
                CREATE INDEX t_other ON t (other);
                \(some("CREATE UNIQUE INDEX t_fold ON t (fold(other) DESC) WHERE other > 'b';"))
                CREATE TABLE child (id INTEGER PRIMARY KEY, name TEXT \(some("REFERENCES t (name)")))
                """
            func text() -> String { "'\(random.pick(["e", "é", "E", "f", "a"]))\(random.below(3))'" }
            self.inserts =
                (0..<random.pick([2, 4, 9])).map { _ in "INSERT INTO t (name, other) VALUES (\(text()), \(text()))" }
                + (0..<random.below(4)).map { _ in "INSERT INTO child (name) VALUES (\(text()))" }
        }
    }

    private static let queries = [
        "SELECT name FROM t ORDER BY name", "SELECT name FROM t WHERE other = 'f1' AND name < 'f' ORDER BY name",
        "SELECT name FROM t WHERE fold(other) = 'e0' AND other > 'b' ORDER BY name", "PRAGMA integrity_check",
        "PRAGMA foreign_key_check", "SELECT sql FROM sqlite_schema ORDER BY name",
    ]

    /// Returns plain SQLite with version 3 and the rows of a database, or `nil` if it rejects one of them.
    private func model(of sample: Sample, _ source: some DqliteQueryable) async throws -> PlainDefinitions? {
        let rows =
            try await source.texts(
                "SELECT printf('INSERT INTO t (name, other) VALUES (%Q, %Q)', name, other) FROM t NOT INDEXED")
            + source.texts("SELECT printf('INSERT INTO child VALUES (%d, %Q)', id, name) FROM child")
        let plain = try PlainDefinitions(version: 3)
        try #require(plain.run("PRAGMA foreign_keys = ON; " + sample.schema).failure == "")
        return plain.run(rows.joined(separator: ";")).failure == "" ? plain : nil
    }

    @Test(.fullSizeOnly) func reindexSucceedsExactlyIfPlainSQLiteAcceptsTheRows() async throws {
        var random = SeededRandom(seed: 64)
        let samples = (0..<60).map { _ in Sample(&random) }
        try await SampleDefinitions.withNode { cluster in
            var fits: [Bool] = []
            for (number, sample) in samples.enumerated() {
                let fitting = try await cluster.withClient(of: "\(number)") { client in
                    #expect(try await client.failure(of: sample.schema) == "")
                    for sql in sample.inserts { _ = try await client.failure(of: sql) }
                    let stale = "SELECT other FROM t WHERE other <> replace(other, 'é', 'e') OR other <> lower(other)"
                    let isStale = try await !client.texts(stale).isEmpty && sample.schema.contains("STORED")
                    return try await self.model(of: sample, client) != nil && !isStale
                }
                fits.append(fitting)
            }
            try await cluster.restart(1, version: 3)
            var problems: Set<Substring> = []
            for (number, sample) in samples.enumerated() {
                let isFitting = fits[number]
                let seen = try await cluster.withClient(of: "\(number)") { client in
                    let failure = try await client.failure(of: "REINDEX")
                    #expect(failure.isEmpty == isFitting, "\(sample): \(failure)")
                    let seen = failure.isEmpty ? [] : try await self.removeNamedRows(client)
                    let plain = try #require(try await self.model(of: sample, client), "\(sample)")
                    for sql in Self.queries { #expect(try await client.texts(sql) == plain.run(sql).rows, "\(sample)") }
                    return seen
                }
                problems.formUnion(seen)
            }
            #expect(problems == ["UNIQUE", "CHECK", "FOREIGN"] && fits.count { $0 } > 5)
        }
    }

    /// Does what the errors advise, and deletes the first row that each one names. Returns their first words.
    private func removeNamedRows(_ client: DqliteClient) async throws -> [Substring] {
        try await client.withConnection { connection in
            #expect(try await connection.failure(of: "PRAGMA foreign_keys = OFF; BEGIN; PRAGMA defer_reindex") == "")
            var problems: [Substring] = []
            while case let failure = try await connection.failure(of: "REINDEX"), !failure.isEmpty {
                let match = try #require(failure.firstMatch(of: /rows of "(\w+)": (\w+ = [^ ;]+)/), "\(failure)")
                let sql = "DELETE FROM \(match.1) WHERE \(match.2)"
                try #require(try await connection.execute(DqliteQuery(unsafeSQL: sql)).changes == 1, "\(failure)")
                problems.append(failure.prefix { $0 != " " })
            }
            try await connection.execute("COMMIT")
            return problems
        }
    }

    private static let tags = """
        CREATE TABLE tag (name TEXT COLLATE sorted PRIMARY KEY, owner INTEGER) WITHOUT ROWID;
        CREATE INDEX tag_owner ON tag (owner);
        INSERT INTO tag VALUES ('éclair', 1), ('fig', 1), ('zest', 1)
        """

    private func withTags(and more: String = "", _ body: (DqliteTestCluster, DqliteConnection) async throws -> Void)
        async throws
    {
        try await SampleDefinitions.withNode { cluster in
            try await cluster.withClient { client throws in
                #expect(try await client.failure(of: Self.tags + more) == "")
            }
            try await cluster.restart(1, version: 3)
            try await cluster.withClient { client in try await client.withConnection { try await body(cluster, $0) } }
        }
    }

    @Test func otherIndexesFollowThePrimaryKey() async throws {
        try await self.withTags { _, connection in
            try await connection.execute("REINDEX")
            #expect(try await connection.texts("SELECT name FROM tag WHERE owner = 1 AND name < 'f'") == ["éclair"])
            #expect(try await connection.failure(of: "DELETE FROM tag WHERE name = 'eclair'") == "")
            #expect(try await connection.texts("PRAGMA integrity_check") == ["ok"])
        }
    }

    @Test(arguments: [
        ("BEGIN; REINDEX; COMMIT", 3), ("SAVEPOINT a; REINDEX; RELEASE a", 3), ("BEGIN; REINDEX; ROLLBACK", 1),
        ("BEGIN; SAVEPOINT a; REINDEX; ROLLBACK TO a; CREATE TABLE u (a); COMMIT", 1),
        ("BEGIN; SAVEPOINT a; PRAGMA defer_reindex; ROLLBACK TO a; COMMIT", 1),
        ("BEGIN; REINDEX; INSERT OR ROLLBACK INTO tag VALUES ('fig', 2)", 1),
        ("BEGIN; PRAGMA defer_reindex = ON; SAVEPOINT a; REINDEX; ROLLBACK TO a; REINDEX; COMMIT", 3),
    ])
    func versionFollowsTheTransaction(_ script: String, _ version: Int) async throws {
        try await self.withTags { cluster, connection in
            let failure = try await connection.failure(of: script)
            #expect(failure.isEmpty != script.contains("OR ROLLBACK"), "\(failure)")
            try await connection.execute("CREATE TABLE other (a)")
            let refusal = try await connection.failure(of: "INSERT INTO tag VALUES ('apple', 1)")
            #expect(version == 3 ? refusal.isEmpty : refusal.contains("depends on version 1"), "\(refusal)")
            try await cluster.restart(1, version: version)
            #expect(try await cluster.withClient { try await $0.texts("PRAGMA integrity_check") } == ["ok"])
        }
    }

    @Test func operatorFindsAndChangesEqualRows() async throws {
        try await self.withTags(and: ", ('eclair', 2), ('zést', 2)") { _, connection in
            let failure = try await connection.failure(of: "REINDEX")
            // The order within a group depends on the version of SQLite.
            let pairs = ["name = 'éclair' and name = 'eclair'", "name = 'eclair' and name = 'éclair'"]
            #expect(pairs.contains { failure.contains("\($0); name = 'zest' and name = 'zést'; change") })
            #expect(try await connection.failure(of: "PRAGMA defer_reindex").hasSuffix("needs a transaction"))
            let deferral = "BEGIN; PRAGMA defer_reindex; SAVEPOINT a; DELETE FROM tag; REINDEX; ROLLBACK TO a"
            #expect(try await connection.failure(of: deferral) == "")
            #expect(try await connection.failure(of: "COMMIT").contains("run REINDEX before you commit"))
            let repair = """
                UPDATE tag SET name = name || owner
                WHERE name NOT IN (SELECT min(name) FROM tag GROUP BY name COLLATE "new sorted");
                REINDEX; COMMIT
                """
            #expect(try await connection.failure(of: repair) == "")
            let names = try await connection.texts("SELECT name FROM tag ORDER BY name")
            #expect(names == ["eclair", "éclair1", "fig", "zest", "zést2"])
            #expect(try await connection.failure(of: "SELECT 'a' < 'b' COLLATE \"new sorted\"").hasPrefix("no such"))
        }
    }

    @Test func repairAlsoRunsWhereNoVersionChanges() async throws {
        try await SampleDefinitions.withNode(version: 3) { cluster in
            let repair = """
                ; BEGIN; PRAGMA defer_reindex;
                DELETE FROM tag WHERE name = 'eclair' COLLATE "new sorted"; REINDEX; COMMIT
                """
            try await cluster.withClient { client throws in
                #expect(try await client.withConnection { try await $0.failure(of: Self.tags + repair) } == "")
                #expect(try await client.texts("SELECT name FROM tag") == ["fig", "zest"])
            }
        }
    }

    @Test func repairComputesStoredColumnsAgain() async throws {
        let more = """
            ; CREATE TABLE s (a COLLATE sorted, b AS (fold(a)) STORED, c AS (a = 'e') STORED);
            CREATE INDEX s_b ON s (b); CREATE TRIGGER r AFTER UPDATE ON s BEGIN DELETE FROM tag; END;
            INSERT INTO s VALUES ('x'), ('é')
            """
        try await self.withTags(and: more) { _, connection throws in
            #expect(try await connection.failure(of: "REINDEX").contains(#"rows of "s": rowid = 2; change"#))
            let repair = "BEGIN; PRAGMA defer_reindex; REINDEX; COMMIT"
            #expect(try await connection.failure(of: repair) == "")
            #expect(try await connection.texts("SELECT b || c FROM s ORDER BY b") == ["e1", "x0"])
            #expect(try await connection.texts("SELECT count(*) FROM tag") == ["3"])
        }
    }

    @Test func childOfRenamedParentGetsNoOtherOne() async throws {
        let more = """
            , ('eclair', 2); CREATE TABLE c (id INTEGER PRIMARY KEY, tag REFERENCES tag ON UPDATE CASCADE);
            INSERT INTO c VALUES (1, 'éclair'), (2, 'Éclair'), (3, 'eclair')
            """
        try await self.withTags(and: more) { _, connection in
            let rename = "BEGIN; PRAGMA defer_reindex; UPDATE tag SET name = 'cake' WHERE name = 'éclair'; REINDEX"
            let failure = try await connection.failure(of: rename)
            #expect(failure.contains("of its parent exactly") && failure.hasSuffix(#""c": id = 2"#), "\(failure)")
            #expect(try await connection.failure(of: "UPDATE c SET tag = 'cake' WHERE id = 2; REINDEX; COMMIT") == "")
            #expect(try await connection.texts("SELECT tag FROM c") == ["cake", "cake", "eclair"])
        }
    }

    @Test(arguments: ["CREATE INDEX i ON t (fold(a)) WHERE a > 'a'", "ALTER TABLE t ADD b CHECK (fold(a) > '')"])
    func rowForWhichTheFunctionThrowsIsNamed(_ use: String) async throws {
        try await SampleDefinitions.withNode { cluster in
            let schema = "CREATE TABLE t (a, rowid); INSERT INTO t (a) VALUES ('b'), ('boom'), ('c'); " + use
            #expect(try await cluster.withClient { try await $0.failure(of: schema) } == "")
            try await cluster.restart(1, version: nil) {
                $0.functions = [
                    DqliteFunction("fold", version: 2, isDeterministic: true) { (text: String) in
                        guard text != "boom" else { throw CancellationError() }
                        return text
                    }
                ]
            }
            try await cluster.withClient { client in
                let failure = try await client.failure(of: "REINDEX")
                #expect(failure.hasPrefix("fold: ") && failure.contains(#""t": _rowid_ = 2; change"#), "\(failure)")
                try await client.withTransaction {
                    try await $0.execute("PRAGMA defer_reindex; DELETE FROM t WHERE _rowid_ = 2; REINDEX")
                }
                #expect(try await client.texts("SELECT 1 FROM sqlite_schema WHERE instr(sql, 'fold')") == ["1"])
            }
        }
    }

    @Test(arguments: [
        "CREATE TABLE c (a CHECK (fold(a) = 'a')); INSERT INTO c VALUES ('A')",
        "CREATE TABLE p (a COLLATE sorted UNIQUE); CREATE TABLE c (a REFERENCES p (a)); "
            + "INSERT INTO p VALUES ('a'); INSERT INTO c VALUES ('A')",
    ])
    func importAdoptsNoVersionThatItsRowsViolate(_ sql: String) async throws {
        try await withTemporaryDirectoryAsync { folder in
            #expect(try PlainDefinitions(path: folder + "/app.db").run(sql).failure == "")
            for version in [1, 3] {
                try await SampleDefinitions.withNode(version: version) { cluster in
                    try await cluster.withClient { client in
                        try await client.importDatabase(named: "test", from: folder + "/app.db", replacing: true)
                        let failure = try await client.failure(of: "INSERT INTO c VALUES ('a')")
                        #expect(version == 1 ? failure.isEmpty : failure.contains("was not checked"), "\(failure)")
                        #expect(try await client.failure(of: "REINDEX").contains("rowid = 1") == (version == 3))
                    }
                }
            }
        }
    }

    @Test func orphansOfOtherKeysAreNoObstacle() async throws {
        try await SampleDefinitions.withNode { cluster in
            let schema = """
                PRAGMA foreign_keys = OFF; CREATE TABLE p (id INTEGER PRIMARY KEY, name COLLATE sorted UNIQUE);
                CREATE TABLE c (parent REFERENCES p); INSERT INTO c VALUES (7)
                """
            #expect(
                try await cluster.withClient { try await $0.withConnection { try await $0.failure(of: schema) } } == "")
            try await cluster.restart(1, version: 3)
            #expect(try await cluster.withClient { try await $0.failure(of: "REINDEX") } == "")
        }
    }
}
