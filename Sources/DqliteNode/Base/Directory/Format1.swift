import DqliteLog
import DqliteProtocol
import DqliteRaft
import DqliteWire

/// Reads the two structures in which data directories of format 1 differ from current ones: the identity and the
/// cluster configuration. Neither has IDs for the cluster or for data directories.
///
/// Each node converts its data alone, and an entry must have the same bytes on all nodes afterwards. The new IDs can
/// therefore depend only on what all nodes are sure to know. That excludes even the addresses of the members, because a
/// node may lack the newest configurations, and may have removed the oldest ones.
enum Format1 {
    /// The ID of every converted cluster that has several members.
    static let cluster = ClusterID(created: 1, number: 1)

    /// Returns the ID of a node's converted data directory. Directories that are created later have random IDs, so the
    /// cluster notices if a member loses its data.
    static func directory(of node: NodeID) -> DirectoryID { DirectoryID(rawValue: node.rawValue) }

    /// Returns the converted content of the file `identity`, or `nil` unless the bytes are intact and have format 1.
    ///
    /// The file contains "dqlitnid", the format and the checksum (4 bytes each), the node's ID, and its address.
    static func identity(_ bytes: [UInt8]) -> NodeIdentity? {
        // In a current identity, more fields follow the first zero.
        guard bytes.starts(with: Array("dqlitnid".utf8) + [1, 0, 0, 0]),
            let end = bytes.dropFirst(24).firstIndex(of: 0), bytes.count == (end / 8 + 1) * 8
        else { return nil }
        var unsealed = bytes
        unsealed.replaceSubrange(12..<16, with: [0, 0, 0, 0])
        guard Self.number(bytes[12..<16]) == UInt64(CRC32C.checksum(unsealed)) else { return nil }
        var identity = NodeIdentity()
        identity.nodeID = Self.number(bytes[16..<24])
        identity.directoryID = Self.directory(of: NodeID(identity.nodeID)).rawValue
        identity.address = String(decoding: bytes[24..<end], as: UTF8.self)
        return identity
    }

    /// Decodes a configuration of format 1 or of a current format.
    ///
    /// Format 1 consists of the byte 1, the number of servers, and for each server its ID, its null-terminated address,
    /// and its role.
    static func configuration(
        _ bytes: [UInt8], of cluster: ClusterID = Self.cluster
    ) throws(Configuration.DecodingError) -> Configuration {
        guard bytes.first == 1 else { return try Configuration(decoding: bytes) }
        guard bytes.count >= 9 else { throw .truncated }
        var rest = bytes[9...]
        var servers: [Configuration.Server] = []
        for _ in 0..<Self.number(bytes[1..<9]) {
            guard let end = rest.dropFirst(8).firstIndex(of: 0), end + 1 < rest.endIndex else { throw .truncated }
            let id = NodeID(Self.number(rest.prefix(8)))
            guard let address = String(validating: rest[..<end].dropFirst(8), as: UTF8.self) else {
                throw .invalidAddress
            }
            guard let role = Configuration.Role(rawValue: rest[end + 1]) else { throw .unknownRole(rest[end + 1]) }
            let directory = role == .voter ? Self.directory(of: id) : nil
            servers.append(Configuration.Server(id: id, address: address, role: role, directory: directory))
            rest = rest[(end + 2)...]
        }
        return Configuration(cluster: cluster, servers: servers, version: .oldest)
    }

    private static func number(_ littleEndian: ArraySlice<UInt8>) -> UInt64 {
        littleEndian.reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }
}
