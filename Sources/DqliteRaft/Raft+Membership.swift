/// A change to one member of the cluster, or to its version.
package enum ConfigurationChange: Hashable, Sendable {
    /// Adds a member as a spare.
    case add(NodeID, address: String)
    /// Records where a data directory runs, and its last move. This changes nothing unless it is the member's.
    case move(NodeID, address: String, DirectoryID?, Moves)
    /// Changes the role of a member. A future voter must catch up with the log first.
    case assign(NodeID, Configuration.Role)
    /// Like ``assign(_:_:)``, but also accepts the member's current role, and can let the cluster change it later.
    case place(NodeID, Configuration.Role, isAutomatic: Bool)
    /// Makes a voter a standby, and lets a standby await its vote. Only one vote changes, and any later leader
    /// completes the replacement. Both roles must be automatic.
    case replace(NodeID, with: NodeID)
    case remove(NodeID)
    /// Raises the version, unless the cluster has other members than those that are known to support it.
    case raise(ClusterVersion, supportedBy: Set<NodeID>)

    /// The member that gets the role of a voter, or `nil` if there is none.
    var newVoter: NodeID? {
        switch self {
        case .assign(let id, .voter), .place(let id, .voter, _): id
        default: nil
        }
    }
}

/// Configuration changes, one member at a time (thesis 4.1 to 4.3).
extension Raft {
    /// Appends the first configuration of a new cluster, if this node has no entries. Once the entry is durable, this
    /// node can start an election.
    package mutating func form(_ configuration: Configuration) {
        self.checkInvariants()
        defer { self.checkInvariants() }
        guard self.log.lastIndex == .zero, self.installing == nil, !self.storageHasFailed else { return }
        if self.term == .zero { self.becomeFollower(term: Term(1), leader: nil) }
        self.appendToLog(
            Entry(index: LogIndex(1), term: Term(1), kind: .configuration, data: configuration.encoded()))
    }

    /// Proposes a configuration change.
    ///
    /// - Returns: The index of the new configuration entry, or `nil` if the member must catch up first. In that case, a
    ///   later `Ready` contains the entry or `failedPromotion`, unless this node loses leadership first.
    @discardableResult
    package mutating func proposeConfiguration(
        _ change: ConfigurationChange, term: Term
    ) throws(RaftError) -> LogIndex? {
        self.checkInvariants()
        defer { self.checkInvariants() }
        let leadership = try self.requireLeadership(term: term)
        guard self.mayChangeConfiguration else { throw .noCommitInTerm }
        guard self.configurationIndex <= self.commitIndex, leadership.promotion == nil else {
            throw .changeInProgress
        }
        let changed = try self.configuration.applying(change)
        // A member that awaits its vote must get it first.
        guard changed.keepsTwoCopies || changed.voters.count >= self.configuration.voters.count else {
            throw .changeInProgress
        }
        if let id = change.newVoter, !self.configuration.isVoter(id), !self.hasCaughtUp(id) {
            self.leadership?.promotion = Promotion(server: id, change: change, roundEnd: self.log.lastIndex)
            self.updatePeers()
            return nil
        }
        return self.appendConfiguration(self.bound(changed, change))
    }

    /// The configuration in use if it is committed, and this node has all that its leader has committed. Otherwise,
    /// `nil`, because a node that catches up passes through old configurations.
    package var confirmedConfiguration: Configuration? {
        guard self.leader != nil, self.log.term(at: self.commitIndex) == self.term else { return nil }
        // A node that starts no elections never forgets its leader.
        guard self.role == .leader || self.leaderSilence <= self.settings.electionTimeout else { return nil }
        return self.commitIndex >= max(self.configurationIndex, self.announcedCommit) ? self.configuration : nil
    }

    /// Returns a configuration in which a new voter is bound to the directory that has caught up.
    private func bound(_ configuration: Configuration, _ change: ConfigurationChange) -> Configuration {
        guard let id = change.newVoter, !self.configuration.isVoter(id),
            let position = configuration.servers.firstIndex(where: { $0.id == id })
        else { return configuration }
        var bound = configuration
        bound.servers[position].directory =
            id == self.id ? self.directory : self.leadership?.peers.first { $0.id == id }?.directory
        return bound
    }

    /// Whether this leader may change the configuration, which requires a committed entry of its term (rule 27).
    private var mayChangeConfiguration: Bool {
        #if PlantedDefects
            if self.defects.contains(.changesBeforeOwnCommit) { return true }
        #endif
        return self.hasCommittedInTerm
    }

    /// Raises a version below the minimum (rule 43). Call this at the first commit of the term, when no other change
    /// can be in progress. It asks no member, because a node without that version is nobody's peer.
    mutating func raiseToMinimumVersion() {
        guard self.configuration.version < .minimum else { return }
        var raised: Configuration = self.configuration
        raised.version = .minimum
        self.appendConfiguration(raised)
    }

    @discardableResult
    mutating func appendConfiguration(_ configuration: Configuration) -> LogIndex {
        let index = self.appendOwn(kind: .configuration, data: configuration.encoded())
        self.updatePeers()
        return index
    }

    private func hasCaughtUp(_ id: NodeID) -> Bool {
        if id == self.id { return true }
        guard let leadership = self.leadership, let position = leadership.position(of: id) else { return false }
        return leadership.peers[position].match >= self.log.lastIndex && leadership.peers[position].mayLead
    }

    /// If the member has finished the current round, ends its promotion or starts the next round (thesis 4.2.1).
    ///
    /// A round ends when the member has all entries that were in the log at the start of the round. The member has
    /// caught up if it has the whole log, or if a round took less than an election timeout. It must also keep up
    /// with applying the entries.
    mutating func continuePromotion() {
        guard let leadership = self.leadership, var promotion = leadership.promotion,
            let position = leadership.position(of: promotion.server),
            leadership.peers[position].match >= promotion.roundEnd, leadership.peers[position].mayLead
        else { return }
        if self.hasCaughtUp(promotion.server) || promotion.roundTicks < self.settings.electionTicks {
            self.finishPromotion(promotion)
        } else if promotion.round >= self.settings.catchUpRounds {
            self.failPromotion(promotion)
        } else {
            promotion.round += 1
            promotion.roundTicks = 0
            promotion.roundEnd = self.log.lastIndex
            self.leadership?.promotion = promotion
        }
    }

    private mutating func finishPromotion(_ promotion: Promotion) {
        // A leader accepts no proposals during a leadership transfer. The leader tries again at the next response or
        // tick.
        guard self.leadership?.transfer == nil else { return }
        let change = promotion.change
        guard let changed = try? self.configuration.applying(change) else { return self.failPromotion(promotion) }
        self.leadership?.promotion = nil
        self.appendConfiguration(self.bound(changed, change))
    }

    private mutating func failPromotion(_ promotion: Promotion) {
        self.leadership?.promotion = nil
        self.updatePeers()
        self.failedPromotion = .catchUpFailed(promotion.server)
    }

    mutating func tickPromotion() {
        guard let promotion = self.leadership?.promotion else { return }
        self.leadership?.promotion?.roundTicks += 1
        self.leadership?.promotion?.ticks += 1
        if promotion.ticks + 1 >= self.settings.catchUpTicks { return self.failPromotion(promotion) }
        self.continuePromotion()
    }
}

extension Configuration {
    /// Returns this configuration with one change.
    package func applying(_ change: ConfigurationChange) throws(RaftError) -> Configuration {
        var changed = self
        switch change {
        case .add(let id, let address):
            guard id.rawValue != 0 else { throw .unknownServer(id) }
            if let other = self.servers.first(where: { $0.id == id || $0.address == address }) {
                throw .alreadyMember(other.id)
            }
            changed.servers.append(Server(id: id, address: address, role: .spare))
        case .move(let id, let address, let directory, let moves):
            guard let position = self.servers.firstIndex(where: { $0.id == id }) else { throw .unknownServer(id) }
            var server: Server = self.servers[position]
            // A member without a vote can have any directory, but a move needs one that it refers to.
            if !server.hasSeat, server.directory != directory {
                server.directory = moves.last == nil ? nil : directory
            }
            guard server.owns(directory, with: moves) else { break }
            // Another member may still have this address in the configuration, because it has moved too.
            server.address = address
            if server.directory != nil { server.lastMove = moves.last }
            changed.servers[position] = server
        case .assign(let id, let role):
            if let server = self[id], server.role == role, !server.awaitsVote { throw .sameRole(id) }
            return try self.applying(.place(id, role, isAutomatic: false))
        case .place(let id, let role, let isAutomatic):
            guard let position = self.servers.firstIndex(where: { $0.id == id }) else { throw .unknownServer(id) }
            changed.servers[position].role = role
            changed.servers[position].awaitsVote = false
            changed.servers[position].isAutomatic = isAutomatic
        case .replace(let id, let successor):
            guard let server = self[id], server.hasSeat, server.isAutomatic else { throw .unknownServer(id) }
            guard let position = self.servers.firstIndex(where: { $0.id == successor && $0.canTakeSeat }) else {
                throw .unknownServer(successor)
            }
            changed = try self.applying(.place(id, .standBy, isAutomatic: true))
            changed.servers[position].awaitsVote = true
        case .remove(let id):
            guard self[id] != nil else { throw .unknownServer(id) }
            changed.servers.removeAll { $0.id == id }
        case .raise(let version, let supporters):
            guard self.servers.allSatisfy({ supporters.contains($0.id) }) else { throw .changeInProgress }
            changed.version = max(self.version, version)
        }
        guard !changed.voters.isEmpty else { throw .noVoterLeft }
        return changed
    }
}
