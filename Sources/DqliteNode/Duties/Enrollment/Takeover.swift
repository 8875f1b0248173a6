import DqliteFiles
import DqliteLog
import DqliteProtocol
import DqliteRaft
import Logging
import NIOCore

/// Decides whether a recovered node may begin (rule 39).
///
/// The old nodes give way to it as soon as it responds. Until then, refusing loses nothing, so this is the one moment
/// at which a cluster that was not lost can win.
struct Takeover: Sendable {
    let directory: DataDirectory
    let peers: PeerClient
    let logger: Logger

    /// Throws an error if the node would take the place of a cluster that still works. Call this before the node
    /// accepts a connection.
    ///
    /// - Parameter seeds: Returns the addresses of `--members` or `--join`.
    func check(_ node: Greeter.Node, seeds: () async -> [String]) async throws {
        let (pending, identity) = try await blocking {
            (try self.directory.pendingRecovery(), try self.directory.identity())
        }
        guard var pending, let identity else { return }
        var node = node
        node.directory = DirectoryID(rawValue: identity.directoryID)
        node.listChecksum = 0
        let greeter = Greeter(node, cluster: pending.cluster, logger: self.logger)
        let old: Configuration = pending.old
        let voters: [Configuration.Server] = old.servers.filter { $0.role == .voter }
        // A clone has neither a member's place, nor old nodes in its list, so it contacts none of them.
        let hasPlace: Bool = old.hasMember(at: node.address, in: node.directory)
        var asked = Set(await seeds() + (hasPlace ? voters.map(\.address) : []))
        var found = await self.nodes(of: old, at: asked, greeter)
        // A voter that has lost its data has no vote.
        var present: [PeerHello] = found.values.filter { other in
            voters.contains { $0.id.rawValue == other.serverID && $0.accepts(DirectoryID(rawValue: other.directoryID)) }
        }
        var isWorking: Bool = Set(present.map(\.serverID)).count > voters.count / 2
        // The members may have changed since this directory was current.
        if !isWorking,
            let answer = try? await self.peers.askLeader(knownTo: found.keys.sorted(), ClusterRequest.members)
        {
            let current: [Server] = answer.response.servers.filter { $0.role == .voter }
            asked = Set(current.map(\.address)).subtracting(asked)
            found.merge(await self.nodes(of: old, at: asked, greeter)) { $1 }
            present = found.values.filter { other in current.contains { $0.serverID == other.serverID } }
            isWorking = Set(present.map(\.serverID)).count > current.count / 2
        }
        try Task.checkCancellation()
        // A supervisor starts the node again and again, and one attempt would fall into the restart of an old node.
        guard isWorking || pending.wasRefused && !present.isEmpty else { return }
        if !exchange(&pending.wasRefused, with: true) {
            try await blocking { [pending] in try self.directory.save(pending) }
        }
        throw DqliteNodeError(
            .cluster,
            """
            \(self.directory.path) was recovered, but its old cluster still runs at \
            \(Set(present.map(\.address.printable)).sorted().joined(separator: " and ")), and may have newer data; to \
            return this node to that cluster, move the directory aside, and start the node with an empty one; to \
            replace that cluster, stop all its nodes first; a clone needs its own address and list of members; see \
            "A majority is lost" in docs/recovery.md
            """)
    }

    /// Returns the greetings of the nodes at these addresses that belong to a cluster, by address.
    private func nodes(of old: Configuration, at addresses: Set<String>, _ greeter: Greeter) async -> [String:
        PeerHello]
    {
        await greeter.greet(addresses, with: self.peers).filter { $0.value.cluster == old.cluster }
    }
}

extension Configuration {
    /// Returns `true` if a node has both the address and the data directory of a member. A clone lacks one of them.
    func hasMember(at address: String, in directory: DirectoryID, besides id: NodeID? = nil) -> Bool {
        self.servers.contains { $0.id != id && $0.address == address && $0.directory == directory }
    }
}

/// A recovery whose cluster has not had a leader yet.
///
/// Its file begins with the index of the recovery's entry as 8 bytes, least significant first, and one byte for
/// ``wasRefused``. The old configuration follows as in the log.
struct PendingRecovery: Sendable {
    /// The index of the entry with the new configuration.
    var index: LogIndex
    /// The new cluster.
    var cluster: ClusterID?
    /// The last configuration of the old cluster.
    var old: Configuration
    /// Whether a start has found the old cluster working.
    var wasRefused = false
}

/// The methods block on disk I/O.
extension DataDirectory {
    private var recoveryMark: String { self.path + "/recovered-from" }

    /// Call this before the entry of the recovery is appended.
    func save(_ recovery: PendingRecovery) throws(DqliteNodeError) {
        let index: [UInt8] = withUnsafeBytes(of: recovery.index.rawValue.littleEndian) { Array($0) }
        try self.replace(self.recoveryMark, with: index + [recovery.wasRefused ? 1 : 0] + recovery.old.encoded())
    }

    /// Returns the recovery with whose entry the log ends, or `nil` if there is none.
    ///
    /// Every leader appends an entry, even one of a release that ignores the file. The file is void from then on, and
    /// this removes it.
    func pendingRecovery() throws(DqliteNodeError) -> PendingRecovery? {
        let bytes: [UInt8]?
        do { bytes = try Files.read(self.recoveryMark, maximumSize: 1 << 24) } catch {
            throw DqliteNodeError(.dataDirectory, error)
        }
        // The start reports a damaged log when it opens it.
        guard let bytes, let log = try? Log.content(ofDirectory: self.log) else { return nil }
        guard bytes.count > 9, let old = try? Configuration(decoding: Array(bytes[9...])) else {
            throw DqliteNodeError(
                .dataDirectory,
                "\(self.recoveryMark) is damaged; make sure that no node of the cluster from before \"dqlite "
                    + "recover\" runs, and remove the file")
        }
        let index = LogIndex(bytes[..<8].reversed().reduce(0) { $0 << 8 | UInt64($1) })
        // A repeated recovery that has failed leaves the entry of the one before it.
        guard log.lastIndex <= index, let stored = log.configurations.last, stored.index == log.lastIndex,
            let cluster = try stored.decoded().cluster, old.cluster.map(cluster.isRecovered) == true
        else {
            try? Files.remove(self.recoveryMark)
            return nil
        }
        return PendingRecovery(index: index, cluster: cluster, old: old, wasRefused: bytes[8] != 0)
    }
}
