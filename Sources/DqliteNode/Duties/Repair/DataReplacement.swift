import DqliteEngine
import DqliteFiles
import DqliteLog
import DqliteMembership
import DqliteProtocol
import DqliteRaft
import Logging
import NIOCore
import ServiceLifecycle
import Synchronization

/// Replaces the data of a damaged node with a fresh copy (rule 45).
///
/// It outlives the ``Member``, which a repair replaces, and acts while there is none.
final class DataReplacement: Sendable {
    private let id: (configured: UInt64?, fallback: UInt64)
    private let address: String
    private let addressesToJoin: [String]
    private let peers: PeerClient
    private let logger: Logger
    private let formerMembers = Mutex<[String]>([])

    init(_ configuration: DqliteNodeConfiguration, peers: PeerClient, logger: Logger) {
        self.id = (configuration.id, configuration.defaultID)
        self.address = configuration.ownAddress
        self.addressesToJoin = configuration.start.addressesToJoin
        self.peers = peers
        self.logger = logger
    }

    /// The addresses of the members, as the node knew them before it found damage.
    var formerAddresses: [String] { self.formerMembers.withLock { $0 } }

    /// Returns the ID of this node.
    ///
    /// A node that has lost its files must return as the member that it was. With another ID, it would join as a
    /// further member, and its old one would count as a dead voter. So the most reliable source that has an ID wins:
    ///
    /// 1. The operator's word: `--id`, and then an ID in the list of members. It beats the directory, so that the start
    ///    notices if the directory is another node's.
    /// 2. The directory's identity, which every later start has.
    /// 3. The ID with which this process has just run, before a repair moved that identity aside.
    /// 4. The member that the cluster lists at this address. With a list from DNS, a node asks only during a repair,
    ///    because a new machine can get the address of another member.
    /// 5. The identity among the damaged files, which comes late because it may be what is damaged, or a copy.
    /// 6. The ID of a new node.
    ///
    /// - Parameter last: The ID with which this process has run before, if it has.
    func chooseID(in directory: DataDirectory, last: UInt64?, _ founders: Founders?) async throws -> UInt64 {
        let identity = try await blocking {
            do throws(FileError) {
                try directory.finishSettingAside()
            } catch {
                throw DqliteNodeError(.dataDirectory, "cannot move the damaged files", error)
            }
            return try directory.identity()
        }
        if let identity { try await self.checkIsNoCopy(identity, in: directory, founders) }
        if directory.isRepairing, self.formerAddresses.isEmpty {
            self.recallMembers(from: try await blocking { try? LogRemains(directory: directory.damaged + "/log") })
        }
        var chosen = self.id.configured ?? founders?.id(of: self.address) ?? identity?.nodeID ?? last
        if chosen == nil, founders?.discovery == nil || directory.isRepairing { chosen = await self.formerID(founders) }
        return chosen ?? directory.formerID ?? self.id.fallback
    }

    /// Returns the ID of the member with this node's address, or `nil` if no other node knows such a member.
    ///
    /// With this ID, a node that has lost its data returns to its cluster, even if the ID was derived from an earlier
    /// address.
    private func formerID(_ founders: Founders?) async -> UInt64? {
        for seed in self.otherAddresses(founders) {
            let members = (try? await self.peers.ask(seed, ClusterRequest.members))?.servers ?? []
            if let member = members.first(where: { $0.address == self.address }) { return member.serverID }
        }
        return nil
    }

    /// Reads the members from what is left of a log, unless they are known.
    func recallMembers(from remains: LogRemains?) {
        guard self.formerAddresses.isEmpty, let configuration = try? remains?.configurations.last?.decoded() else {
            return
        }
        self.remember(configuration)
    }

    func remember(_ configuration: Configuration) {
        let servers = configuration.servers
        // The address of a single node can change at each start.
        if servers.count > 1 { self.formerMembers.withLock { $0 = servers.map(\.address) } }
    }

    /// The addresses at which this node can ask for its cluster.
    private func otherAddresses(_ founders: Founders?) -> [String] {
        let configured = founders?.list.map(\.address) ?? self.addressesToJoin
        let all = Set(configured + self.formerMembers.withLock { $0 })
        return all.subtracting([self.address]).sorted()
    }

    /// Throws if the identity was copied from a member that is running, and another member belongs at this address.
    private func checkIsNoCopy(_ identity: NodeIdentity, in directory: DataDirectory, _ founders: Founders?)
        async throws
    {
        guard self.otherAddresses(founders).contains(identity.address) else { return }
        guard let owner = try? await self.peers.ask(identity.address, VerifyRequest(), timeout: .seconds(5)),
            owner.copy.serverID == identity.nodeID,
            let own = owner.servers.first(where: { $0.address == self.address }),
            own.serverID != identity.nodeID
        else { return }
        throw DqliteNodeError.damage(
            .identity,
            "\(directory.identityPath) belongs to node \(identity.nodeID), which is running at \(identity.address)")
    }

    /// Returns `false` if the node could never get a fresh copy.
    func knowsOtherNodes(_ founders: Founders?) -> Bool {
        founders?.discovery != nil || !self.otherAddresses(founders).isEmpty
    }

    /// Waits until the other members have a leader, because this node cannot use its log or its identity. A leader has
    /// every committed entry, so the cluster then does not need these files.
    ///
    /// - Returns: `false` if the service has ended in the meantime.
    func waitForLeader(because problem: String, as id: UInt64?, _ voter: DamagedVoter?, _ founders: Founders?) async
        -> Bool
    {
        // Without its identity, the node has the ID of its settings. In a list from DNS, its machine's name gives one.
        let named: UInt64? = founders?.discovery == nil ? founders?.id(of: self.address) : self.id.fallback
        let id: UInt64? = id ?? self.id.configured ?? named
        let hasLeader: Void? = try? await cancelWhenGracefulShutdown {
            var reminder = ContinuousClock.now
            try await Backoff(longest: .milliseconds(250)).retry {
                var isDue: Bool = ContinuousClock.now >= reminder
                if isDue {
                    self.logger.log(Damage(problem: problem))
                    reminder = .now + .seconds(60)
                }
                // Another cluster may be running at some of these addresses, even with a single node of this ID.
                let addresses: [String] = self.otherAddresses(await founders?.refreshed())
                for address in addresses {
                    let members = try? await self.peers.askLeader(knownTo: [address], ClusterRequest.members)
                    guard let (response, leader) = members, response.servers.count > 1 else { continue }
                    if response.servers.contains(where: { $0.serverID == id || $0.address == self.address }) {
                        // A replaced leader that wakes from a pause still lists its members, but no databases (rule 6).
                        if (try? await self.peers.ask(leader, ListDatabasesRequest())) != nil { return true }
                        continue
                    }
                    guard exchange(&isDue, with: false) else { continue }
                    self.logger.warning(
                        """
                        A leader lists no member with the ID or the address of this node; if the node has a new \
                        address, start it once with the --id that "dqlite member list" shows; if it was removed, \
                        move its data directory aside, and keep it
                        """, metadata: ["server.address": "\(leader)"])
                }
                await voter?.answer(at: addresses, with: self.peers)
                return false
            }
        }
        return hasLeader != nil
    }

    /// Moves the data aside, so that the node starts empty. Returns the error if that needs more disk space.
    func setAside(_ damage: Damage, in directory: DataDirectory) async throws -> (any Error)? {
        if case .failure(let error) = try await blocking({ Result { try directory.setAside(damage) } }) {
            guard error.isLackOfSpace else {
                throw DqliteNodeError.damage(.dataDirectory, "\(damage.problem), and the repair has failed: \(error)")
            }
            return error
        }
        self.logger.warning(
            "Moved this node's data aside; receiving a fresh copy", metadata: ["file.path": "\(directory.damaged)"])
        return nil
    }
}
