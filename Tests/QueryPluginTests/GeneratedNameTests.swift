import DqliteTesting
import TestTraits
import Testing

@Suite(.exclusive, .timeLimit(.minutes(2)))
struct GeneratedNameTests {
    @Test func generatedFunctionsCanHaveTheNamesOfTheLibrary() async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: Migrations.all) { _, database in
            let text = try await database.read()
            #expect("\(text)".contains("generated"))
            #expect(try await database.write(timeout: BookmarkID(rawValue: 0)) == 0)
            #expect(try await database.write { try await $0.write(timeout: BookmarkID(rawValue: 0)) } == 0)
        }
    }
}
