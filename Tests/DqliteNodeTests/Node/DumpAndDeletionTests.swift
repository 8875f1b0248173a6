import DqliteClient
import DqliteLog
import DqliteRaft
import Logging
import NIOCore
import Synchronization
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive, .timeLimit(.minutes(2)))
struct DumpAndDeletionTests {
    @Test(arguments: [DqliteConnectionConfiguration.Encoding.dqlite, .protobuf])
    func clientReceivesLargeDump(_ encoding: DqliteConnectionConfiguration.Encoding) async throws {
        try await withNode { node in
            try await DqliteConnection.withConnection(
                to: node.address, database: "test", configuration: .init(encoding: encoding),
                logger: Logger(label: "test")
            ) { connection in
                try await connection.execute("CREATE TABLE t (a)")
                try await connection.execute("INSERT INTO t VALUES (randomblob(3000000))")
                let files = try await connection.dump()
                #expect(files.map(\.name) == ["test", "test-wal"])
                #expect(files[0].content.readableBytes > 3_000_000)
                #expect(try await node.node.dump(database: "test") == files[0].content)
            }
        }
    }

    @Test func logForgetsDeletedDatabase() async throws {
        try await withNode {
            $0.storage.logSegmentSize = 1 << 20
            $0.storage.checkpointPages = 16
        } _: { node in
            let log = try #require(node.node.member.withLock { $0?.log })
            try await DqliteConnection.withConnection(
                to: node.address, database: "test", logger: Logger(label: "test")
            ) { connection in
                try await connection.execute("CREATE TABLE t (a)")
                try await connection.deleteDatabase("test")
            }
            try await DqliteConnection.withConnection(
                to: node.address, database: "other", logger: Logger(label: "test")
            ) { connection in
                try await connection.execute("CREATE TABLE t (a)")
                // The deletion ends with a checkpoint. After that, the log must not keep the record for long.
                while log.status.checkpoints["test"] == nil { try await Task.sleep(for: .milliseconds(1)) }
                while log.status.checkpoints["test"] != nil {
                    try await connection.execute("INSERT INTO t VALUES (randomblob(200000))")
                }
            }
        }
    }

    @Test func clientDeletesDatabase() async throws {
        try await withNode { node in
            try await DqliteConnection.withConnection(
                to: node.address, database: "test", logger: Logger(label: "test")
            ) { connection in
                try await connection.execute("CREATE TABLE t (a)")
                try await connection.deleteDatabase("test")
                try await connection.execute("CREATE TABLE t (a, b)")
                let error = await #expect(throws: DqliteError.self) { try await connection.deleteDatabase("other") }
                #expect(error?.server?.extendedResultCode == 1002)
            }
        }
    }
}
