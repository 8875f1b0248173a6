import Dqlite
import DqliteTesting
import TestTraits
import Testing

/// Tests what a program can do with `DqliteTestCluster`.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct FailoverTests {
    private static let migrations = DqliteMigrations([
        DqliteMigration("0001_create_book", sql: "CREATE TABLE book (title TEXT NOT NULL)")
    ])

    @Test(.realSockets) func rowSurvivesFailover() async throws {
        try await DqliteTestCluster.with(migrations: Self.migrations) { cluster, database in
            try await database.execute("INSERT INTO book (title) VALUES ('Earthsea')")
            try await cluster.kill(cluster.leader())
            #expect(try await database.value("SELECT title FROM book", as: String.self) == "Earthsea")
        }
    }

    /// The client must notice a leader that stops responding although its connections stay open.
    @Test func pausedLeaderIsReplacedWithinTimeoutOfCall() async throws {
        try await DqliteTestCluster.with(migrations: Self.migrations) { cluster, database in
            let leader = try await cluster.leader()
            cluster.pause(leader)
            #expect(try await database.value("SELECT count(*) FROM book", as: Int.self) == 0)
            try await database.withTransaction(repeatable: true) { transaction in
                try await transaction.execute("INSERT INTO book (title) VALUES ('Earthsea')")
            }
            #expect(try await cluster.leader(except: leader) != leader)
            cluster.resume(leader)
            try await cluster.waitUntilEqual()
        }
    }

    /// The second call gives up on the leader first, because it cannot open its session. The write is still in flight.
    @Test func writeToPausedLeaderSucceedsAfterClientHasMovedOn() async throws {
        try await DqliteTestCluster.with(migrations: Self.migrations) { cluster, database in
            let options = DqliteCallOptions(timeout: .seconds(30))
            cluster.pause(try await cluster.leader())
            async let write = database.execute("INSERT INTO book (title) VALUES ('Earthsea')", options: options)
            try await database.withConnection(options: options) { connection in
                _ = try await connection.execute("INSERT INTO book (title) VALUES ('Ubik')")
            }
            #expect(try await write.changes == 1)
            #expect(try await database.value("SELECT count(*) FROM book", as: Int.self) == 2)
        }
    }

    @Test func pauseHoldsBackTheNextRequest() async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: Self.migrations) { cluster, database in
            for _ in 0..<50 {
                try await database.execute("DELETE FROM book")
                cluster.pause(1)
                await #expect(throws: DqliteError.self) {
                    try await database.withConnection(options: DqliteCallOptions(timeout: .milliseconds(20))) { _ in }
                }
                cluster.resume(1)
            }
        }
    }

    @Test func clientReplacesDeadMember() async throws {
        try await DqliteTestCluster.with(migrations: Self.migrations) { cluster, database in
            let leader = try await cluster.leader()
            let dead: UInt64 = leader == 3 ? 2 : 3
            let address = cluster.addresses[Int(dead) - 1]
            cluster.kill(dead)
            try await database.withConnection { connection in
                try await connection.removeMember(dead)
                #expect(try await connection.cluster().map(\.id).sorted() == [1, 2, 3].filter { $0 != dead })
                try await connection.addMember(7, at: address)
                #expect(try await connection.cluster().contains(DqliteServer(id: 7, address: address, role: .spare)))
                try await connection.assign(.standby, to: 7)
                #expect(try await connection.cluster().first { $0.id == 7 }?.role == .standby)
            }
        }
    }

    @Test func wipedNodeGetsItsDataBack() async throws {
        try await DqliteTestCluster.with(migrations: Self.migrations) { cluster, database in
            try await database.execute("INSERT INTO book (title) VALUES ('Earthsea')")
            let leader = try await cluster.leader()
            try await cluster.wipe(leader)
            try await cluster.waitUntil { status in status.servers.count { $0.role == .voter } == 3 }
            try await cluster.waitUntilEqual()
            #expect(try await database.value("SELECT title FROM book", as: String.self) == "Earthsea")
        }
    }
}
