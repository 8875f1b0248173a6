import Dqlite
import DqliteClient
import DqliteTesting
import Foundation
import NIOCore
import NIOPosix
import Synchronization
import TestTraits
import Testing

/// A closure that holds the write lock needs none of Swift's threads (rule 90).
@Suite(.exclusive, .timeLimit(.minutes(3)), .serialized)
struct ClosureExecutorTests {
    /// Blocks threads until it opens. The time limit only keeps a failing test from hanging.
    private final class Gate: Sendable {
        private let group = DispatchGroup()
        private let end = DispatchTime.now() + 20

        init() { self.group.enter() }

        func open() { self.group.leave() }
        /// Returns `false` if the gate has stayed closed.
        func block() -> Bool { self.group.wait(timeout: self.end) == .success }
    }

    enum Place: CaseIterable { case leader, follower, remote, dqliteEncoding }

    enum Form: CaseIterable {
        case write, failingWrite, childTasks, savepoint, actor, withTransaction, deferred, onConnection, ownBegin
        case ownConnection
    }

    private actor Owner {
        func write(_ client: DqliteClient, _ body: @Sendable (any DqliteQueryable) async throws -> Void) async throws {
            try await client.write { transaction in
                try await body(transaction)
                self.assertIsolated()
            }
        }
    }

    private static let schema = "CREATE TABLE t (n)"

    private func withClient(
        _ place: Place, in turns: TurnCluster, _ body: (DqliteClient) async throws -> Void
    ) async throws {
        if place == .leader { return try await body(turns.leader.client) }
        if place == .follower { return try await body(turns.follower.client) }
        var configuration = DqliteClientConfiguration(seeds: turns.cluster.addresses, database: "test")
        configuration.connection.encoding = place == .remote ? .protobuf : .dqlite
        try await DqliteClient.withClient(configuration: configuration, logger: Copies.logger, body)
    }

    private func run(
        _ form: Form, on client: DqliteClient, leader: DqliteAddress,
        _ body: @escaping @Sendable (any DqliteQueryable) async throws -> Void
    ) async throws {
        func withOwnBegin(_ connection: DqliteConnection) async throws {
            try await connection.execute("BEGIN IMMEDIATE")
            try await body(connection)
            try await connection.execute("COMMIT")
        }
        switch form {
        case .write: try await client.write(body)
        case .failingWrite:
            await #expect(throws: ProgramError.self) {
                try await client.write { transaction in
                    try await body(transaction)
                    throw ProgramError()
                }
            }
        case .childTasks:
            try await client.write { transaction in try await inTasks(1) { _ in try await body(transaction) } }
        case .savepoint: try await client.write { try await $0.write(body) }
        case .actor: try await Owner().write(client, body)
        case .withTransaction: try await client.withTransaction { try await body($0) }
        case .deferred: try await client.withTransaction(.deferred) { try await body($0) }
        case .onConnection:
            let connection = try await DqliteConnection.connect(to: leader, database: "test", logger: Copies.logger)
            try await connection.write(body)
            await connection.close()
        case .ownBegin: try await client.withConnection(withOwnBegin)
        case .ownConnection:
            try await DqliteConnection.withConnection(to: leader, database: "test", logger: Copies.logger, withOwnBegin)
        }
    }

    /// After the first statement, other tasks take all of Swift's threads, and keep them until the next writer has
    /// committed. The closure must therefore run its other statements, and release the lock, without such a thread.
    @Test(arguments: sized([.follower], full: Place.allCases)) func closureEndsWhileOtherTasksHoldAllThreads(
        place: Place
    ) async throws {
        try await TurnCluster.with(Self.schema) { turns in
            let leader = turns.leader
            let address = try await leader.client.withConnection { $0.address }
            try await self.withClient(place, in: turns) { client in
                for form in Form.allCases {
                    let (others, input) = AsyncStream.makeStream(of: Task<Bool, any Error>.self)
                    try await self.run(form, on: client, leader: address) { transaction in
                        try await transaction.add(1)
                        let gate = Gate()
                        // Dispatch has at most 255 threads, and a queue for each priority.
                        for _ in 0..<256 { input.yield(Task.detached(priority: Task.currentPriority) { gate.block() }) }
                        input.yield(
                            Task.detached(executorPreference: leader.client.taskExecutor) {
                                defer { gate.open() }
                                try await leader.add(3)
                                return true
                            })
                        // A client in the node's process yields after every 16 calls.
                        for _ in 0..<10 { _ = try await (transaction.add(2), transaction.numbers()) }
                    }
                    input.finish()
                    var waited = 0
                    for await task in others where try await !task.value { waited += 1 }
                    try #require(waited == 0, "\(form) has waited for one of Swift's threads")
                    let own: [Int] = form == .failingWrite ? [] : [1] + Array(repeating: 2, count: 10)
                    #expect(try await leader.numbers() == own + [3], "\(form)")
                    try await leader.execute("DELETE FROM t")
                }
            }
        }
    }

    @Test func taskKeepsItsOwnExecutor() async throws {
        try await Route.socket.with { client, _ in
            let loop = MultiThreadedEventLoopGroup.singleton.next()
            try await withTaskExecutorPreference(EventLoopTaskExecutor(loop)) {
                try await client.write { transaction in
                    try await transaction.add(1)
                    #expect(loop.inEventLoop)
                }
            }
        }
    }

    @Test func onlyClosuresThatCanWriteUseTheThreads() async throws {
        try await Route.socket.with { client, _ in
            try await client.write { transaction in
                try await transaction.add(1)
                #expect(ClosureExecutor.isCurrent)
                #expect(await !Task { ClosureExecutor.isCurrent }.value)
            }
            #expect(!ClosureExecutor.isCurrent)
            try await client.read { transaction in
                _ = try await transaction.numbers()
                #expect(!ClosureExecutor.isCurrent)
            }
        }
    }

    /// Blocks all threads of the closures with child tasks. Returns whether each has passed the gate.
    private func blockAllThreads(_ block: @escaping @Sendable () -> Bool) async -> Bool {
        await withTaskGroup(of: Bool.self) { group in
            for _ in 0..<ClosureExecutor.maximumThreads { group.addTask { block() } }
            return await group.allSatisfy { $0 }
        }
    }

    @Test func busyConnectionDelaysNoTransaction() async throws {
        try await Route.socket.with { client, _ in
            let (gate, blocked) = (Gate(), DispatchSemaphore(value: 0))
            let writer = Task.detached {
                defer { gate.open() }
                await withCheckedContinuation { continuation in
                    DispatchQueue.global().async {
                        for _ in 0..<ClosureExecutor.maximumThreads { blocked.wait() }
                        continuation.resume()
                    }
                }
                try await client.write { try await $0.add(1) }
            }
            let hasPassed = try await client.withConnection { _ in
                await self.blockAllThreads {
                    blocked.signal()
                    return gate.block()
                }
            }
            #expect(hasPassed)
            try await writer.value
        }
    }

    @Test(arguments: sampled([Place.leader, .remote, .follower]))
    func nodeEndsIdleTransactionWhileClosuresBlockAllThreads(place: Place) async throws {
        let configure: @Sendable (inout DqliteConfiguration) -> Void = {
            $0.node.storage.transactionIdleLimit = .seconds(1)
        }
        try await TurnCluster.with(Self.schema, configure: configure) { turns in
            try await self.withClient(place, in: turns) { client async throws in
                let (leader, gate) = (turns.leader, Gate())
                await #expect(throws: DqliteError.self) {
                    try await client.withTransaction { transaction in
                        try await transaction.add(1)
                        let next = Task.detached {
                            defer { gate.open() }
                            try await leader.add(2)
                        }
                        #expect(await self.blockAllThreads { gate.block() })
                        try await next.value
                    }
                }
                #expect(try await leader.numbers() == [2])
            }
        }
    }

    /// The node drops a client with the lock after 2.5 seconds without a heartbeat (rule 48).
    @Test(arguments: [Place.follower, .remote])
    func heartbeatsContinueWhileClosuresBlockAllThreads(place: Place) async throws {
        try await TurnCluster.with(Self.schema) { turns in
            try await self.withClient(place, in: turns) { client in
                let next = try await client.withTransaction { transaction in
                    try await transaction.add(1)
                    let next = Task.detached { try await turns.leader.add(2) }
                    _ = await self.blockAllThreads { sleep(4) == 0 }
                    return next
                }
                try await next.value
                #expect(try await turns.leader.numbers() == [1, 2])
            }
        }
    }
}
