internal import DqliteSQL

/// Compares a database that a release upgrades with one that it creates. Tests see only the new one.
///
/// They can differ if their migrations run in another order, as repeatable and late ones do.
enum UpgradedSchema {
    /// Creates the missing objects of the repeatable migrations, as `migrate` does in its last transaction.
    static func restoreObjects(of migrations: [MigrationRunner.Migration], in database: Database) throws(SQLError) {
        let start: Int = migrations.lastIndex { $0.schedule != .whenChanged }.map { $0 + 1 } ?? 0
        var schema: [(type: String, name: String)] = []
        try database.rows("SELECT type, name FROM main.sqlite_schema") { schema.append(($0.text(0), $0.text(1))) }
        for object in CreatedObjects(by: migrations[start...].map(\.sql)).missing(in: schema) {
            try database.run(object.sql)
        }
    }

    /// Returns a finding for each table, index, trigger, and view that is not the same in both databases.
    static func differences(of upgraded: Database, from new: Database) throws(SQLError) -> [Finding] {
        let (found, expected) = try (self.definitions(in: upgraded), self.definitions(in: new))
        return Set(found.keys).union(expected.keys).sorted().filter { found[$0] != expected[$0] }.map { object in
            let problem: String =
                switch (found[object], expected[object]) {
                case (nil, _): "an upgraded database lacks the \(object), which a new one has"
                case (_, nil): "an upgraded database keeps the \(object), which a new one lacks"
                default: "the \(object) has another definition in an upgraded database than in a new one"
                }
            return Finding(.schema, object, problem)
        }
    }

    /// Returns the words of each definition, by a key such as "index by_year".
    private static func definitions(in database: Database) throws(SQLError) -> [String: [String]] {
        var definitions: [String: [String]] = [:]
        let query = """
            SELECT type || ' ' || lower(name), sql FROM main.sqlite_schema WHERE name NOT GLOB 'sqlite_*'
            AND tbl_name NOT IN (SELECT name FROM pragma_table_list WHERE type = 'shadow')
            """
        try database.rows(query) { definitions[$0.text(0)] = SQLText($0.text(1)).words }
        return definitions
    }
}
