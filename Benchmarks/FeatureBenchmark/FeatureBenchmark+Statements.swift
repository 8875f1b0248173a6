import Dqlite

extension FeatureBenchmark {
    private struct Rollback: Error { var sum: Int }

    /// Compares the statements of a `write` closure with prepared ones. Both sides roll back, so that each round has
    /// the same rows, and no commit counts.
    func statements() async throws {
        let count: Int = Self.size(4000)
        let plain: PlainConnection = try await self.fill(("line", count + 10, "n, n, 'Item ' || n, n % 997"))
        func compare(
            _ title: String, _ sql: [String], ours: (DqliteTransaction, Int) async throws -> Int
        ) async throws {
            let statements: [PlainConnection.Statement] = try sql.map(plain.prepare)
            func write() async throws -> Int {
                do {
                    return try await self.database.write { transaction -> Int in
                        var sum = 0
                        for id in 1...count { sum += try await ours(transaction, id) }
                        throw Rollback(sum: sum + (try await transaction.value("SELECT total_changes()", as: Int.self)))
                    }
                } catch let rollback as Rollback {
                    return rollback.sum
                }
            }
            func theirs() throws -> Int {
                var sum: Int = -plain.totalChanges
                try plain.execute("BEGIN IMMEDIATE")
                for id in 1...count {
                    // SQLite ignores the value if a statement has no parameter.
                    for statement in statements {
                        do { try statement.run([id]) { sum += statement.integer(0) } } catch { sum += 1 }
                    }
                }
                try plain.execute("ROLLBACK")
                return sum + plain.totalChanges
            }
            try await self.compare("In write: " + title, ours: write, theirs: theirs, areSame: { $0 == $1 })
        }
        try await compare("select by key", ["SELECT price FROM line WHERE id = ?"]) {
            try await $0.value("SELECT price FROM line WHERE id = \($1)")
        }
        try await compare("short range", ["SELECT sum(price) FROM (SELECT price FROM line WHERE id >= ? LIMIT 10)"]) {
            try await $0.value("SELECT sum(price) FROM (SELECT price FROM line WHERE id >= \($1) LIMIT 10)")
        }
        let upsert = "INSERT INTO line VALUES (?, 0, '', 0) ON CONFLICT DO UPDATE SET price = price + 1"
        try await compare("upsert", [upsert]) {
            try await $0.execute(
                "INSERT INTO line VALUES (\($1), 0, '', 0) ON CONFLICT DO UPDATE SET price = price + 1")
            return 0
        }
        let update = "UPDATE line SET invoice = -invoice WHERE id = ?"
        func negate(_ id: Int, in transaction: DqliteTransaction) async throws -> Int {
            try await transaction.execute("UPDATE line SET invoice = -invoice WHERE id = \(id)")
            return 0
        }
        try await compare("UPDATE of an indexed column", [update]) { try await negate($1, in: $0) }
        try await compare("nested write", ["SAVEPOINT s", update, "RELEASE s"]) { transaction, id in
            try await transaction.write { try await negate(id, in: $0) }
        }
        try await compare("DELETE with RETURNING", ["DELETE FROM line WHERE id = ? RETURNING price"]) {
            try await $0.value("DELETE FROM line WHERE id = \($1) RETURNING price")
        }
        try await compare("violated constraint", ["INSERT INTO line VALUES (?, 0, '', 0)"]) {
            (try? await $0.execute("INSERT INTO line VALUES (\($1), 0, '', 0)")) == nil ? 1 : 0
        }
    }
}
