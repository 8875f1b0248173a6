// README.md shows this file, and `ReadmeTests` runs it.
import DqliteClient
import Logging

func countVisit(to page: String, seeds: [DqliteAddress]) async throws -> Int {
    var settings = DqliteClientConfiguration(seeds: seeds, database: "visits")
    settings.callTimeout = .seconds(30)  // For a call with all of its retries
    settings.probeTimeout = .seconds(2)  // For connecting to a node, and asking it for the leader
    settings.retry.initialBackoff = .milliseconds(20)  // The pause doubles after each attempt
    settings.retry.maximumBackoff = .seconds(2)
    return try await DqliteClient.withClient(configuration: settings, logger: Logger(label: "visits")) { client in
        try await client.withTransaction(retry: .ifNotCommitted, options: .sharingCommits) { transaction in
            try await transaction.execute("CREATE TABLE IF NOT EXISTS visit (page TEXT)")
            try await transaction.execute("INSERT INTO visit VALUES (\(page))")
            return try await transaction.value("SELECT count(*) FROM visit WHERE page = \(page)")
        }
    }
}
