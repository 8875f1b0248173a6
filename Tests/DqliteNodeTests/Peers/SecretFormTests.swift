import DqliteFraming
import DqliteProtocol
import DqliteRaft
import DqliteWire
import Logging
import NIOCore
import TestTraits
import Testing

@testable import DqliteNode

/// Tests greetings between nodes whose settings give the same secret in different forms.
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct SecretFormTests {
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
    private struct OtherNode {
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
            var (sent, received) = (ByteBuffer(bytes: try self.hello()), ByteBuffer())
            _ = try greeting.receive(&sent, reply: &received)
            let other = Array(greeting.hello.readableBytesView)
            let frames = try self.hello() + other
            let expected = SHA256.code([2] + frames, key: Array(self.key.utf8))
            guard Array(received.readableBytesView).firstRange(of: expected) != nil else { return false }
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
    func lineBreaksAtTheEndDoNotCount(ending: String) throws {
        let (greeter, other) = (try Self.greeter(1, Self.secret + ending), OtherNode(key: Self.secret))
        #expect(try other.accepts(greeter) && other.connects(to: greeter))
    }

    @Test func settingsFileMatchesAVariableThatHasKeptItsQuotes() throws {
        let quoted = "\"\(Self.secret)\""
        var node = Greeter.Node(id: 1, address: "127.0.0.1:1", directory: DirectoryID(rawValue: 1))
        node.secret = ClusterSecret(Array(Self.secret.utf8), writtenAs: Array(quoted.utf8))
        let greeter = Greeter(node, logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        #expect(try OtherNode(key: quoted).connects(to: greeter) && OtherNode(key: quoted).accepts(greeter))
    }

    @Test(arguments: ["", "\n", "0123456789abcde", "0123456789abcdefg", "0123456789abcdef "])
    func otherSecretsAreRejected(key: String) throws {
        let greeter = try Self.greeter(1, Self.secret + "\n")
        #expect(try !OtherNode(key: key).connects(to: greeter) && !OtherNode(key: key).accepts(greeter))
    }
}
