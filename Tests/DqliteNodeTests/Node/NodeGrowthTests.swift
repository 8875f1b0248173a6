import DqliteFraming
import DqliteProtocol
import DqliteRaft
import DqliteTransport
import DqliteWire
import Logging
import NIOCore
import NIOEmbedded
import NIOPosix
import Synchronization
import TestTraits
import Testing

@testable import DqliteNode

/// Drives ten times as much through each table and counter of a node as it can hold.
@Suite(.exclusive, .timeLimit(.minutes(2))) struct NodeGrowthTests {
    private static func greeter(_ logger: Logger = RecordedCluster.logger) -> Greeter {
        Greeter(Greeter.Node(id: 1, address: "127.0.0.1:1", directory: DirectoryID(rawValue: 1)), logger: logger)
    }

    @Test func transportForgetsFormerMembers() {
        let transport = PeerTransport(
            greeter: Self.greeter(), group: EmbeddedEventLoop(),
            dial: { $1.makeFailedFuture(PeerClientError.closed) }, logger: RecordedCluster.logger)
        let ids = (2...641).map { NodeID(UInt64($0)) }
        for id in ids {
            transport.update(Configuration(servers: [.init(id: id, address: "127.0.0.1:2", role: .voter)]))
            transport.learned(id, address: "127.0.0.1:2", directory: DirectoryID(rawValue: 2))
            transport.update(Configuration())
            // The member still needs the messages about its removal.
            #expect(transport.address(of: id) != nil)
        }
        #expect(ids.count { transport.address(of: $0) != nil } == 64)
    }

    @Test func numbersOfBackupsOutgrow32Bits() {
        for number in (1...10).map({ $0 << 32 }) {
            #expect(BackupName("\(number)-2030-01-01T000000Z") == BackupName(number: number, time: 1_893_456_000))
        }
        // The next number would overflow.
        #expect(BackupName("\(Int.max)-2030-01-01T000000Z") == nil)
    }

    @Test func sumOfDurationsOutgrows64Bits() throws {
        let requests = try #require(NodeMetrics(keepsDurations: true).requests[.execSQL]).durations
        for _ in 0..<100 { requests.record(nanoseconds: 1_000_000_000 * 1_000_000_000) }
        #expect(abs(requests.seconds - 1e11) < 1)
    }

    @Test func failedLargeWritesAreForgotten() {
        let log = LargeWriteLog(logger: RecordedCluster.logger)
        for tenant in 0..<10 * 1024 { log.progressed("tenant-\(tenant)", done: 1, total: 2) }
        #expect(log.count <= 1024)
    }

    @Test func connectionKeepsSessionsOfRecentDatabasesOnly() throws {
        var scheduler = RequestScheduler(limits: .init())
        var slots: Set<RequestScheduler.Slot> = []
        for id in 1...UInt64(10 * 128) {
            var request = Request(requestID: id << 32, body: .execSQL(ExecSQLRequest()))
            request.database = "tenant-\(id)"
            let envelope = try RequestEnvelope(ByteBuffer(bytes: request.protobufBytes()))
            guard case .run(_, let slot) = scheduler.received(envelope, now: .now()) else { continue }
            slots.insert(slot)
            // The first request never ends.
            if id > 1 { _ = scheduler.finished(slot, keepsSession: true) }
        }
        #expect(slots.count == 128)
    }

    @Test func bufferThatIsNeverEmptyStaysSmall() {
        var buffer = ByteBuffer(repeating: 0, count: 1)
        for _ in 0..<1000 {
            buffer.receive(ByteBuffer(repeating: 0, count: 100))
            buffer.moveReaderIndex(forwardBy: 100)
        }
        #expect(buffer.readableBytes == 1 && buffer.capacity <= 256)
    }

    @Test func tablesAboutOtherNodesForgetOldOnes() {
        let log = RecordedLog()
        let greeter = Self.greeter(Logger(label: "test") { _ in log })
        for node in 0..<10 * 256 { greeter.log(PeerError.secret, about: "node-\(node)") }
        for node in [0, 10 * 256 - 1, 0] { greeter.log(PeerError.secret, about: "node-\(node)") }
        #expect(log.events.withLock { $0.count } > 10 * 256)
    }

    @Test func resolverRemembersRecentHostsOnly() async throws {
        let (resolver, loop) = (HostResolver(), MultiThreadedEventLoopGroup.singleton.next())
        let hosts = (0..<10 * 256).map { "host-\($0).invalid" }
        for host in hosts {
            resolver.replaceLookup(of: host) { _ in [try SocketAddress(ipAddress: "127.0.0.1", port: 0)] }
            _ = try await resolver.addresses(of: host, waitingAtMost: .seconds(60), on: loop).get()
        }
        for (host, isKnown) in [(hosts[hosts.count - 256], true), (hosts[hosts.count - 257], false)] {
            resolver.replaceLookup(of: host) { _ in throw CancellationError() }
            let found = try? await resolver.addresses(of: host, waitingAtMost: .seconds(60), on: loop).get()
            #expect((found != nil) == isKnown)
        }
    }
}
