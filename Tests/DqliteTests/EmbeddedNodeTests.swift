import Dqlite
import Logging
import ServiceLifecycle
import TestSupport
import TestTraits
import Testing

@testable import DqliteClient

/// Tests requests to the node in the same process, which use no socket.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct EmbeddedNodeTests {
    private static let endless = "WITH n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n"

    private func withDatabase(_ body: (DqliteDatabase) async throws -> Void) async throws {
        try await withTemporaryDirectoryAsync { path in
            let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            var configuration = DqliteConfiguration(dataDirectory: path + "/data")
            configuration.client.connection.maximumRowSize = 16 << 20
            let database = DqliteDatabase("test", configuration: configuration, logger: logger)
            let group = ServiceGroup(services: [database], logger: logger)
            async let running: Void = group.run()
            try await database.waitUntilReady()
            try await database.withTransaction { transaction in
                #expect(transaction.connection.link.isLocal)
                try await transaction.execute("CREATE TABLE t (n INTEGER, text TEXT)")
                let text = String(repeating: "x", count: 200)
                try await transaction.insert(
                    into: "t", columns: ["n", "text"], rows: (1...20_000).map { ($0, text) })
            }
            try await body(database)
            await group.triggerGracefulShutdown()
            try await running
        }
    }

    /// The result is larger than the window, so the node must pause and continue.
    @Test func largeResultIsStreamed() async throws {
        try await self.withDatabase { database in
            var sum = 0
            for try await row in try await database.query("SELECT n, text FROM t") { sum += try row.decode(Int.self) }
            #expect(sum == 20_000 * 20_001 / 2)
            try await database.client.withConnection { connection in
                var rows = try await connection.query("SELECT n, text FROM t").makeAsyncIterator()
                _ = try await rows.next()
                let error = await #expect(throws: DqliteError.self) { try await connection.execute("DELETE FROM t") }
                #expect(error?.code == .resultNotRead && error?.outcome == .notCommitted)
                var count = 1
                while try await rows.next() != nil { count += 1 }
                #expect(count == 20_000)
            }
        }
    }

    @Test func rowThatIsTooLargeIsRejected() async throws {
        try await self.withDatabase { database in
            let error = await #expect(throws: DqliteError.self) {
                try await database.value("SELECT zeroblob(\(17 << 20))", as: [UInt8].self)
            }
            #expect(error?.code == .rowTooLarge && error?.outcome == .notCommitted)
            let length = try await database.value("SELECT length(zeroblob(\(17 << 20)))", as: Int.self)
            #expect(length == 17 << 20)
        }
    }

    /// After the first runs, short reads run on the calling thread. They must return the same results and errors.
    @Test func repeatedReadsSeeAllChanges() async throws {
        try await self.withDatabase { database in
            for number in 1...50 {
                try await database.execute("UPDATE t SET text = \("text \(number)") WHERE n = 7")
                let text = try await database.value("SELECT text FROM t WHERE rowid = \(7)", as: String.self)
                #expect(text == "text \(number)")
                let rows = try await database.query("SELECT n, text FROM t WHERE rowid > \(number) LIMIT \(number)")
                #expect(rows.columns.names == ["n", "text"])
                let numbers = try await rows.decode(Int.self).collect()
                #expect(numbers == Array(number + 1...2 * number))
                let missing = await #expect(throws: DqliteError.self) {
                    try await database.value("SELECT text FROM t WHERE rowid = \(0)", as: String.self)
                }
                #expect(missing?.code == .noRow)
                let mismatch = await #expect(throws: DqliteError.self) {
                    try await database.value("SELECT text FROM t WHERE rowid = \(7)", as: Int.self)
                }
                #expect(mismatch?.code == .decoding)
            }
        }
    }

    @Test func longQueryEndsAtItsDeadlineOrWhenCanceled() async throws {
        try await self.withDatabase { database in
            let options = DqliteCallOptions(timeout: .milliseconds(50))
            let late = await #expect(throws: DqliteError.self) {
                try await database.query(DqliteQuery(unsafeSQL: Self.endless), options: options).collect()
            }
            #expect(late?.code == .deadlineExceeded)
            let task = Task { try await database.query(DqliteQuery(unsafeSQL: Self.endless)).collect() }
            while !database.isBusy { await Task.yield() }
            task.cancel()
            let canceled = await #expect(throws: DqliteError.self) { try await task.value }
            #expect(canceled?.code == .cancelled)
            let count = try await database.value("SELECT count(*) FROM t", as: Int.self)
            #expect(count == 20_000)
        }
    }

    @Test func preparedStatementsAndStaleReadsWork() async throws {
        try await self.withDatabase { database in
            try await database.client.withConnection { connection in
                try await connection.withPreparedStatement("SELECT text FROM t WHERE n = ?") { statement in
                    for number in 1...3 {
                        let texts = try await statement.query(number).decode(String.self).collect()
                        #expect(texts.first?.count == 200)
                    }
                }
            }
            let options = DqliteCallOptions(readConsistency: .stale(maximumLag: .seconds(1)))
            #expect(try await database.value("SELECT count(*) FROM t", as: Int.self, options: options) == 20_000)
        }
    }
}

extension DqliteDatabase {
    /// Whether a call is in flight.
    fileprivate var isBusy: Bool { self.client.readers.current?.isBusy == true }
}
