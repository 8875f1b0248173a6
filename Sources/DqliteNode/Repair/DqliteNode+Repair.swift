import DqliteEngine
import DqliteFiles
import DqliteLog
package import DqliteMembership
import DqliteProtocol
import DqliteRaft
import Logging
import NIOCore
import ServiceLifecycle
import Synchronization

/// Replaces the data of a damaged node with a fresh copy (rule 45).
extension DqliteNode {
    /// The addresses of the members that this node knew before it set its files aside.
    package var formerAddresses: [DqliteAddress] { self.formerMembers.withLock { $0 }.compactMap(DqliteAddress.init) }

    /// Reads the members from what is left of a log, unless they are known.
    func recallMembers(fromLog path: String) async throws {
        guard self.formerMembers.withLock({ $0.isEmpty }) else { return }
        let stored = try await Self.blocking { Log.readableConfigurations(ofDirectory: path) }
        if let configuration = try? stored.last?.decoded() { self.remember(configuration) }
    }

    func remember(_ configuration: Configuration) {
        let servers = configuration.servers
        // The address of a single node can change at each start.
        if servers.count > 1 { self.formerMembers.withLock { $0 = servers.map(\.address) } }
    }

    /// The addresses at which this node can ask for its cluster.
    func otherAddresses(_ founders: Founders?) -> [String] {
        let configured = founders?.list.map(\.address) ?? self.configuration.addressesToJoin
        let all = Set(configured + self.formerMembers.withLock { $0 })
        return all.subtracting([self.configuration.ownAddress]).sorted()
    }

    /// Throws if the identity was copied from a member that is running, and another member belongs at this address.
    func checkIsNoCopy(_ identity: NodeIdentity, in directory: DataDirectory, _ founders: Founders?) async throws {
        guard self.otherAddresses(founders).contains(identity.address) else { return }
        let peers = self.configuration.peers
        guard let owner = try? await peers.ask(identity.address, VerifyRequest(), timeout: .seconds(5)),
            owner.copy.serverID == identity.nodeID,
            let own = owner.servers.first(where: { $0.address == self.configuration.ownAddress }),
            own.serverID != identity.nodeID
        else { return }
        throw DqliteNodeError.damage(
            .identity,
            "\(directory.identityPath) belongs to node \(identity.nodeID), which is running at \(identity.address)")
    }

    /// Waits until the other members have a leader, because this node cannot use its log or its identity. A leader has
    /// every committed entry, so the cluster then does not need these files.
    ///
    /// - Returns: `false` if the service has ended in the meantime.
    /// - Throws: `error` if the node knows no other members.
    func waitForLeader(after error: DqliteNodeError, as id: UInt64?, _ founders: Founders?) async throws -> Bool {
        guard let problem = error.damage, founders?.discovery != nil || !self.otherAddresses(founders).isEmpty else {
            throw error
        }
        let hasLeader: Void? = try? await cancelWhenGracefulShutdown {
            var reminder = ContinuousClock.now
            try await Backoff(longest: .milliseconds(250)).retry {
                if ContinuousClock.now >= reminder {
                    self.logger.log(Damage(problem: problem))
                    reminder = .now + .seconds(60)
                }
                let addresses = self.otherAddresses(await founders?.refreshed())
                let members = try? await self.configuration.peers.askLeader(knownTo: addresses, ClusterRequest.members)
                // Another cluster may be running at these addresses.
                let own = self.configuration.ownAddress
                return members?.response.servers.contains { $0.serverID == id || $0.address == own } ?? false
            }
        }
        return hasLeader != nil
    }

    /// Waits until the disk has space for a new log, because the replacement of the data has failed. The program may
    /// use the other nodes meanwhile.
    ///
    /// - Returns: `false` if the service has ended in the meantime.
    /// - Throws: `error` if the disk has that space already.
    func waitForSpace(after error: DqliteNodeError, in directory: DataDirectory) async throws -> Bool {
        let needed = 2 * self.configuration.log.segmentSize
        @Sendable func hasSpace() -> Bool { DiskSpace(at: directory.path)?.free ?? .max >= needed }
        if try await Self.blocking(hasSpace) { throw error }
        self.logger.error(
            "The repair of this node waits for disk space", metadata: ["error": "\(error)", "bytes": "\(needed)"])
        let wait: Void? = try? await cancelWhenGracefulShutdown {
            try await Backoff().retry { try await Self.blocking(hasSpace) }
        }
        return wait != nil
    }

    /// Moves the data aside, so that the node starts empty.
    func setAside(_ damage: Damage, in directory: DataDirectory) async throws(DqliteNodeError) {
        do {
            try await Self.blocking { try directory.setAside(damage) }
        } catch {
            throw DqliteNodeError.damage(.dataDirectory, "\(damage.problem), and the repair has failed: \(error)")
        }
        self.logger.warning(
            "Moved this node's data aside; receiving a fresh copy", metadata: ["file.path": "\(directory.damaged)"])
    }
}

extension Member {
    /// Waits until this node has a complete, intact copy and its role again, and then removes its old files if
    /// they belong to the same cluster.
    func finishRepair() async throws {
        try await Backoff(longest: .milliseconds(200)).retry {
            try await self.state.wait(until: self.isIntactMember)
            guard (try? await self.driver.waitUntilCurrent(atMost: .seconds(5), retries: false)) != nil else {
                return false
            }
            let isRecovered = self.engines.engine?.digests(at: self.driver.applier.applied) != nil
            return isRecovered && self.isIntactMember(self.state.current)
        }
        guard let cluster = self.greeter.cluster else { return }
        do {
            guard let kept = try await DqliteNode.blocking({ try self.directory.finishRepair(in: cluster) }) else {
                return self.logger.notice("This node is repaired, and has removed its damaged files")
            }
            self.logger.warning(
                "This node is repaired; compare its data with the old copy, which it has kept",
                metadata: ["file.path": "\(kept)"])
        } catch let error as FileError {
            self.logger.warning("Cannot remove the damaged files", metadata: ["error": "\(error)"])
        }
    }

    @Sendable private func isIntactMember(_ state: MemberState) -> Bool {
        // The old files may have the last copy of a database that the others have lost.
        state.damage == nil && !state.hasDamagedDatabases && self.isMember
            && self.driver.view.configuration[self.id]?.awaitsVote == false
    }
}
