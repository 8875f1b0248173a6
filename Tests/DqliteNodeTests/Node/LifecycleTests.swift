import DqliteFraming
import DqliteNode
import DqliteProtocol
import Foundation
import Logging
import NIOCore
import ServiceLifecycle
import Synchronization
import TestSupport
import TestTraits
import Testing

/// Tests how nodes start and stop.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct LifecycleTests {
    private let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    private func startError(_ configuration: DqliteNodeConfiguration) async throws -> DqliteNodeError {
        let node = DqliteNode(configuration: configuration, logger: self.logger)
        let error = try await #require(throws: DqliteNodeError.self) { try await node.run() }
        // Tasks that wait for the node get the same error.
        let waiting = try await #require(throws: DqliteNodeError.self) { try await node.waitUntilReady() }
        #expect(waiting == error)
        return error
    }

    @Test func invalidConfigurationsPreventStart() async throws {
        try await withTemporaryDirectoryAsync { path in
            func configuration(_ host: String, port: Int = 0, directory: String? = nil) -> DqliteNodeConfiguration {
                DqliteNodeConfiguration(
                    address: .hostname(host, port: port), dataDirectory: directory ?? path + "/node")
            }
            #expect(try await self.startError(configuration("0.0.0.0")).code == .address)
            #expect(try await self.startError(configuration("no-such-host.invalid")).code == .address)
            #expect(try await self.startError(configuration("127.0.0.1", port: 70000)).code == .invalidConfiguration)
            #expect(
                try await self.startError(configuration("127.0.0.1", directory: path + "/a/b")).code == .dataDirectory)
            var socket = configuration("127.0.0.1")
            socket.address = .unixDomainSocket(path: path + "/socket")
            let socketError = try await self.startError(socket)
            #expect(socketError.code == .invalidConfiguration)
            #expect(socketError.message.contains("Unix domain socket"))
            #expect(!FileManager.default.fileExists(atPath: socket.dataDirectory))
            var zero = configuration("127.0.0.1")
            zero.id = 0
            #expect(try await self.startError(zero).code == .invalidConfiguration)
            var limits = configuration("127.0.0.1")
            limits.limits.frameSize = 1 << 40
            let error = try await self.startError(limits)
            #expect(error.code == .invalidConfiguration)
            #expect(error.message.contains("limits.frameSize"))
        }
    }

    @Test func addressOrDirectoryInUsePreventsStart() async throws {
        try await withTemporaryDirectoryAsync { path in
            try await withNode(in: path + "/node") { node in
                let sameAddress = DqliteNodeConfiguration(address: node.address, dataDirectory: path + "/other")
                let error = try await self.startError(sameAddress)
                #expect(error.code == .address)
                #expect(error.message.contains("in use"))
                let sameDirectory = DqliteNodeConfiguration(
                    address: .hostname("127.0.0.1", port: 0), dataDirectory: path + "/node")
                #expect(try await self.startError(sameDirectory).code == .locked)
            }
        }
    }

    @Test func dataSurvivesRestart() async throws {
        try await withTemporaryDirectoryAsync { path in
            try await withNode(in: path + "/node") { node in
                try await node.opened { connection in
                    try await connection.exec("CREATE TABLE t (x)")
                    try await connection.exec("INSERT INTO t VALUES (1)")
                    try await connection.exec("BEGIN IMMEDIATE")
                    try await connection.exec("INSERT INTO t VALUES (2)")
                    // The shutdown rolls back the open transaction.
                    await node.group.triggerGracefulShutdown()
                    #expect(await connection.isClosed())
                }
            }
            try await withNode(in: path + "/node") { node in
                try await node.opened { connection in
                    let values = try await connection.query("SELECT x FROM t")
                    #expect(values == [.integer(1)])
                }
            }
            var other = DqliteNodeConfiguration(
                address: .hostname("127.0.0.1", port: 0), dataDirectory: path + "/node")
            other.id = 2
            let error = try await self.startError(other)
            #expect(error.code == .identity, "\(error)")
        }
    }

    @Test func damagedLogPreventsStart() async throws {
        try await withTemporaryDirectoryAsync { path in
            let directory = path + "/node"
            try await withNode(in: directory) { node in
                try await node.opened { connection in
                    try await connection.exec("CREATE TABLE t (x)")
                    try await connection.exec("INSERT INTO t VALUES (1)")
                }
            }
            let segment = directory + "/log/segment-0000000000000001"
            let file = try #require(FileHandle(forUpdatingAtPath: segment))
            try file.seek(toOffset: 3000)
            let byte = try #require(try file.read(upToCount: 1)?.first)
            try file.seek(toOffset: 3000)
            try file.write(contentsOf: Data([byte ^ 1]))
            try file.close()
            func contents() throws -> [String: Data] {
                let names = try #require(FileManager.default.enumerator(atPath: directory)).compactMap { $0 as? String }
                return Dictionary(
                    uniqueKeysWithValues: names.map {
                        ($0, FileManager.default.contents(atPath: "\(directory)/\($0)") ?? Data())
                    })
            }
            let before = try contents()
            for _ in 0..<2 {
                let configuration = DqliteNodeConfiguration(
                    address: .hostname("127.0.0.1", port: 0), dataDirectory: directory)
                let error = try await self.startError(configuration)
                #expect(error.code == .engine)
                #expect(error.message.contains("segment-0000000000000001 is damaged at byte "))
            }
            #expect(try contents() == before)
        }
    }

    @Test func shutdownWaitsForRunningRequest() async throws {
        try await withNode { node in
            try await node.opened { holder in
                try await holder.exec("CREATE TABLE t (x)")
                // This query takes a fraction of a second, so it is usually still running when the shutdown starts.
                let sql = """
                    WITH RECURSIVE n (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n LIMIT 300000)
                    SELECT count(*) FROM n
                    """
                try await holder.send(QuerySQLRequest(sql: sql))
                await node.group.triggerGracefulShutdown()
                // If the request arrived before the shutdown, the node responds to it. Otherwise, the connection closes
                // without a response.
                if let frame = try await holder.frame() {
                    #expect(try frame.message(RowsResponse.self).values == [.integer(300000)])
                }
                #expect(await holder.isClosed())
            }
        }
    }

    @Test func shutdownInterruptsAfterTimeout() async throws {
        try await withNode {
            $0.timeouts.shutdown = .milliseconds(50)
        } _: { node in
            try await node.opened { connection in
                try await connection.send(QuerySQLRequest(sql: DqliteEncodingTests.manyRows))
                #expect(try await connection.response(RowsResponse.self).more)
                await node.group.triggerGracefulShutdown()
                var last: DqliteFrame?
                while let frame = try await connection.frame() { last = frame }
                #expect(try last?.message(FailureResponse.self).code == FailureCode.abort)
            }
        }
    }

    @Test(.realTime("DNS")) func cancellationStopsNodeImmediately() async throws {
        try await withTemporaryDirectoryAsync { path in
            let node = DqliteNode(
                configuration: .init(address: .hostname("localhost", port: 0), dataDirectory: path + "/node"),
                logger: self.logger)
            try await withThrowingTaskGroup(of: Void.self) { tasks in
                tasks.addTask { try await node.run() }
                let address = try await node.waitUntilReady()
                try await TestConnection.with(address) { connection in
                    try await connection.send(ByteBuffer(integer: Preface.dqlite, endianness: .little))
                    #expect(try await connection.call(OpenRequest(name: "test")) == DatabaseResponse())
                    try await connection.send(QuerySQLRequest(sql: DqliteEncodingTests.endless))
                    tasks.cancelAll()
                    while try await connection.frame() != nil {}
                }
                try await tasks.waitForAll()
            }
            let error = try await #require(throws: DqliteNodeError.self) { try await node.run() }
            #expect(error.code == .stopped)
        }
    }

    @Test func waitUntilReadyCanBeCanceled() async throws {
        let node = DqliteNode(
            configuration: .init(address: .hostname("localhost", port: 0), dataDirectory: "unused"),
            logger: self.logger)
        await withThrowingTaskGroup(of: Void.self) { tasks in
            tasks.addTask { _ = try await node.waitUntilReady() }
            tasks.cancelAll()
            await #expect(throws: CancellationError.self) { try await tasks.waitForAll() }
        }
    }

    @Test func nodeWithoutClusterRejectsClients() async throws {
        try await withNode {
            $0.id = 2
        } _: { node in
            try await node.connected { connection in
                #expect(try await connection.call(LeaderRequest()) == ServerResponse())
                let failure: FailureResponse = try await connection.call(OpenRequest(name: "test"))
                #expect(failure.code == FailureCode.notLeader)
            }
        }
    }

    @Test func requestsAreLoggedOnlyAtTraceLevel() async throws {
        let log = RecordedLog()
        var logger = Logger(label: "test") { _ in log }
        logger.logLevel = .trace
        try await withNode(logger: logger) { node in
            try await node.opened { connection in
                for _ in 0..<50 {
                    _ = try await connection.query("SELECT 1")
                    _ = try await connection.call(ExecSQLRequest(sql: "nonsense"), FailureResponse.self)
                }
            }
        }
        let levels = log.events.withLock { $0.map(\.level) }
        // The node logs its start, the new leader, and its end.
        #expect(levels.count { $0 == .trace } >= 100)
        #expect(levels.count { $0 == .debug } < 10)
        #expect(levels.count { $0 > .debug } == 3)
    }
}
