import DqliteFiles
import DqliteLog
import DqliteProtocol
import DqliteRaft
import Logging
import NIOCore

/// Looks for the node from which a data directory was copied (rule 75).
///
/// A directory that starts at a new address was either moved or copied, and looks the same in both cases. It is a copy
/// only if the original still responds at the old address.
struct OriginalNode: Sendable {
    let directory: DataDirectory
    let peers: PeerClient

    /// How long a node that has moved keeps greeting its former address after the last response.
    private static let patience: Duration = .seconds(600)

    /// Throws an error if the directory is a copy. Call this before anything changes or repairs it.
    ///
    /// - Returns: The address of the last start, if that was another one.
    func checkBeforeStart(of node: Greeter.Node) async throws -> String? {
        let (mark, identity) = try await blocking {
            (try? Files.read(self.directory.copyMark, maximumSize: 4096), try self.directory.identity())
        }
        if let mark { throw self.refusal(original: String(decoding: mark, as: UTF8.self)) }
        // An imported directory has port 0 until its first start.
        guard let identity, identity.address != node.address, !identity.address.hasSuffix(":0") else { return nil }
        var node = node
        node.directory = DirectoryID(rawValue: identity.directoryID)
        guard await self.twin(of: node, in: nil, at: identity.address) != nil else { return identity.address }
        // After "dqlite recover", only the log knows that the directory belongs to another cluster.
        let stored = try await blocking { Log.readableConfigurations(ofDirectory: self.directory.log) }
        let cluster = identity.cluster(with: (try? stored.last?.decoded()) ?? Configuration())
        guard let twin = await self.twin(of: node, in: cluster, at: identity.address) else { return nil }
        throw await self.giveUp(original: identity.address, isProven: twin.isProven)
    }

    /// Keeps looking, because the original may have been down or cut off at the start. Throws an error if it responds
    /// while it is still the member. Later, either node may have the data that matters, so both only warn.
    func watch(from former: String?, _ member: Membership) async throws {
        var end: ContinuousClock.Instant = .now + Self.patience
        try await member.state.wait(until: { $0.isRunning })
        try await Backoff(first: .milliseconds(250), longest: .seconds(2)).retry {
            var seat: String? { member.driver.view.configuration[member.id]?.address }
            let isMoving = seat != nil && seat != member.address
            guard let address = isMoving ? seat : former, isMoving || .now < end else { return true }
            guard let twin = await self.twin(of: member.greeter.node, in: member.greeter.cluster, at: address)
            else {
                return false
            }
            // A leader that sends entries to this node records its move, even if the log does not show that yet.
            if seat == address, try await member.reportOfRaft().leaderID == 0 {
                throw await self.giveUp(original: address, isProven: twin.isProven)
            }
            member.greeter.noteCopy(twin.hello)
            end = .now + Self.patience
            return false
        }
    }

    /// Returns `nil` unless another process with the same directory responds at an address. Otherwise, returns its
    /// greeting, and whether it has proved that it knows the secret.
    ///
    /// - Parameter cluster: The cluster to which it must belong, or `nil` for any.
    private func twin(of node: Greeter.Node, in cluster: ClusterID?, at address: String) async -> (
        hello: PeerHello, isProven: Bool
    )? {
        // Any program can have the address now, so its response is no error.
        let greeter = Greeter(node, cluster: cluster, logger: Logger(label: "dqlite") { _ in SwiftLogNoOpLogHandler() })
        let greeting = self.peers.dialPeer(address, self.peers.eventLoops.next()).flatMap { channel in
            greeter.introduce(to: channel, expecting: node.id).always { _ in channel.close(promise: nil) }
        }
        // A silent address must not delay the end of the node.
        let (results, continuation) = AsyncStream.makeStream(of: Result<PeerHello, any Error>.self)
        greeting.whenComplete { continuation.yield($0) }
        let (other, isProven): (PeerHello, Bool)
        switch await results.first(where: { _ in true }) {
        case .success(let hello): (other, isProven) = (hello, true)
        case .failure(PeerError.copyWithOtherSecret(let hello)): (other, isProven) = (hello, false)
        default: return nil
        }
        guard node.isCopy(other), other.cluster != nil, cluster ?? other.cluster == other.cluster else { return nil }
        return (other, isProven)
    }

    /// Marks the directory, because a supervisor would start the copy again until its original happens to be down.
    private func giveUp(original address: String, isProven: Bool) async -> DqliteNodeError {
        var error = self.refusal(original: address)
        // Leave no mark unless the other node has proved that it knows the cluster's secret. Any program could have
        // echoed the greeting, and a copy with another secret cannot take the original's place anyway.
        guard isProven else { return error }
        do {
            try await blocking { try self.directory.replace(self.directory.copyMark, with: Array(address.utf8)) }
        } catch let failure {
            error.message += "; do not start this node again, because it cannot record that: \(failure)"
        }
        return error
    }

    private func refusal(original address: String) -> DqliteNodeError {
        DqliteNodeError(
            .identity,
            """
            \(self.directory.path) is a copy, and has run beside its original at \(address.printable); to make it a \
            cluster of its own, run "dqlite recover" on it; to move the node, stop it first, and copy it to an empty \
            directory; see "Clone a cluster" in docs/operations.md
            """)
    }
}

extension DataDirectory {
    /// The path of a file with the address of the original, if the directory is known to be a copy.
    var copyMark: String { self.path + "/copy-of" }
}
