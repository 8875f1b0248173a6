import Dqlite
import DqliteTesting
import Foundation
import Logging
import TestSupport

/// Runs the examples of docs/functions.md with sqlite-vec, whose path is in `VEC0`. `scripts/test-extension` starts it.
@main
enum Search {
    struct Failure: Error { var message: String }

    private static let library = ProcessInfo.processInfo.environment["VEC0"] ?? ""

    static func configure(_ configuration: inout DqliteNodeConfiguration) {
        let regexp = DqliteFunction("regexp", version: 1, isDeterministic: true) { (pattern: String, text: String) in
            try Regex(pattern).firstMatch(in: text) != nil
        }
        let longest = DqliteFunction.aggregate("longest", initial: "") { (best: inout String, text: String) in
            if text.count > best.count { best = text }
        } result: { best in
            best
        }
        configuration.functions = [regexp, longest]
        configuration.collations = [DqliteCollation("caseless", version: 1) { $0.lowercased() }]

        configuration.extensions = [DqliteExtension(path: library, version: 1)]
    }

    /// Deploys a collation that also ignores an accent, with a migration that removes the tags which become equal.
    private static func rollOut() async throws {
        let first = DqliteMigration(
            "1", sql: "CREATE TABLE tag (name COLLATE caseless UNIQUE); INSERT INTO tag VALUES ('Zoë'), ('Zoe'), ('a')")
        let repair = """
            PRAGMA defer_reindex;
            DELETE FROM tag WHERE name NOT IN (SELECT min(name) FROM tag GROUP BY name COLLATE "new caseless");
            REINDEX;
            """
        let newMigrations = DqliteMigrations([first, DqliteMigration("2", sql: repair)])
        @Sendable func newDefinitions(_ configuration: inout DqliteConfiguration) {
            configuration.node.collations = [
                DqliteCollation("caseless", version: 2) { $0.lowercased().replacing("ë", with: "e") }
            ]
        }
        @Sendable func work(_: DqliteDatabase) {}
        try await DqliteTestCluster.withDatabases(migrations: DqliteMigrations([first])) {
            Self.configure(&$0.node)
        } running: { _ in
        } _: { cluster in
            try cluster.verifyDeclarations(of: Migrations.all)
            try await cluster.deploy(migrations: newMigrations, configure: newDefinitions, running: work)
            let names = try await cluster.database(1).values("SELECT name FROM tag ORDER BY name", as: String.self)
            guard try await names.collect() == ["a", "Zoe"] else { throw Failure(message: "the tags are wrong") }
        }
    }

    static func main() async throws {
        try await Self.rollOut()
        try await DqliteTestCluster.with(migrations: Migrations.all, configure: configure) { cluster, database in
            var random = SeededRandom(seed: 44)
            var vectors: [Int: [Int]] = [:]
            func add(_ count: Int) async throws {
                let new = (0..<count).map { _ in (0..<8).map { _ in random.below(1000) } }
                let first = vectors.count
                let ids = try await database.withTransaction { transaction in
                    var ids: [Int] = []
                    for (offset, vector) in new.enumerated() {
                        ids.append(try await transaction.addArticle(title: "Übung \(first + offset)"))
                        try await transaction.addEmbedding(id: ids[offset], json: "\(vector)")
                    }
                    return ids
                }
                for (id, vector) in zip(ids, new) { vectors[id] = vector }
            }
            func search(_ moment: String) async throws {
                for _ in 0..<20 { try await compare((0..<8).map { _ in random.below(1000) }, in: vectors, database) }
                print("20 searches in \(vectors.count) vectors are right \(moment).")
            }
            try await add(2000)
            try await checkTexts(database)
            try await search("at first")
            let leader = try await cluster.leader()
            cluster.kill(leader)
            try await search("after a kill of the leader")
            try await add(500)
            try await cluster.start(leader)
            try await database.execute("VACUUM")
            try await search("after more inserts and a VACUUM")
            // The module compiles a statement for each of these rows.
            let notes = try await database.value("SELECT count(note) FROM embedding", as: Int.self)
            guard notes == vectors.count else { throw Failure(message: "\(notes) rows have a note") }
            try await checkOtherVersion(in: cluster, database)
        }
    }

    /// Compares the ten nearest neighbors with those that a full computation finds.
    private static func compare(_ query: [Int], in vectors: [Int: [Int]], _ database: DqliteClient) async throws {
        let distances = vectors.mapValues { Double(zip($0, query).reduce(0) { $0 + ($1.0 - $1.1) * ($1.0 - $1.1) }) }
        let nearest = try await database.nearestArticles(json: "\(query)", count: 10).collect()
        let found = nearest.map { distances[$0.id] ?? -1 }
        guard found == Array(distances.values.sorted().prefix(10)), Set(nearest.map(\.id)).count == 10,
            zip(nearest, found).allSatisfy({ abs(($0.distance ?? -1) - $1.squareRoot()) < 0.01 })
        else { throw Failure(message: "the neighbors of \(query) are not \(nearest)") }
    }

    private static func checkTexts(_ database: DqliteClient) async throws {
        let titles = try await database.titlesMatching(pattern: "^Übung 19[89]$").collect()
        // With these calls inside the guard, the optimizer of Swift 6.3.1 crashes; see docs/swift.md.
        let longest = try await database.longestTitle()
        let duplicate = try? await database.addArticle(title: "üBUNG 7")
        guard titles == ["Übung 198", "Übung 199"], longest.count == 10, duplicate == nil else {
            throw Failure(message: "a function or the collation is wrong: \(titles)")
        }
    }

    /// A leader with another version of the module refuses its table, even after a REINDEX, and serves the others.
    private static func checkOtherVersion(in cluster: DqliteTestCluster, _ database: DqliteClient) async throws {
        await cluster.stop(1)
        try await cluster.start(1) { $0.extensions[0].version = 2 }
        while cluster.node(1)?.status?.isServing != true {
            try? await cluster.node(cluster.leader())?.transferLeadership(to: 1)
        }
        try await database.execute("REINDEX")
        try await checkTexts(database)
        do throws(DqliteError) {
            try await database.execute("DELETE FROM embedding WHERE rowid = 1")
        } catch {
            guard error.server?.message.contains("version 1 of the module vec0, but node 1") == true else {
                throw error
            }
            return print("A leader with another version refuses the table.")
        }
        throw Failure(message: "a leader with another version has changed the table")
    }
}
