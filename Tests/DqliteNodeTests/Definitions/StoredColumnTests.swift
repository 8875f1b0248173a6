import DqliteClient
import DqliteTesting
import TestSupport
import TestTraits
import Testing

/// Stored generated columns have the values of the recorded versions (rule 67).
@Suite(.exclusive, .timeLimit(.minutes(2))) struct StoredColumnTests {
    /// Version 2 of `fold` has other results, which are equal in the collation of the column.
    private static let person = """
        CREATE TABLE "per son" (name TEXT, other AS (fold(name)), [k,ey] TEXT COLLATE NOCASE AS (other) STORED);
        CREATE INDEX person_key ON "per son" ([k,ey]);
        INSERT INTO "per son" VALUES ('1'), (NULL), ('Ab')
        """
    /// Both versions have the same results, which each affinity stores in its own way.
    private static let numbers = """
        CREATE TABLE numbers (a TEXT, i INTEGER AS (fold(a)) STORED, r REAL AS (fold(a) + 0) STORED,
            t TEXT AS (CAST(fold(a) AS NUMERIC)) STORED, b GENERATED ALWAYS AS (fold(a) -- )
            ) STORED, CHECK (CAST(a AS VARCHAR(30)) > ''));
        INSERT INTO numbers VALUES ('1'), ('01.50'), ('9007199254740993'), ('-'), (NULL)
        """
    private static let problem =
        #"the column "k,ey" of the table "per son" stores results of another version of the function fold"#

    @Test func importRejectsValuesOfAnotherVersion() async throws {
        try await withTemporaryDirectoryAsync { folder in
            let (person, numbers) = (folder + "/person.db", folder + "/numbers.db")
            #expect(try PlainDefinitions(path: person).run(Self.person).failure == "")
            #expect(try PlainDefinitions(path: numbers).run(Self.numbers).failure == "")
            try await SampleDefinitions.withNode(version: 2) { cluster in
                try await cluster.withClient { client in
                    let error = await #expect(throws: DqliteError.self) {
                        try await client.importDatabase(named: "test", from: person, replacing: true)
                    }
                    #expect(error?.server?.message.contains(Self.problem) == true, "\(error as Any)")
                    try await client.importDatabase(named: "test", from: numbers, replacing: true)
                    #expect(try await client.failure(of: "INSERT INTO numbers VALUES ('2')") == "")
                }
                try await cluster.restart(1, version: 1)
                try await cluster.withClient {
                    try await $0.importDatabase(named: "test", from: person, replacing: true)
                }
            }
        }
    }

    @Test func reindexRefusesValuesOfAnotherVersion() async throws {
        try await SampleDefinitions.withNode(version: 1) { cluster in
            try await cluster.withClient { client throws in
                #expect(try await client.failure(of: Self.numbers + ";" + Self.person) == "")
            }
            try await cluster.restart(1, version: 2)
            try await cluster.withClient { client throws in
                let failure = try await client.failure(of: "REINDEX")
                #expect(failure.hasPrefix(Self.problem), "\(failure)")
                let insert = #"INSERT INTO "per son" VALUES ('aB')"#
                #expect(try await client.failure(of: insert).contains("depends on version 1"))
                let advice = #"DROP INDEX person_key; ALTER TABLE "per son" DROP COLUMN [k,ey]; REINDEX"#
                #expect(try await client.failure(of: advice) == "")
                #expect(try await client.failure(of: insert) == "")
            }
        }
    }
}
