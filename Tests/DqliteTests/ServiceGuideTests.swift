import Dqlite
import DqliteServerStores
import Foundation
import Logging
import ServiceLifecycle
import TestSupport
import TestTraits
import Testing

// swift-format-ignore
/// Runs the examples of docs/services.md. They are not formatted, because their lines must be those of the page.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct ServiceGuideTests {
    @Test func pageShowsOnlyExamplesOfThisFile() throws {
        let page = try DocumentationPage("docs/services.md")
        #expect(try page.examples(missingFrom: ["Tests/DqliteTests/ServiceGuideTests.swift"]) == [])
    }

    /// This is only compiled, because it changes the whole process. `ProcessEventTests` runs the same in `dqlite node`.
    private func serve(_ server: some Service, migrations: DqliteMigrations) async throws {
        DqliteDatabase.prepareProcess()
        let database = DqliteDatabase("bookmarks", configuration: .environment(), migrations: migrations)
        try await database.run { try await server.run() }
    }

    @Test func examplesWork() async throws {
        try await withTemporaryDirectoryAsync { directory in
            let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            var configuration = DqliteConfiguration(dataDirectory: directory + "/data")
            configuration.callTimeout = .seconds(60)
            configuration.node.address = .hostname("127.0.0.1", port: 0)
            let database = DqliteDatabase("main", configuration: configuration, logger: logger)
            let group = ServiceGroup(services: [database], logger: logger)
            async let running: Void = group.run()
            async let watching: Void = {
                for await state in database.stateChanges() { logger.info("The node is now \(state)") }
            }()

            let migrations = DqliteMigrations([DqliteMigration("1", sql: "CREATE TABLE note (text TEXT)")])
            let (id, text) = (7, "hello")
            _ = try await database.database(named: "tenant-\(id)", migrations: migrations)
            let tenant = try await database.existingDatabase(named: "tenant-\(id)", migrations: migrations)
            try await tenant.execute("INSERT INTO note (text) VALUES (\(text))")
            let names = try await database.databaseNames()
            try await database.deleteDatabase(named: "tenant-\(id)")
            #expect(names == ["tenant-7"])
            let again = try await database.database(named: "tenant-7", migrations: migrations)
            #expect(try await again.value("SELECT count(*) FROM note", as: Int.self) == 0)

            let seeds = try #require(database.status).servers.map(\.address)
            let store = DqliteYAMLServerStore(path: directory + "/cluster.yaml")
            let settings = DqliteClientConfiguration(seeds: seeds, database: "notes")
            let client = DqliteClient(configuration: settings, store: store, logger: logger)
            let port = try LoopbackPort()
            let address = DqliteAddress.hostname("127.0.0.1", port: port.number)
            try await withThrowingTaskGroup(of: Void.self) { tasks in
                tasks.addTask { await client.run() }
                try await client.withConnection { leader in
                    try await leader.addMember(4, at: address)
                    try await leader.assign(.standby, to: 4)
                    try await leader.removeMember(4)
                }
                while try await store.servers().first?.address != seeds[0] {
                    try await Task.sleep(for: .milliseconds(10))
                }
                tasks.cancelAll()
            }
            withExtendedLifetime(port) {}
            await group.triggerGracefulShutdown()
            _ = try await (running, watching)
        }
    }
}
