import DqliteFraming
import DqliteProtocol
import DqliteRaft
import DqliteWire
import Logging
import NIOCore
import NIOEmbedded
import Synchronization
import TestTraits
import Testing

@testable import DqliteNode

/// Streams to and from other nodes.
@Suite(.exclusive) struct PeerStreamTests {
    private static let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    private static let cluster = ClusterID(created: 1, number: 5)

    private static func greeter(_ id: UInt64, address: String) -> Greeter {
        Greeter(
            Greeter.Node(id: id, address: address, directory: DirectoryID(rawValue: id + 100)), cluster: Self.cluster,
            logger: Self.logger)
    }

    /// The transport of node 1, with in-memory connections to node 2.
    private final class Dialing {
        let loop = EmbeddedEventLoop()
        let transport: PeerTransport
        private let channels: NIOLoopBoundBox<[EmbeddedChannel]>
        /// The addresses at which no node accepts connections.
        private let unreachable: NIOLoopBoundBox<Set<String>>

        init() {
            let unreachable = NIOLoopBoundBox<Set<String>>([], eventLoop: self.loop)
            self.unreachable = unreachable
            let channels = NIOLoopBoundBox<[EmbeddedChannel]>([], eventLoop: self.loop)
            self.channels = channels
            self.transport = PeerTransport(
                greeter: PeerStreamTests.greeter(1, address: "127.0.0.1:19010"), group: self.loop,
                dial: { address, loop in
                    if unreachable.value.contains(address) { return loop.makeFailedFuture(PeerClientError.closed) }
                    let channel = EmbeddedChannel(loop: channels.eventLoop as! EmbeddedEventLoop)
                    channels.value.append(channel)
                    return loop.makeCompletedFuture { try SocketAddress(ipAddress: "127.0.0.1", port: 1) }
                        .flatMap { channel.connect(to: $0) }.map { channel }
                }, logger: PeerStreamTests.logger)
            self.update(address: "127.0.0.1:19020")
        }

        /// The connections in the order in which they were opened.
        var connections: [EmbeddedChannel] { self.channels.value }

        private var configured = ""
        /// The places that differ from the configured one.
        var moved: [PeerTransport.Place] { self.transport.places.filter { $0.address != self.configured } }

        func update(address: String) {
            self.configured = address
            let server = Configuration.Server(
                id: NodeID(2), address: address, role: .voter, directory: DirectoryID(rawValue: 102))
            self.transport.update(Configuration(servers: [server]))
            self.loop.run()
        }

        /// Makes new connections to an address fail.
        func disconnect(_ address: String) { self.unreachable.value.insert(address) }

        /// Tells the transport which address node 2 has reported.
        func learn(address: String, directory: UInt64 = 102) {
            self.transport.learned(NodeID(2), address: address, directory: DirectoryID(rawValue: directory))
            self.loop.run()
        }

        func send(_ message: Message) {
            self.transport.send([Envelope(to: NodeID(2), message: message)])
            self.loop.run()
        }

        /// Responds to the greeting on the newest connection.
        ///
        /// - Parameter greeting: The bytes that were sent on the connection, if the test has already read them.
        func respond(to greeting: ByteBuffer? = nil, as id: UInt64 = 2) throws {
            var bytes = try greeting ?? self.sent()
            bytes.moveReaderIndex(forwardBy: 8)
            var own = try PeerStreamTests.greeter(id, address: "127.0.0.1:19020").greeting(.accepting)
            var response = ByteBuffer()
            #expect(try !own.receive(&bytes, reply: &response))
            try self.connections.last!.writeInbound(response)
            self.loop.run()
        }

        /// Returns all bytes that were sent on the newest connection since the last call.
        func sent() throws -> ByteBuffer {
            self.loop.run()
            var bytes = ByteBuffer()
            while var part = try self.connections.last!.readOutbound(as: ByteBuffer.self) { bytes.writeBuffer(&part) }
            return bytes
        }
    }

    /// Records the messages that arrive from node 1.
    private final class Receiver: PeerReceiver {
        let messages = Mutex<[Message]>([])
        let addresses = Mutex<[String]>([])
        let contacts = Mutex(0)
        let maximumMessageSize = 4 << 20
        let greeter = PeerStreamTests.greeter(2, address: "127.0.0.1:19020")
        private let directory: DataDirectory

        init(_ directory: DataDirectory) { self.directory = directory }

        func connected(_ node: PeerHello) { self.addresses.withLock { $0.append(node.address) } }

        func received(_ message: PeerMessage, from node: NodeID) {
            #expect(node == NodeID(1))
            if case .raft(let message) = message { self.messages.withLock { $0.append(message) } }
        }

        func contact(from node: NodeID) { self.contacts.withLock { $0 += 1 } }

        func snapshotReceiver(from node: NodeID) -> any ChannelHandler {
            SnapshotReceiver(
                directory: self.directory, threads: .ofEventLoop, accept: { $1.succeed(()) },
                completed: { _ in })
        }
    }

    private static let preVote = Message.requestVote(
        RequestVote(
            term: Term(2), candidate: NodeID(2), lastLogIndex: LogIndex(157), lastLogTerm: Term(1), preVote: true))

    /// Returns a message with an entry of `size` bytes, or a heartbeat if `size` is zero.
    private static func append(_ size: Int = 0, index: UInt64 = 2, round: UInt64 = 4) -> Message {
        let entry = Entry(index: LogIndex(index + 1), term: Term(1), data: [UInt8](repeating: 1, count: size))
        return .appendEntries(
            AppendEntries(
                term: Term(1), previousIndex: LogIndex(index), previousTerm: Term(index > 0 ? 1 : 0),
                leaderCommit: LogIndex(index), entries: size > 0 ? [entry] : [], round: round,
                previousChecksum: index > 0 ? 77 : 0))
    }

    // MARK: To another node

    @Test("a stream begins with a greeting, and messages wait for the response")
    func greeting() throws {
        let dialing = Dialing()
        dialing.send(Self.preVote)
        #expect(dialing.connections.count == 1)
        var greeting = try dialing.sent()
        try dialing.respond(to: greeting)
        #expect(greeting.readInteger(endianness: .little) == Preface.raft)
        let hello: PeerHello = try greeting.dqliteMessage()
        #expect(hello.serverID == 1 && hello.expectedID == 2 && hello.directoryID == 101)
        #expect(hello.cluster == Self.cluster && hello.address == "127.0.0.1:19010")
        let proof = ByteBuffer(bytes: try PeerProof().dqliteBytes())
        #expect(try dialing.sent() == ByteBuffer(bytes: proof.readableBytesView + RecordedFrames.frame("9.49")))
    }

    @Test("the stream closes if a node with another ID responds")
    func wrongNode() throws {
        let dialing = Dialing()
        dialing.send(Self.preVote)
        try dialing.respond(as: 3)
        #expect(!dialing.connections[0].isActive)
    }

    @Test("if a node's address changes, the stream connects to the new address")
    func movedNode() throws {
        let dialing = Dialing()
        dialing.send(Self.preVote)
        try dialing.respond()
        dialing.update(address: "127.0.0.1:19021")
        #expect(!dialing.connections[0].isActive)
        dialing.send(Self.preVote)
        #expect(dialing.connections.count == 2 && dialing.connections[1].isActive)
    }

    @Test("a node that is not at its configured address is reached at the address that it has reported")
    func reportedAddress() throws {
        let dialing = Dialing()
        dialing.learn(address: "127.0.0.1:19021")
        // While a node accepts connections at the configured address, the other address is not used.
        dialing.send(Self.preVote)
        try dialing.respond()
        #expect(dialing.moved.isEmpty)
        #expect(dialing.transport.address(of: NodeID(2)) == "127.0.0.1:19020")
        dialing.disconnect("127.0.0.1:19020")
        dialing.connections[0].close(promise: nil)
        dialing.loop.run()
        dialing.send(Self.preVote)
        #expect(dialing.connections.count == 2)
        try dialing.respond()
        #expect(dialing.moved.map(\.address) == ["127.0.0.1:19021"])
        #expect(dialing.transport.address(of: NodeID(2)) == "127.0.0.1:19021")
        // An older configuration does not close the connection.
        dialing.update(address: "127.0.0.1:19019")
        #expect(dialing.connections[1].isActive)
        dialing.update(address: "127.0.0.1:19021")
        #expect(dialing.connections[1].isActive)
        #expect(dialing.moved.isEmpty)
    }

    @Test("a node whose configured address belongs to another node is reached at the address that it has reported")
    func takenAddress() throws {
        let dialing = Dialing()
        dialing.learn(address: "127.0.0.1:19021")
        dialing.send(Self.preVote)
        try dialing.respond(as: 3)
        #expect(dialing.connections.count == 2)
        try dialing.respond()
        #expect(dialing.connections[1].isActive)
        #expect(dialing.moved.map(\.address) == ["127.0.0.1:19021"])
    }

    /// Another node can have the ID of a member by mistake, or because it replaces the member.
    @Test func otherNodeWithIDOfMemberDoesNotHideReportedAddress() throws {
        let dialing = Dialing()
        dialing.learn(address: "127.0.0.1:19021")
        dialing.learn(address: "127.0.0.1:19666", directory: 666)
        dialing.disconnect("127.0.0.1:19020")
        dialing.send(Self.preVote)
        try dialing.respond()
        #expect(dialing.moved.map(\.address) == ["127.0.0.1:19021"])
        // The other node is reached only if no node accepts connections at the addresses of the member.
        dialing.disconnect("127.0.0.1:19021")
        dialing.connections[0].close(promise: nil)
        dialing.loop.run()
        dialing.send(Self.preVote)
        try dialing.respond()
        #expect(dialing.transport.address(of: NodeID(2)) == "127.0.0.1:19666")
        #expect(dialing.moved.map(\.directory) == [DirectoryID(rawValue: 666)])
    }

    @Test("a heartbeat that overtakes waiting entries does not refer to any entry")
    func heartbeat() throws {
        let dialing = Dialing()
        dialing.send(Self.preVote)
        try dialing.respond()
        _ = try dialing.sent()
        let channel = dialing.connections[0]
        channel.isWritable = false
        dialing.send(Self.append(8))
        #expect(try dialing.sent().readableBytes == 0)
        dialing.send(Self.append())
        let frames = RaftCodec.frames(of: Self.append(index: 0), allocator: ByteBufferAllocator())
        #expect(try dialing.sent() == ByteBuffer(bytes: frames.flatMap { $0.readableBytesView }))
        channel.isWritable = true
        channel.pipeline.fireChannelWritabilityChanged()
        let waiting = RaftCodec.frames(of: Self.append(8), allocator: ByteBufferAllocator())
        #expect(try dialing.sent() == ByteBuffer(bytes: waiting.flatMap { $0.readableBytesView }))
    }

    // MARK: From another node

    @Test("messages can arrive in pieces of any size", arguments: [999, 65536, 1 << 22])
    func messages(pieceSize: Int) throws {
        let dialing = Dialing()
        dialing.send(Self.preVote)
        var stream = try dialing.sent()
        try dialing.respond(to: stream)
        // The message with 3 MiB is sent in parts.
        let messages = [Self.append(), Self.append(8), Self.append(3 << 20), Self.append(round: 5)]
        for message in messages { dialing.send(message) }
        stream.writeImmutableBuffer(try dialing.sent())

        let follower = try SnapshotFollower()
        #expect(try follower.open() == nil)
        let receiver = Receiver(try #require(follower.directory))
        let channel = EmbeddedChannel()
        let node = NodeState.forTests(id: 2, storage: FakeStorage(), peers: receiver)
        try channel.pipeline.syncOperations.addHandler(
            HandshakeHandler(node: node, connections: .forTests(channel), logger: Self.logger))
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        for piece in stream.pieces(of: pieceSize) { try channel.writeInbound(piece) }
        // The receiver adds the directory from the greeting.
        guard case .requestVote(var preVote) = Self.preVote else { preconditionFailure("it is a request for a vote") }
        preVote.directory = DirectoryID(rawValue: 101)
        #expect(receiver.messages.withLock { $0 } == [.requestVote(preVote)] + messages)
        #expect(receiver.addresses.withLock { $0 } == ["127.0.0.1:19010"])

        // A snapshot transfer can start on the same stream.
        _ = try channel.readOutbound(as: ByteBuffer.self)
        var begin = ByteBuffer()
        try begin.writeSnapshotMessage(
            .begin(
                SnapshotBegin(
                    term: 3, lastIndex: 9, lastTerm: 2, size: 6, configurationIndex: 1,
                    configuration: SnapshotContent.configuration.encoded())))
        try channel.writeInbound(begin)
        var frames = SnapshotFrames()
        frames.add(try channel.readOutbound(as: ByteBuffer.self))
        #expect(try frames.next() == .accepted(SnapshotAccepted(chunkSize: 1 << 20)))
    }

    /// A former leader may still send other messages, which must not delay the next election.
    @Test func onlyIncompleteEntriesCountAsContactWithLeader() throws {
        for (message, count) in [(Self.preVote, 0), (Self.append(8), 1)] {
            let dialing = Dialing()
            dialing.send(Self.preVote)
            var stream = try dialing.sent()
            try dialing.respond(to: stream)
            stream.writeImmutableBuffer(try dialing.sent())
            stream.moveReaderIndex(forwardBy: 8)

            let follower = try SnapshotFollower()
            #expect(try follower.open() == nil)
            let receiver = Receiver(try #require(follower.directory))
            let channel = EmbeddedChannel()
            try channel.pipeline.syncOperations.addHandler(
                PeerHandler(receiver: receiver, timeout: .seconds(10), logger: Self.logger))
            try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
            try channel.writeInbound(stream)
            let frame = try #require(RaftCodec.frame(message, allocator: ByteBufferAllocator()))
            try channel.writeInbound(frame.getSlice(at: 0, length: frame.readableBytes - 1)!)
            #expect(receiver.contacts.withLock { $0 } == count)
            _ = try channel.finish()
        }
    }
}
