import DqliteTesting
import Foundation
import TestSupport
import Testing

@Suite(.timeLimit(.minutes(2)))
struct ReadmeTests {
    /// `scripts/service` compiles the service, so its code in README.md compiles, too.
    @Test func readmeShowsProgramsThatRun() throws {
        let files = [
            "Examples/Service/Sources/Service/Service.swift", "Tests/DqliteTests/ReadmeClient.swift",
            "schema/dqlite/client.proto",
        ]
        let page = try DocumentationPage("README.md")
        let whole = page.examples.filter { $0.language == "proto" || $0.code.hasPrefix("import ") }
        #expect(whole.count == files.count)
        #expect(try Set(page.examples(in: ["swift", "proto"], missingFrom: files)).isDisjoint(with: whole))
    }

    @Test func readmeShowsUsesOfGeneratedCode() throws {
        let files = [
            "DqliteNode/Clients/LocalResponse.swift", "DqliteClient/Connection/DqliteConnection+Cluster.swift",
            "CDqliteProtocol/include/dqlite/client.pb-c.h",
        ]
        let rows = try DocumentationPage.table(after: "## One schema for the node and its clients", in: "README.md")
        #expect(rows.count == files.count)
        for (row, file) in zip(rows, files) {
            #expect(try DocumentationPage.read("Sources/" + file).contains(row[2].dropFirst().dropLast()), "\(row)")
        }
    }

    @Test func clientCountsVisitsAcrossFailover() async throws {
        try await DqliteTestCluster.with { cluster in
            let seeds = cluster.addresses
            #expect(try await countVisit(to: "/", seeds: seeds) == 1)
            try await cluster.kill(cluster.leader())
            #expect(try await countVisit(to: "/", seeds: seeds) == 2)
            #expect(try await countVisit(to: "/o'clock", seeds: seeds) == 1)
        }
    }
}
