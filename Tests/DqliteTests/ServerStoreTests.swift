import CDqliteSQLite
import DqliteNode
import DqliteServerStores
import DqliteTesting
import Foundation
import Logging
import TestSupport
import TestTraits
import Testing

@Suite(.exclusive, .timeLimit(.minutes(2)))
struct ServerStoreTests {
    private static let servers = [
        DqliteServer(id: 0x2dc1_7185_8c31_55be, address: .hostname("10.0.0.1", port: 9001)),
        DqliteServer(id: .max, address: .hostname("::1", port: 9002), role: .standby),
        DqliteServer(id: 3, address: .hostname("db-3.example.com", port: 1), role: .spare),
    ]
    /// The same servers in the form that go-dqlite writes.
    private static let yaml = """
        - Address: 10.0.0.1:9001
          ID: 3297041220608546238
          Role: 0
        - Address: '[::1]:9002'
          ID: 18446744073709551615
          Role: 1
        - Address: db-3.example.com:1
          ID: 3
          Role: 2

        """
    private let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    @Test func yamlFileHasTheFormOfGoDqlite() async throws {
        try await withTemporaryDirectoryAsync { path in
            let store = DqliteYAMLServerStore(path: path + "/cluster.yaml")
            #expect(try await store.servers() == [])
            try await store.setServers(Self.servers)
            #expect(try String(contentsOfFile: path + "/cluster.yaml", encoding: .utf8) == Self.yaml)
            #expect(
                try FileManager.default.attributesOfItem(atPath: path + "/cluster.yaml")[.posixPermissions] as? Int
                    == 0o600)
            let forms = [
                Self.yaml.data(using: .utf16), Data(("\u{feff}# Members\n---\n" + Self.yaml).utf8),
                Data(Self.yaml.replacing("\n", with: "\r\n").utf8), Data(Self.yaml.lowercased().utf8),
            ]
            for form in forms {
                try form?.write(to: URL(filePath: path + "/cluster.yaml"))
                #expect(try await store.servers() == Self.servers)
            }
            try await store.setServers([])
            #expect(try await store.servers() == [])
            try Data().write(to: URL(filePath: path + "/cluster.yaml"))
            #expect(try await store.servers() == [])
            for (data, cause) in [(Data([0x23, 0xe9]), "UTF-8"), (Data(repeating: 10, count: 1 << 20 + 1), "1 MiB")] {
                try data.write(to: URL(filePath: path + "/cluster.yaml"))
                let error = await #expect(throws: DqliteServerStoreError.self) { try await store.servers() }
                #expect(error?.message.contains(cause) == true)
            }
        }
    }

    @Test(arguments: [
        ("name: other", "not a list"), ("- Address: [", "not valid YAML"), ("- Address: host", "HOST:PORT"),
        ("- {Address: 'a:1', ID: x}", "ID of server 1"), ("- {Address: 'a:1', Role: 3}", "Role of server 1"),
    ])
    func otherFileIsNotReplaced(text: String, message: String) async throws {
        try await withTemporaryDirectoryAsync { path in
            try text.write(toFile: path + "/other", atomically: false, encoding: .utf8)
            let error = await #expect(throws: DqliteServerStoreError.self) {
                try await DqliteYAMLServerStore(path: path + "/other").setServers(Self.servers)
            }
            #expect(error?.message.contains(message) == true && error?.path == path + "/other")
            await #expect(throws: DqliteServerStoreError.self) {
                try await DqliteSQLiteServerStore(path: path + "/other").setServers(Self.servers)
            }
            #expect(try String(contentsOfFile: path + "/other", encoding: .utf8) == text)
        }
    }

    @Test func tableHasTheFormOfGoDqlite() async throws {
        try await withTemporaryDirectoryAsync { path in
            var database: OpaquePointer?
            sqlite3_open(path + "/servers.db", &database)
            defer { sqlite3_close(database) }
            let setup = "CREATE TABLE servers (address TEXT, UNIQUE(address)); INSERT INTO servers VALUES ('old:1')"
            #expect(sqlite3_exec(database, setup, nil, nil, nil) == SQLITE_OK)
            let store = DqliteSQLiteServerStore(path: path + "/servers.db")
            #expect(try await store.servers().map(\.address) == [.hostname("old", port: 1)])
            try await store.setServers(Self.servers)
            let check = "DELETE FROM servers WHERE address IN ('10.0.0.1:9001', '[::1]:9002', 'old:1')"
            #expect(sqlite3_exec(database, check, nil, nil, nil) == SQLITE_OK && sqlite3_changes(database) == 2)

            // An update that fails changes nothing.
            let wrong = DqliteSQLiteServerStore(path: path + "/servers.db", column: "typo")
            await #expect(throws: DqliteServerStoreError.self) { try await wrong.setServers(Self.servers) }
            await #expect(throws: DqliteServerStoreError.self) { try await wrong.servers() }
            let odd = DqliteSQLiteServerStore(path: path + "/servers.db", table: "a`; --", column: "b\"c")
            try await odd.setServers(Self.servers)
            #expect(Set(try await odd.servers().map(\.address)) == Set(Self.servers.map(\.address)))
            #expect(try await store.servers().map(\.address) == [Self.servers[2].address])
        }
    }

    private func withClient(
        seeds: [DqliteAddress], _ store: some DqliteServerStore,
        _ body: (DqliteClient) async throws -> Void
    ) async throws {
        var configuration = DqliteClientConfiguration(seeds: seeds, database: "test")
        (configuration.callTimeout, configuration.probeTimeout) = (.seconds(60), .seconds(10))
        configuration.refreshInterval = .milliseconds(50)
        let client = DqliteClient(configuration: configuration, store: store, logger: self.logger)
        async let _ = client.run()
        try await body(client)
    }

    @Test func clientFollowsAClusterWhoseFirstMemberIsReplaced() async throws {
        try await DqliteTestCluster.with(nodes: 1) { cluster in
            let (seeds, store) = (cluster.addresses, DqliteMemoryServerStore())
            try await self.withClient(seeds: seeds, store) { client in
                try await client.execute("CREATE TABLE t AS SELECT 7 AS n")
                // The client is idle during the whole replacement.
                try await cluster.start(2)
                while store.servers().count(where: { $0.role == .voter }) < 2 {
                    try await Task.sleep(for: .milliseconds(10))
                }
                try await cluster.node(1)?.leave()
                await cluster.stop(1)
                while store.servers().map(\.id) != [2] { try await Task.sleep(for: .milliseconds(10)) }
                #expect(try await client.value("SELECT n FROM t", as: Int.self) == 7)
            }
            try await self.withClient(seeds: seeds, store) { client in
                let number = try await client.value("SELECT n FROM t", as: Int.self)
                #expect(number == 7)
            }
        }
    }

    @Test func waitingClientReadsItsStoreAgain() async throws {
        try await DqliteTestCluster.with(nodes: 1) { cluster in
            let store = DqliteMemoryServerStore()
            try await self.withClient(seeds: [], store) { client in
                var cause: DqliteError?
                while cause == nil {
                    let error = await #expect(throws: DqliteError.self) {
                        try await client.execute("SELECT 1", options: .init(timeout: .milliseconds(20)))
                    }
                    cause = try #require(error).underlyingError as? DqliteError
                }
                #expect(cause?.message == "the store and the seeds are both empty")
                store.setServers([DqliteServer(id: 1, address: cluster.addresses[0])])
                #expect(try await client.value("SELECT 1", as: Int.self) == 1)
            }
        }
    }
}
