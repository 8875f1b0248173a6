import DqliteFraming
import DqliteProtocol
import DqliteRaft
import DqliteWire
import Logging
import NIOCore
import NIOPosix
import TestTraits
import Testing

@testable import DqliteNode

/// Tests greetings with nodes of the version that uses the secret exactly as it is written.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct SecretUpgradeTests {
    private static let secret = "0123456789abcdef"

    private static func clusterSecret(_ variable: String) throws -> ClusterSecret? {
        try NodeSettings.program.reading(variables: ["DQLITE_SECRET": variable]).node.clusterSecret
    }

    private static func greeter(_ id: UInt64, _ variable: String) throws -> Greeter {
        var node = Greeter.Node(id: id, address: "127.0.0.1:\(id)", directory: DirectoryID(rawValue: id))
        node.secret = try self.clusterSecret(variable)
        return Greeter(node, logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
    }

    /// A node that has one key, and calculates its proofs as `docs/protocol.md` describes.
    private struct EarlierNode {
        let key: String

        private func hello() throws -> [UInt8] {
            var hello = PeerHello()
            (hello.serverID, hello.directoryID, hello.nonce) = (9, 9, Array(1...16))
            return try hello.dqliteBytes()
        }

        private func proof(_ side: UInt8, _ frames: [UInt8]) throws -> [UInt8] {
            try PeerProof(proof: SHA256.code([side] + frames, key: Array(self.key.utf8))).dqliteBytes()
        }

        /// Returns `true` if both sides accept each other.
        func connects(to greeter: Greeter) throws -> Bool {
            var greeting = try greeter.greeting(.accepting)
            defer { greeting.end() }
            var (sent, received) = (ByteBuffer(bytes: try self.hello()), ByteBuffer())
            _ = try greeting.receive(&sent, reply: &received)
            let other = Array(greeting.hello.readableBytesView)
            let frames = try self.hello() + other
            guard try Array(received.readableBytesView) == other + self.proof(2, frames) else { return false }
            sent = ByteBuffer(bytes: try self.proof(1, frames))
            return try greeting.receive(&sent, reply: &received)
        }

        /// Returns `true` if both sides accept each other.
        func accepts(_ greeter: Greeter) throws -> Bool {
            var greeting = try greeter.greeting(.connecting, expecting: 9)
            let frames = try Array(greeting.hello.readableBytesView) + self.hello()
            var (sent, received) = (ByteBuffer(bytes: try self.hello() + self.proof(2, frames)), ByteBuffer())
            guard (try? greeting.receive(&sent, reply: &received)) == true else { return false }
            return try Array(received.readableBytesView) == self.proof(1, frames)
        }
    }

    @Test(arguments: ["", "\n", "\r\n", "\n\n"])
    func sameVariableWorksAtFirstAttempt(ending: String) throws {
        let earlier = EarlierNode(key: Self.secret + ending)
        #expect(try earlier.connects(to: Self.greeter(1, Self.secret + ending)))
        #expect(try earlier.accepts(Self.greeter(1, Self.secret + ending)))
    }

    /// The earlier node has read the secret from a file, and has therefore removed the line break.
    @Test func nodeSwitchesToFormWithoutLineBreak() throws {
        let (earlier, greeter) = (EarlierNode(key: Self.secret), try Self.greeter(1, Self.secret + "\n"))
        #expect(try (0..<4).map { _ in try earlier.connects(to: greeter) } == [false, true, true, true])
        #expect(try earlier.accepts(Self.greeter(1, Self.secret + "\n")))
    }

    @Test func nodeLearnsFormWithLineBreak() throws {
        let (earlier, greeter) = (EarlierNode(key: Self.secret + "\n"), try Self.greeter(1, Self.secret))
        #expect(try earlier.accepts(greeter) && earlier.connects(to: greeter))
        // A node that claims the same ID without knowing the secret changes nothing.
        #expect(try !EarlierNode(key: "another secret......").connects(to: greeter))
        #expect(try earlier.connects(to: greeter))
    }

    @Test(arguments: ["", "\n", "0123456789abcde", "0123456789abcdefg", "0123456789abcdef "])
    func otherSecretsAreRejected(key: String) throws {
        let greeter = try Self.greeter(1, Self.secret + "\n")
        for _ in 0..<3 {
            #expect(try !EarlierNode(key: key).connects(to: greeter) && !EarlierNode(key: key).accepts(greeter))
        }
    }

    /// The connecting node does not know this ending, so the running node must notice that it abandons the greeting.
    @Test func runningNodeSwitchesForm() async throws {
        let secret = try Self.clusterSecret(Self.secret + "\n\n\n")
        let change: @Sendable (inout DqliteNodeConfiguration) -> Void = { $0.clusterSecret = secret }
        try await withNode(change: change) { node in
            let greeter = try Self.greeter(2, Self.secret)
            var other: PeerHello?
            while other == nil {
                let channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                    .connect(host: "127.0.0.1", port: node.address.port ?? 0).get()
                other = try? await channel.eventLoop.flatSubmit { greeter.introduce(to: channel) }.get()
                try? await channel.close()
                try Task.checkCancellation()
            }
            #expect(other?.serverID == 1)
        }
    }
}
