import DqliteTesting
import Foundation
import TestSupport
import TestTraits
import Testing

@Suite(.exclusive, .timeLimit(.minutes(2)))
struct ReadmeTests {
    /// `scripts/test-start` compiles the code of docs/start.md, and `scripts/test-python` runs that in Python.
    @Test func allCodeIsCompiled() throws {
        let files = ["Tests/DqliteTests/ReadmeClient.swift", "schema/dqlite/client.proto", "docs/start.md"]
        let page = DocumentationPage(
            text: try DocumentationPage.read("README.md").replacing("import Dqlite\n", with: ""))
        #expect(Set(page.examples.map(\.language)) == ["sh", "swift", "sql", "proto", "python"])
        #expect(try page.examples(in: ["swift", "sql", "proto"], missingFrom: files) == [])
    }

    @Test func readmeShowsUsesOfGeneratedCode() throws {
        let files = [
            "DqliteNode/Serving/Clients/LocalResponse.swift", "DqliteClient/Connection/DqliteConnection+Cluster.swift",
            "CDqliteProtocol/include/dqlite/client.pb-c.h",
        ]
        let rows = try DocumentationPage.table(after: "## One schema for the node and its clients", in: "README.md")
        #expect(rows.count == files.count)
        for (row, file) in zip(rows, files) {
            #expect(try DocumentationPage.read("Sources/" + file).contains(row[2].dropFirst().dropLast()), "\(row)")
        }
    }

    @Test func clientCountsNotesAcrossFailover() async throws {
        try await DqliteTestCluster.with { cluster in
            let seeds = cluster.addresses
            let settings = DqliteClientConfiguration(seeds: seeds, database: "notes")
            try await DqliteClient.withClient(configuration: settings, logger: Copies.logger) {
                _ = try await $0.execute("CREATE TABLE note (text); INSERT INTO note VALUES ('a'), ('b')")
            }
            #expect(try await countNotes(seeds: seeds) == 2)
            try await cluster.kill(cluster.leader())
            #expect(try await countNotes(seeds: seeds) == 2)
        }
    }
}
