import Dqlite
import Foundation
import Logging
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Like SQLite, a program that has asked for no address has none.
@Suite(.exclusive, .timeLimit(.minutes(1))) struct NoAddressTests {
    private func database(
        in path: String, change: (inout DqliteConfiguration) -> Void = { _ in }
    ) -> DqliteDatabase {
        var configuration = DqliteConfiguration(dataDirectory: path)
        change(&configuration)
        return DqliteDatabase("test", configuration: configuration, logger: Copies.logger)
    }

    @Test(arguments: [false, true]) func programOpensAPortOnlyWithAnAddress(usesDqliteEncoding: Bool) async throws {
        try await withTemporaryDirectoryAsync { path in
            for (run, hasAddress) in [false, true, false, false].enumerated() {
                let database = self.database(in: path + "/data") {
                    if hasAddress { $0.node.address = .hostname("127.0.0.1", port: 0) }
                    if usesDqliteEncoding { $0.client.connection.encoding = .dqlite }
                }
                try await database.run {
                    try await database.execute("CREATE TABLE IF NOT EXISTS t (n)")
                    try await database.execute("INSERT INTO t VALUES (1)")
                    #expect(try await database.value("SELECT count(*) FROM t", as: Int.self) == run + 1)
                    #expect(try await (database.node.waitUntilReady().port != 0) == hasAddress)
                    let status = try await database.cluster.status()
                    #expect(status.isHealthy && status.members.count == 1)
                    // The dqlite encoding lacks the following requests.
                    if hasAddress { return }
                    #expect(try await database.databaseNames() == ["test"])
                    try await database.backup(to: path + "/copy.db")
                    try await database.importDatabase(named: "test", from: path + "/copy.db", replacing: true)
                }
            }
        }
    }

    @Test func nodeWithoutAnAddressGetsNoMembers() async throws {
        try await withTemporaryDirectoryAsync { path in
            let database = self.database(in: path + "/data")
            try await database.run {
                let error = await #expect(throws: DqliteError.self) {
                    try await database.client.withConnection {
                        try await $0.addMember(2, at: .hostname("127.0.0.1", port: LoopbackPort.unassigned()))
                    }
                }
                #expect(error?.server?.message.contains("no other node could reach this one") == true)
            }
        }
    }

    @Test func memberOfAClusterNeedsItsAddress() async throws {
        try await withTemporaryDirectoryAsync { path in
            let address = DqliteAddress.hostname("127.0.0.1", port: LoopbackPort.unassigned())
            let first = self.database(in: path + "/1") { $0.node.address = address }
            let second = self.database(in: path + "/2") { $0.node.start = .join([address], role: .standby) }
            try await first.run { try await second.run {} }
            let error = await #expect(throws: DqliteNodeError.self) { try await self.database(in: path + "/1").run() }
            #expect(error?.message.contains("belongs to a cluster with other nodes") == true)
        }
    }
}
