// README.md shows parts of this file, and `ReadmeTests` runs the client.
import Dqlite
import Logging

// swift-format-ignore
func countNotes(seeds: [DqliteAddress]) async throws -> Int {
    let settings = DqliteClientConfiguration(seeds: seeds, database: "notes")
    return try await DqliteClient.withClient(configuration: settings, logger: Logger(label: "notes")) { client in
        try await client.value("SELECT count(*) FROM note")
    }
}

/// This is only compiled, because it changes the whole process. `scripts/test-start` runs it.
func countVisit() async throws {
    DqliteDatabase.prepareProcess()
    let database = DqliteDatabase("site", configuration: .environment())
    try await database.run {
        let page = "/home"
        try await database.write { transaction in
            try await transaction.execute("CREATE TABLE IF NOT EXISTS visit (page TEXT)")
            try await transaction.execute("INSERT INTO visit VALUES (\(page))")
        }
        let count: Int = try await database.value("SELECT count(*) FROM visit WHERE page = \(page)")
        print("This is visit \(count) of \(page)")
    }
}
