import DqliteClient
import DqliteLog
import DqliteRaft
import Foundation
import Logging
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Names that differ in any byte are different databases.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct DatabaseSpellingTests {
    private static func run(_ sql: String, in database: String, on node: RunningNode) async throws -> Int {
        try await DqliteConnection.withConnection(to: node.address, database: database, logger: Logger(label: "test")) {
            try await $0.execute(DqliteQuery(unsafeSQL: sql))
            return try await $0.value("SELECT count(*) FROM t", as: Int.self)
        }
    }

    #if os(Linux)
        /// The first database has rows that are only in the log when the checkpoint of the second one ends.
        @Test(arguments: [
            ("caf\u{e9}", "cafe\u{301}", false), ("caf\u{e9}", "cafe\u{301}", true), ("Notes", "notes", false),
        ])
        func crashLosesNothing(_ first: String, _ second: String, sharesRecord: Bool) async throws {
            try await withTemporaryDirectoryAsync { path in
                try await withNode(in: path + "/running") {
                    $0.storage.checkpointPages = 64
                } _: { node in
                    let log = try #require(node.node.member.withLock { $0?.log })
                    for name in [first, second] {
                        _ = try await Self.run("CREATE TABLE t AS SELECT zeroblob(1000000) AS v", in: name, on: node)
                        let last = log.status.lastIndex
                        while !log.status.checkpoints.values.contains(where: { $0.done == last }) {
                            try await Task.sleep(for: .milliseconds(1))
                        }
                        _ = try await Self.run("INSERT INTO t VALUES (1), (2)", in: name, on: node)
                    }
                    try FileManager.default.copyItem(atPath: path + "/running", toPath: path + "/crashed")
                }
                if sharesRecord {
                    // An earlier release has only one record, with the first name and the newest checkpoint.
                    let log = try Log(directory: path + "/crashed/log")
                    let done = try #require(log.status.checkpoints[DatabaseKey(second)]).done
                    try log.saveCheckpoint(of: first, CheckpointProgress(intent: done, done: done))
                    try log.saveCheckpoint(of: second, CheckpointProgress())
                    log.close()
                }
                for _ in 0..<2 {
                    try await withNode(in: path + "/crashed") { node in
                        for name in [first, second] {
                            let count = try await Self.run("SELECT 1", in: name, on: node)
                            #expect(count == 3)
                        }
                    }
                }
            }
        }
    #endif
}
