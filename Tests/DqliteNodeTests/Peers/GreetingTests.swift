import DqliteProtocol
import DqliteRaft
import Logging
import NIOCore
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// The greetings with which nodes identify each other before they exchange messages.
@Suite(.exclusive) struct GreetingTests {
    private static let secret = Array("a secret of 27 characters..".utf8)
    private static let oldCluster = ClusterID(created: 1000, number: 7)
    private static let newCluster = ClusterID(created: 2000, number: 8)

    private final class Side {
        let greeter: Greeter
        /// The reason why the node had to stop, if it had to.
        let reason = Reason()
        /// The clusters that the node has recorded as its own.
        let joined: Joined

        init(_ id: UInt64, cluster: ClusterID?, secret: [UInt8]? = nil, needsSecret: Bool = false) {
            let joined = Joined()
            self.joined = joined
            self.greeter = Greeter(
                Greeter.Node(
                    id: id, address: "127.0.0.1:\(id)", directory: DirectoryID(rawValue: id + 100), secret: secret,
                    needsSecret: needsSecret),
                cluster: cluster, logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            ) { [reason] in
                reason.set($0.message)
            } join: {
                joined.append($0)
            }
        }
    }

    private final class Joined: Sendable {
        private let list = Mutex<[ClusterID]>([])
        var clusters: [ClusterID] { self.list.withLock { $0 } }
        func append(_ cluster: ClusterID) { self.list.withLock { $0.append(cluster) } }
    }

    private final class Reason: Sendable {
        private let text = Mutex<String?>(nil)
        var value: String? { self.text.withLock { $0 } }
        func set(_ text: String) { self.text.withLock { $0 = text } }
    }

    /// Connects one node to another, and returns the error of each node.
    private func connect(
        _ one: Side, to other: Side, expecting id: UInt64? = nil
    ) throws -> (connecting: PeerError?, accepting: PeerError?) {
        var connecting = try one.greeter.greeting(.connecting, expecting: id ?? other.greeter.node.id)
        var accepting = try other.greeter.greeting(.accepting)
        var (sent, received) = (connecting.hello, ByteBuffer())
        #expect(try !accepting.receive(&sent, reply: &received))
        var errors: (connecting: PeerError?, accepting: PeerError?) = (nil, nil)
        do {
            #expect(try connecting.receive(&received, reply: &sent))
            try one.greeter.admit(#require(connecting.other), .connecting)
        } catch let error as PeerError {
            errors.connecting = error
        }
        do {
            var reply = ByteBuffer()
            if try accepting.receive(&sent, reply: &reply) {
                try other.greeter.admit(#require(accepting.other), .accepting)
            }
        } catch let error as PeerError {
            errors.accepting = error
        }
        return errors
    }

    @Test func nodesOfOneClusterAcceptEachOther() throws {
        for secret in [nil, Self.secret] {
            let one = Side(1, cluster: Self.oldCluster, secret: secret)
            let two = Side(2, cluster: Self.oldCluster, secret: secret)
            #expect(try self.connect(one, to: two) == (nil, nil))
        }
    }

    /// Both nodes get the reason, so that the operator finds it in either log.
    @Test func nodesOfDifferentClustersRejectEachOther() throws {
        let one = Side(1, cluster: Self.oldCluster)
        let two = Side(2, cluster: Self.newCluster)
        let errors = try self.connect(one, to: two)
        #expect(errors.connecting == .otherCluster(Self.newCluster, own: Self.oldCluster))
        #expect(errors.accepting == .otherCluster(Self.oldCluster, own: Self.newCluster))
        #expect(two.reason.value == nil)
    }

    @Test func nodeAdoptsFirstClusterThatContactsItAsMember() throws {
        let new = Side(3, cluster: nil)
        // Node 2 expects no particular ID, so it only exchanges greetings. Node 3 therefore does not adopt node 2's
        // cluster.
        #expect(try self.connect(Side(2, cluster: Self.newCluster), to: new, expecting: 0) == (nil, nil))
        #expect(new.greeter.cluster == nil)
        #expect(try self.connect(Side(1, cluster: Self.oldCluster), to: new) == (nil, nil))
        #expect(new.greeter.cluster == Self.oldCluster)
        #expect(try self.connect(Side(2, cluster: Self.newCluster), to: new).accepting != nil)
        #expect(try self.connect(Side(2, cluster: nil), to: new).accepting == .noCluster)
    }

    /// A majority of the old cluster was lost after a member had contacted the new node. The new node has no entries,
    /// so it can move to the recovered cluster without a restart.
    @Test func nodeWithoutEntriesMovesToRecoveredCluster() throws {
        let recovered = Self.oldCluster.recovered()
        #expect(recovered.isRecovered(from: Self.oldCluster) && !Self.oldCluster.isRecovered(from: recovered))
        let new = Side(3, cluster: nil)
        #expect(try self.connect(Side(1, cluster: Self.oldCluster), to: new) == (nil, nil))
        // Without a configuration, the new node must not report the old cluster. Otherwise, a node that is looking for
        // its cluster could find two different ones and stop.
        #expect(new.greeter.configuredCluster == nil)
        #expect(try self.connect(new, to: Side(1, cluster: recovered)).connecting == .recovered)
        #expect(try self.connect(Side(1, cluster: recovered), to: new) == (nil, nil))
        #expect(new.greeter.cluster == recovered)
        #expect(new.joined.clusters == [Self.oldCluster, recovered])
        #expect(try self.connect(Side(1, cluster: Self.oldCluster), to: new).accepting != nil)
        new.greeter.update(Configuration(cluster: recovered, servers: []))
        #expect(try self.connect(Side(1, cluster: recovered.recovered()), to: new).accepting != nil)
    }

    /// Node 1 lost its data and created another cluster. The members of the old cluster still contact node 1.
    @Test func soleMemberOfYoungerClusterStops() throws {
        let old = Side(2, cluster: Self.oldCluster)
        let new = Side(1, cluster: nil)
        let own = Configuration.Server(id: NodeID(1), address: "127.0.0.1:1", role: .voter)
        new.greeter.update(Configuration(cluster: Self.newCluster, servers: [own]))
        // The old cluster looks for a member that had the address of node 1 before.
        #expect(try self.connect(old, to: new, expecting: 3).accepting != nil)
        #expect(new.reason.value == nil)
        _ = try self.connect(old, to: new)
        #expect(new.reason.value?.contains("older cluster") == true)

        // A node does not stop if its younger cluster has other members.
        let larger = Side(1, cluster: nil)
        let other = Configuration.Server(id: NodeID(2), address: "127.0.0.1:2", role: .voter)
        larger.greeter.update(Configuration(cluster: Self.newCluster, servers: [own, other]))
        #expect(try self.connect(old, to: larger).accepting != nil)
        #expect(larger.reason.value == nil)
    }

    @Test func nodesNeedTheSameSecret() throws {
        for other in [nil, Array("another secret......".utf8)] {
            let one = Side(1, cluster: Self.oldCluster, secret: Self.secret)
            let two = Side(2, cluster: Self.oldCluster, secret: other)
            #expect(try self.connect(one, to: two).connecting == .secret)
            #expect(try self.connect(two, to: one).connecting == .secret)
        }
    }

    @Test func nodeCanRequireSecret() throws {
        let one = Side(1, cluster: Self.oldCluster)
        let two = Side(2, cluster: Self.oldCluster, needsSecret: true)
        #expect(try self.connect(one, to: two).accepting == .noSecret)
    }

    /// Each side contributes random numbers, and the proofs of the two sides differ.
    @Test func proofsCannotBeReused() throws {
        let one = Side(1, cluster: Self.oldCluster, secret: Self.secret).greeter
        let two = Side(2, cluster: Self.oldCluster, secret: Self.secret).greeter
        var connecting = try one.greeting(.connecting, expecting: 2)
        var accepting = try two.greeting(.accepting)
        var (hello, response, proof, nothing) = (connecting.hello, ByteBuffer(), ByteBuffer(), ByteBuffer())
        _ = try accepting.receive(&hello, reply: &response)
        let ownProof = try #require(response.getSlice(at: accepting.hello.readableBytes, length: 56))
        #expect(try connecting.receive(&response, reply: &proof))
        // The accepting side rejects its own proof, and a proof that the connecting side sent in an earlier greeting.
        for wrong in [ownProof, proof] {
            var again = try two.greeting(.accepting)
            var bytes = connecting.hello
            _ = try again.receive(&bytes, reply: &nothing)
            bytes = wrong
            #expect(throws: PeerError.secret) { try again.receive(&bytes, reply: &nothing) }
        }
        #expect(try accepting.receive(&proof, reply: &nothing))
    }

    /// Decoding a damaged greeting may throw an error, but must not trap.
    @Test func damagedGreetingsDoNotTrap() throws {
        let one = Side(1, cluster: Self.oldCluster).greeter
        let two = Side(2, cluster: Self.oldCluster).greeter
        let whole = Array(try one.greeting(.connecting, expecting: 2).hello.readableBytesView)
        var random = SeededRandom(seed: 3)
        for index in whole.indices {
            var bytes = whole
            bytes[index] = UInt8(truncatingIfNeeded: random.next())
            for size in [index, whole.count] {
                var greeting = try two.greeting(.accepting)
                var buffer = ByteBuffer(bytes: bytes.prefix(size))
                var reply = ByteBuffer()
                _ = try? greeting.receive(&buffer, reply: &reply)
            }
        }
        var endless = ByteBuffer(integer: UInt64(36), endianness: .little)
        endless.writeInteger(UInt64(1 << 20), endianness: .little)
        endless.writeRepeatingByte(0, count: 5000)
        var greeting = try two.greeting(.accepting)
        var reply = ByteBuffer()
        #expect(throws: (any Error).self) { try greeting.receive(&endless, reply: &reply) }
    }

    // MARK: Authentication codes

    private static func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

    private static func hex(_ bytes: [UInt8]) -> String {
        bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }

    /// The examples of FIPS 180-4.
    @Test func hashesMatchStandard() {
        #expect(
            Self.hex(SHA256.hash([])) == "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855")
        #expect(
            Self.hex(SHA256.hash(Self.bytes("abc")))
                == "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad")
        #expect(
            Self.hex(SHA256.hash(Self.bytes("abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq")))
                == "248d6a61d20638b8e5c026930c3e6039a33ce45964ff2167f6ecedd419db06c1")
    }

    /// Test cases 1, 2, and 6 of RFC 4231.
    @Test func codesMatchStandard() {
        #expect(
            Self.hex(SHA256.code(Self.bytes("Hi There"), key: Array(repeating: 0x0b, count: 20)))
                == "b0344c61d8db38535ca8afceaf0bf12b881dc200c9833da726e9376c2e32cff7")
        #expect(
            Self.hex(SHA256.code(Self.bytes("what do ya want for nothing?"), key: Self.bytes("Jefe")))
                == "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843")
        #expect(
            Self.hex(
                SHA256.code(
                    Self.bytes("Test Using Larger Than Block-Size Key - Hash Key First"),
                    key: Array(repeating: 0xaa, count: 131)))
                == "60e431591ee0b67f0d8a26aacbf5b77f8e0bc6213728c5140546040f0ee37f54")
    }
}
