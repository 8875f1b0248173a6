import DqliteFraming
import DqliteProtocol
import DqliteRaft
import DqliteTransport
import DqliteWire
import NIOCore

/// One side of the greeting with which a connection between nodes begins.
///
/// Both sides send a PeerHello, and prove with a PeerProof that they know the secret of the cluster. The proofs depend
/// on random numbers from both sides, so a recorded proof cannot be used again.
struct Greeting: Sendable {
    /// The side of the connection. The raw values are part of the proofs, so that a node cannot return the other side's
    /// proof as its own.
    enum Side: UInt8, Sendable {
        case connecting = 1
        case accepting = 2

        fileprivate var other: Side { self == .connecting ? .accepting : .connecting }
    }

    static let nonceSize = 16
    private static let maximumSize = 4096

    private let side: Side
    private let secret: ClusterSecret?
    /// The frame with this node's PeerHello. The connecting side sends it before it receives anything.
    private(set) var hello: ByteBuffer
    private var own: PeerHello
    /// The configuration by which the accepting side tells the other one that a move has left it behind.
    var confirmed: Configuration?
    /// The PeerHello of the other node. Do not trust it before ``receive(_:reply:)`` has returned `true`.
    private(set) var other: PeerHello?
    private var otherFrame = ByteBuffer()

    init(_ side: Side, _ hello: PeerHello, secret: ClusterSecret?) throws(WireEncodingError) {
        self.side = side
        self.secret = secret
        self.own = hello
        self.hello = try Self.frame(hello)
    }

    /// Processes received bytes. Leaves bytes that follow the greeting in the buffer.
    ///
    /// - Parameter reply: The buffer to which this method appends bytes for the other node.
    /// - Returns: `true` if the other node has proved that it knows the secret, or `false` if more bytes are needed.
    mutating func receive(_ bytes: inout ByteBuffer, reply: inout ByteBuffer) throws -> Bool {
        if self.other == nil {
            guard let frame = try Self.nextFrame(&bytes) else { return false }
            let hello: PeerHello = try frame.dqliteMessage()
            guard hello.serverID != 0, hello.directoryID != 0, hello.nonce.count == Self.nonceSize else {
                throw RaftCodec.error(.invalidValue)
            }
            self.other = hello
            self.otherFrame = frame
            if self.side == .accepting {
                if let address = self.confirmed?.successor(of: hello) {
                    self.own.movedTo = address
                    self.hello = try Self.frame(self.own)
                }
                reply.writeImmutableBuffer(self.hello)
                var proofs = self.proof(of: .accepting, key: self.secret?.bytes)
                if let other = self.secret?.alternative { proofs += self.proof(of: .accepting, key: other) }
                reply.writeImmutableBuffer(try Self.frame(PeerProof(proof: proofs)))
            }
        }
        guard let frame = try Self.nextFrame(&bytes) else { return false }
        let proof: PeerProof = try frame.dqliteMessage()
        let parts = [Array(proof.proof.prefix(SHA256.size)), Array(proof.proof.dropFirst(SHA256.size))]
        let key = self.secret?.keys.first { key in
            parts.contains { Self.areEqual($0, self.proof(of: self.side.other, key: key)) }
        }
        guard self.secret == nil ? proof.proof.isEmpty : key != nil else {
            if let other, other.directoryID == self.own.directoryID { throw PeerError.copyWithOtherSecret(other) }
            throw PeerError.secret
        }
        if self.side == .connecting {
            reply.writeImmutableBuffer(try Self.frame(PeerProof(proof: self.proof(of: .connecting, key: key))))
        }
        return true
    }

    private func proof(of side: Side, key: [UInt8]?) -> [UInt8] {
        guard let key else { return [] }
        let frames = self.side == .connecting ? [self.hello, self.otherFrame] : [self.otherFrame, self.hello]
        return SHA256.code([side.rawValue] + frames.flatMap(\.readableBytesView), key: key)
    }

    /// Compares all bytes of two proofs, so that the duration does not reveal how many of them match.
    private static func areEqual(_ one: [UInt8], _ other: [UInt8]) -> Bool {
        one.count == other.count && zip(one, other).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
    }

    private static func frame(_ message: some DqliteMessage) throws(WireEncodingError) -> ByteBuffer {
        ByteBuffer(bytes: try message.dqliteBytes())
    }

    private static func nextFrame(_ bytes: inout ByteBuffer) throws(WireError) -> ByteBuffer? {
        guard let size = try RaftCodec.size(of: bytes, maximumSize: Self.maximumSize) else {
            guard bytes.readableBytes <= Self.maximumSize else { throw RaftCodec.error(.impossibleLength) }
            return nil
        }
        guard size <= Self.maximumSize else { throw RaftCodec.error(.impossibleLength) }
        return bytes.readSlice(length: size)
    }
}

extension PeerHello {
    /// The cluster of the node, or `nil` if the node does not belong to one yet.
    var cluster: ClusterID? {
        get { self.clusterNumber == 0 ? nil : ClusterID(created: self.clusterCreated, number: self.clusterNumber) }
        set {
            self.clusterCreated = newValue?.created ?? 0
            self.clusterNumber = newValue?.number ?? 0
        }
    }

    /// The newest version that the node supports.
    var supported: ClusterVersion { max(.oldest, ClusterVersion(rawValue: UInt8(clamping: self.newestVersion))) }

    /// The version of the node's cluster.
    var required: ClusterVersion { max(.oldest, ClusterVersion(rawValue: UInt8(clamping: self.clusterVersion))) }
}

extension Configuration {
    /// Returns the address to which a member has moved, if that has left a node behind (rule 83).
    func successor(of node: PeerHello) -> String? {
        #if PlantedDefects
            if PlantedDefect.current == .ignoresMoves { return nil }
        #endif
        guard let server = self[NodeID(node.serverID)], server.lastMove != nil, self.cluster == node.cluster,
            server.hasLeft(DirectoryID(rawValue: node.directoryID), with: Moves(bytes: node.moves))
        else { return nil }
        return server.address
    }
}

/// The reason why this node does not exchange messages with another node.
enum PeerError: Error, Equatable, CustomStringConvertible {
    /// The node at the address has this ID instead of the expected one.
    case reached(UInt64)
    /// This node has connected to itself, because another member had its address before.
    case itself
    /// The other node belongs to a cluster that was recovered from the one that this node is joining.
    case recovered
    /// The other node has the same ID as this node.
    case sameID(UInt64)
    /// The other node only checks that it is no copy of this one.
    case seeksOriginal
    /// The node at this address has the same cluster and data directory as this one.
    case copy(String)
    /// The other node claims the same data directory, but has not proved it.
    case copyWithOtherSecret(PeerHello)
    /// The other node has the directory that its member has left behind when it moved to this address.
    case leftBehind(movedTo: String)
    /// The secrets of the nodes differ, or only one of them has a secret.
    case secret
    /// Other machines can reach this node, but it has no secret.
    case noSecret
    /// The other side has the certificate of a client, and there is no secret with which it could prove more.
    case noNodeCertificate
    /// The other node wants to send messages, but belongs to no cluster.
    case noCluster
    case otherCluster(ClusterID, own: ClusterID)
    /// This node is in repair, and its old files do not belong to the other node's cluster.
    case notFormerCluster(ClusterID)
    /// The other node does not support the version of this node's cluster.
    case olderNode(supported: ClusterVersion, required: ClusterVersion)
    /// The other node has sent an entry that this node could not apply.
    case newerEntry(LogIndex)
    /// This node does not support the version of the other node's cluster.
    case newerCluster(supported: ClusterVersion, required: ClusterVersion)

    /// Whether the expected node is certainly not the one that has responded.
    var isOtherNode: Bool {
        switch self {
        case .reached, .secret, .otherCluster, .leftBehind: true
        default: false
        }
    }

    var description: String {
        switch self {
        case .seeksOriginal: "the other node has had this address before"
        case .copy(let address):
            "a node with the same data directory has run at \(address.printable), so one of the two is a copy; "
                + #"stop the copy, and see "Clone a cluster" in docs/operations.md"#
        case .copyWithOtherSecret(let other): Self.copy(other.address).description
        case .leftBehind(let address):
            "the other node has the old data directory of a member that has moved to \(address.printable), so it has "
                + "no vote; stop it"
        case .reached(let id):
            "node \(id) is at the address of another member; start that member with its data, so that it reports "
                + "its new address"
        case .itself: "this node has connected to itself"
        case .recovered: "the other node belongs to a recovered cluster, whose members will contact this node"
        case .sameID(let id):
            "both nodes have the ID \(id); if you have set it (--id), give the new node another one; if they belong to "
                + "different clusters, \(Greeter.advice)"
        case .secret:
            "the nodes have different secrets; set the same secret on all nodes (--secret-file or DQLITE_SECRET)"
        case .noSecret:
            "other machines can reach this node, but it has no secret; set the same secret on all nodes "
                + "(--secret-file or DQLITE_SECRET)"
        case .noNodeCertificate:
            "its certificate is not marked as a node's; add OU=\(TLSCertificate.nodeUnit) to the subject, or set the "
                + "same secret on all nodes (--secret-file or DQLITE_SECRET)"
        case .olderNode(let supported, let required):
            "the cluster needs version \(required), but the other node supports only \(supported); upgrade that node"
        case .newerCluster(let supported, let required):
            "the cluster has version \(required), but this node supports only \(supported); upgrade this node"
        case .newerEntry(let index):
            "entry \(index) was written by a newer version, so this node stores no more entries; upgrade this node"
        case .noCluster: "the other node belongs to no cluster yet"
        case .notFormerCluster(let other):
            "this node is being repaired, and its old files do not belong to the other node's cluster \(other); "
                + "delete nothing, and see docs/recovery.md"
        case .otherCluster(let other, let own):
            "the other node belongs to cluster \(other), and this node to cluster \(own); that is harmless if "
                + "one has a former address of the other cluster; otherwise, \(Greeter.advice)"
        }
    }
}
