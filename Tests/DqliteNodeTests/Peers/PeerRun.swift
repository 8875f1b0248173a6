import DqliteFraming
import DqliteProtocol
import DqliteRaft
import DqliteWire
import Logging
import NIOCore
import NIOEmbedded

@testable import DqliteNode

/// A connection between nodes on which the other node sends the bytes of an input.
///
/// The node must not trap.
struct PeerRun {
    private static let logger = Logger(label: "fuzzing") { _ in SwiftLogNoOpLogHandler() }
    private static let configuration = Configuration(
        cluster: ClusterID(created: 1, number: 1),
        servers: [Configuration.Server(id: NodeID(1), address: "one", role: .voter)])

    private let channel = EmbeddedChannel()
    private let receiver = Receiver()

    /// Runs a connection. The first byte of the input selects its purpose, and the second one the size of the pieces in
    /// which the other bytes arrive.
    static func run(_ input: UnsafeRawBufferPointer) throws {
        guard input.count > 2 else { return }
        let run = PeerRun()
        defer { _ = try? run.channel.finish(acceptAlreadyClosed: true) }
        try run.channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1), promise: nil)
        var bytes = ByteBuffer(bytes: UnsafeRawBufferPointer(rebasing: input[2...]))
        switch input[0] % 5 {
        case 0: try run.accept()
        case 1:
            try run.accept()
            try run.greet()
        case 2: _ = run.receiver.greeter.greet(run.channel, expecting: 2)
        case 3: try run.channel.pipeline.syncOperations.addHandler(run.receiver.snapshotReceiver(from: NodeID(2)))
        default: try run.sendSnapshot()
        }
        while let piece = bytes.readSlice(length: min(1 + Int(input[1]) * 4, bytes.readableBytes)),
            piece.readableBytes > 0
        {
            run.receive(piece)
        }
    }

    /// Passes bytes to the node, and drops its responses.
    private func receive(_ bytes: ByteBuffer) {
        _ = try? self.channel.writeInbound(bytes)
        self.channel.embeddedEventLoop.run()
        while (try? self.channel.readOutbound(as: ByteBuffer.self)) != nil {}
    }

    private func accept() throws {
        let connections = Connections(limits: DqliteNodeConfiguration.Limits())
        try self.receiver.accept(self.channel, connections, limit: .seconds(10), logger: Self.logger)
    }

    private func greet() throws {
        let other = Greeter(
            Greeter.Node(id: 2, address: "two", directory: DirectoryID(rawValue: 2)),
            cluster: Self.configuration.cluster, logger: Self.logger)
        var bytes = ByteBuffer(integer: Preface.raft, endianness: .little)
        bytes.writeImmutableBuffer(try other.greeting(.connecting, expecting: 1).hello)
        bytes.writeBytes(try PeerProof().dqliteBytes())
        self.receive(bytes)
    }

    private func sendSnapshot() throws {
        let metadata = SnapshotMetadata(
            index: LogIndex(5), term: Term(2), configuration: Self.configuration, configurationIndex: LogIndex(1))
        let sender = SnapshotSender(source: File(), term: Term(2), metadata: metadata, threads: .ofEventLoop) { _ in }
        try self.channel.pipeline.syncOperations.addHandler(sender)
    }

    private struct Receiver: PeerReceiver {
        let maximumMessageSize = 64 << 10
        let greeter = Greeter(
            Greeter.Node(id: 1, address: "one", directory: DirectoryID(rawValue: 1)),
            cluster: PeerRun.configuration.cluster, logger: PeerRun.logger)

        func connected(_ node: PeerHello) {}
        func received(_ message: PeerMessage, from node: NodeID) {}
        func contact(from node: NodeID) {}

        func snapshotReceiver(from node: NodeID) -> any ChannelHandler {
            SnapshotReceiver(
                settings: SnapshotSettings(), threads: .ofEventLoop,
                open: { _ throws(SnapshotError) in ReceivedFile() }, accept: { $1.succeed(()) }, completed: { _ in })
        }
    }

    /// A snapshot with one file.
    private struct File: SnapshotSource {
        let size = 8

        func next(maximumSize: Int) throws(SnapshotError) -> SnapshotPiece { .file(name: "file", size: 8) }
    }

    /// Accepts everything without storing it.
    private struct ReceivedFile: SnapshotStorage {
        let size = 0

        func beginFile(_ name: String, size: UInt64) throws(SnapshotError) {}
        func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(SnapshotError) {}
        func endFile(intent: LogIndex, digest: UInt64, definitions: [UInt8]) throws(SnapshotError) {}
        func finish(newestIntent: LogIndex) throws(SnapshotError) {}
        func discard() {}
    }
}
