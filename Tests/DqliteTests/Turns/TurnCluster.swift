import Dqlite
import DqliteClient
import DqliteTesting
import NIOCore
import NIOPosix
import Synchronization
import TestTraits
import Testing

/// Three instances, of which the followers take turns with the write lock.
struct TurnCluster: Sendable {
    let cluster: DqliteTestCluster
    let leader: DqliteDatabase
    let followers: [DqliteDatabase]
    let followerIDs: [UInt64]
    private let delay: Delay

    /// A table into which a copy and the leader insert different rowids. After the largest one, SQLite chooses random
    /// ones, and the column `_rowid_` keeps the copy from noticing that.
    static let differingSchema = "CREATE TABLE t (n, _rowid_ AS (0)); INSERT INTO t (rowid, n) VALUES (\(Int64.max), 0)"

    var follower: DqliteDatabase { self.followers[0] }
    var all: [DqliteDatabase] { [self.leader] + self.followers }

    /// The number of transactions that the followers have replayed as a whole, and of those that have moved.
    var counts: (replayed: Int, moved: Int) {
        let counts = self.followers.compactMap { $0.client.lockTurns?.counts }
        return (counts.reduce(0) { $0 + $1.replayed }, counts.reduce(0) { $0 + $1.moved })
    }

    /// - Parameter weighs: Whether the followers take turns only while they pay.
    static func with(
        _ schema: String, roundTrip: TimeAmount = .zero, weighs: Bool = false,
        configure: @escaping @Sendable (inout DqliteConfiguration) -> Void = { _ in },
        _ body: (TurnCluster) async throws -> Void
    ) async throws {
        let delay = Delay()
        let prepare: @Sendable (inout DqliteConfiguration) -> Void = { configuration in
            configuration.callTimeout = .seconds(60)
            configuration.node.consensus.electionTimeout = .seconds(isTimeSimulated ? 2 : 5)
            let dial = configuration.node.dial!
            configuration.node.dial = { address, eventLoop in delay.add(to: dial(address, eventLoop)) }
            configure(&configuration)
        }
        try await DqliteTestCluster.withDatabases(configure: prepare) { cluster in
            let id = try await cluster.leader()
            let (leader, others) = (try cluster.database(id), cluster.ids.filter { $0 != id })
            try await leader.execute(DqliteQuery(unsafeSQL: schema))
            let followers = try others.map(cluster.database)
            for follower in followers {
                _ = try await follower.reading(.local(maximumLag: .zero)).value("SELECT 1", as: Int.self)
                if !weighs { follower.client.lockTurns?.ignoreBalance() }
            }
            delay.oneWay.store(roundTrip.nanoseconds / 2, ordering: .relaxed)
            try await body(
                TurnCluster(cluster: cluster, leader: leader, followers: followers, followerIDs: others, delay: delay))
        }
    }

    /// Runs a remote client whose links have the same delay as those between the nodes.
    func withClient(
        encoding: DqliteConnectionConfiguration.Encoding = .protobuf, reader: DqliteDatabase? = nil,
        _ body: (DqliteClient) async throws -> Void
    ) async throws {
        var configuration = DqliteClientConfiguration(seeds: self.cluster.addresses, database: self.leader.name)
        configuration.callTimeout = .seconds(60)
        configuration.connection.encoding = encoding
        configuration.preferredReader =
            zip(self.cluster.ids, self.cluster.addresses).first { $0.0 == reader?.status?.id }?.1
        configuration.connection.dial = { [delay] address, eventLoop in
            let address = DqliteAddress(address)!
            return delay.add(to: ClientBootstrap(group: eventLoop).connect(host: address.host!, port: address.port!))
        }
        try await DqliteClient.withClient(configuration: configuration, logger: Copies.logger, body)
    }

    /// Runs closures with the numbers from 0 on, in five tasks on each instance, and expects each to run once.
    ///
    /// - Returns: The result of each closure.
    @discardableResult
    func run<Value: Sendable>(
        _ count: Int, on instances: [DqliteDatabase]? = nil,
        _ body: @escaping @Sendable (DqliteTransaction, Int) async throws -> Value
    ) async -> [Result<Value, any Error>] {
        let (next, runs) = (Counter(), Counter())
        let results = await withTaskGroup(of: [(Int, Result<Value, any Error>)].self) { group in
            for database in (0..<5).flatMap({ _ in instances ?? self.followers }) {
                group.addTask {
                    var results: [(Int, Result<Value, any Error>)] = []
                    while case let number = next.next(), number < count {
                        do {
                            let value = try await database.write { transaction in
                                _ = runs.next()
                                return try await body(transaction, number)
                            }
                            results.append((number, .success(value)))
                        } catch {
                            results.append((number, .failure(error)))
                        }
                    }
                    return results
                }
            }
            return await group.reduce([], +)
        }
        #expect(runs.next() == count)
        return results.sorted { $0.0 < $1.0 }.map(\.1)
    }

    /// Expects that no transaction has needed the fallback. In real time, a slow machine can end any turn.
    func expectNoMove(sourceLocation: SourceLocation = #_sourceLocation) {
        guard isTimeSimulated else { return }
        #expect(self.counts.moved == 0 && self.counts.replayed > 0, "\(self.counts)", sourceLocation: sourceLocation)
    }

    final class Counter: Sendable {
        private let value = Atomic(0)

        func next() -> Int { self.value.add(1, ordering: .relaxed).oldValue }
    }

    private final class Delay: Sendable {
        let oneWay = Atomic<Int64>(0)

        func add(to channel: EventLoopFuture<any Channel>) -> EventLoopFuture<any Channel> {
            channel.flatMapThrowing { channel in
                try channel.pipeline.syncOperations.addHandler(DelayHandler(self), position: .first)
                return channel
            }
        }
    }

    /// Delays both directions of a connection.
    private final class DelayHandler: ChannelDuplexHandler {
        typealias InboundIn = ByteBuffer
        typealias OutboundIn = ByteBuffer

        private let delay: Delay

        init(_ delay: Delay) { self.delay = delay }

        private func later(_ context: ChannelHandlerContext, _ work: @escaping () -> Void) {
            let time = self.delay.oneWay.load(ordering: .relaxed)
            if time == 0 { return work() }
            context.eventLoop.assumeIsolated().scheduleTask(in: .nanoseconds(time), work)
        }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            self.later(context) { context.fireChannelRead(data) }
        }

        func channelReadComplete(context: ChannelHandlerContext) {
            self.later(context) { context.fireChannelReadComplete() }
        }

        func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
            self.later(context) { context.write(data, promise: promise) }
        }

        func flush(context: ChannelHandlerContext) { self.later(context) { context.flush() } }
    }
}
