import DqliteClient
import DqliteFiles
import DqliteLog
import DqliteProtocol
import Foundation
import Logging
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteEngine
@testable import DqliteNode

@Suite(.exclusive, .timeLimit(.minutes(3))) struct LackOfSpaceTests {
    private let cluster = LostDataTests()

    /// Ends the member of a node as a failed installation does.
    private func fail(_ node: DqliteNode, with code: CInt) throws {
        let cause = FileError(.rename, file: "file", code: code)
        try #require(node.member.withLock { $0 }).state.fail(DqliteNodeError(.engine, "cannot continue", cause))
    }

    private func directoryID(of node: DqliteNode) throws -> UInt64 {
        let member = try #require(node.member.withLock { $0 })
        return try #require(try member.directory.identity()).directoryID
    }

    private func expectReturn(of node: DqliteNode, _ log: RecordedLog) async throws {
        func count(_ message: String) -> Int { log.events.withLock { $0.count { $0.message == message } } }
        let before = try self.directoryID(of: node)
        log.events.withLock { $0 = [] }
        try self.fail(node, with: ENOSPC)
        while count("Serving") + count("The node has failed") == 0 { try await Task.sleep(for: .milliseconds(10)) }
        let failures = log.events.withLock { $0.filter { $0.level == .critical }.map(\.message) }
        try #require(failures == [])
        #expect(count("This node waits for disk space") == 1)
        #expect(try self.directoryID(of: node) == before)
    }

    @Test(arguments: [
        (FileError.Operation.write, ENOSPC, true), (.create, EDQUOT, true), (.rename, ENOSPC, true),
        (.sync, ENOSPC, false), (.write, EIO, false), (.open, EMFILE, false),
    ])
    func failureOfMemberKeepsItsCause(operation: FileError.Operation, code: CInt, lacksSpace: Bool) async {
        let cause = FileError(operation, file: "file", code: code)
        let layers: [@Sendable () throws -> Void] = [
            { throw cause }, { throw LogError.failed(cause) }, { try EngineError.onDisk { throw cause } },
            { try SnapshotError.onDisk { throw cause } },
        ]
        for layer in layers {
            let state = Watchers(MemberState())
            let duty = Duty(name: "test", isVital: true) {
                do { try layer() } catch { throw DqliteNodeError(.engine, "cannot continue", error) }
            }
            await duty.run(state, Logger(label: "test") { _ in RecordedLog() })
            #expect(state.current.failure?.lacksSpace == lacksSpace)
        }
    }

    @Test(arguments: [1, 3]) func runningNodeWaitsForSpaceAndKeepsItsData(count: Int) async throws {
        try await self.cluster.withMembers(count) { nodes in
            for node in nodes { _ = try await node.node.waitUntilReady() }
            try await self.cluster.withClient(nodes) { client in
                try await client.execute("CREATE TABLE t AS SELECT 7 AS n")
                try await self.cluster.waitForVoters(nodes)
                // The setting must cost the node its vote only at its start.
                try await nodes[0].restart { $0.isRestored = true }
                _ = try await nodes[0].node.waitUntilReady()
                for node in nodes {
                    try await self.cluster.waitForVoters(nodes)
                    try await self.expectReturn(of: node.node, node.log)
                    #expect(try await self.cluster.rows(client) == [7])
                }
            }
        }
    }

    @Test(arguments: 0...2) func lackOfSpaceHidesNoFailedSync(position: Int) {
        var operations: [FileError.Operation] = [.write, .rename]
        operations.insert(.sync, at: position)
        let state = Watchers(MemberState())
        for operation in operations {
            state.fail(DqliteNodeError(.engine, FileError(operation, file: "\(operation).db", code: ENOSPC)))
        }
        #expect(state.current.failure?.lacksSpace == false)
        #expect(state.current.failure?.message.contains("sync.db") == true)
    }

    @Test func otherFailureEndsTheNode() async throws {
        try await self.cluster.withMembers(1) { nodes in
            _ = try await nodes[0].node.waitUntilReady()
            try self.fail(nodes[0].node, with: EIO)
            #expect(await nodes[0].failure()?.message.contains("the node has stopped: cannot continue") == true)
        }
    }

    /// No disk has the space for a log with the larger segments.
    @Test(arguments: [(1, [1, 2, 4, 4, 1]), (1 << 60, [4, 4, 4, 4, 4])])
    func pausesGrowUntilTheNodeHasWorkedForAWhile(segmentSize: Int, seconds: [Int]) async throws {
        try await withTemporaryDirectoryAsync { path in
            var configuration = DqliteNodeConfiguration(address: .hostname("127.0.0.1"), dataDirectory: path)
            configuration.storage.logSegmentSize = segmentSize
            let directory = try DataDirectory(path: path)
            let backoff = Backoff(first: .seconds(1), longest: .seconds(4))
            let space = SpaceWait(configuration, backoff: backoff, logger: Logger(label: "test") { _ in RecordedLog() })
            for (attempt, expected) in seconds.map({ Duration.seconds($0) }).enumerated() {
                if attempt == 4 { try await Task.sleep(for: backoff.longest) }
                let start = ContinuousClock.now
                let error = FileError(.write, file: path, code: ENOSPC)
                #expect(await space.wait(after: error, in: directory))
                let wait = ContinuousClock.now - start
                if isTimeSimulated { #expect(expected <= wait && wait < expected + .seconds(1)) }
            }
        }
    }
}
