import DqliteProtocol

/// Changes of the members. Each call waits up to 10 seconds for a leader, and you can repeat it after any error.
extension DqliteCluster {
    private static let patience = Duration.seconds(10)

    /// Adds a running node, and waits until it has received all data. The cluster may later change its role.
    ///
    /// The node must wait to be added: start it with an empty data directory and an ID other than 1.
    ///
    /// - Returns: The ID of the node.
    @discardableResult
    public func add(_ address: DqliteAddress, as role: DqliteRole = .voter) async throws(DqliteError) -> UInt64 {
        let node: NodeReport
        do {
            node = try await self.report(of: address)
        } catch {
            let advice = error.securityProblem == nil && error.server == nil ? "; start the node first" : ""
            throw Self.refusal("cannot add \(address), because \(Self.reason(for: error))" + advice)
        }
        try await self.onLeader { status, leader throws(DqliteError) in
            if let member = status.member(named: "\(node.serverID)") ?? status.member(named: node.address) {
                if member.id == node.serverID, member.address == node.address {
                    // An interrupted call leaves a spare, or an automatic standby.
                    let isUnfinished = member.role == .standby && member.isAutomatic && role == .voter
                    if member.role == .spare || isUnfinished || member.role == role && member.isAutomatic { return }
                    throw Self.refusal(
                        "\(member.name) is already a \(member.role.rawValue); assign it another role instead")
                }
                throw Self.refusal(
                    "cannot add node \(node.serverID) at \(node.address), because node \(member.id) at "
                        + "\(member.address) is a member; remove that one, or start the new one with another --id")
            }
            if !node.members.isEmpty, try await node.clusterNumber != self.report(of: leader.address).clusterNumber {
                throw Self.refusal(
                    "cannot add \(address), because it belongs to another cluster; keep its data directory, and "
                        + "start it with an empty one, and with an --id other than 1")
            }
            let request = AddRequest(serverID: node.serverID, address: node.address)
            _ = try await leader.ask(request, DqliteCallOptions(timeout: Self.patience))
        }
        try await self.assign(role, to: node.serverID, isAutomatic: true)
        return node.serverID
    }

    /// Changes the role of a member. A new voter first receives all data, however long that takes. A leader that loses
    /// its vote first transfers its leadership.
    ///
    /// - Parameters:
    ///   - role: The new role.
    ///   - id: The ID of the member.
    ///   - isAutomatic: Whether the cluster may change the role later, to replace an absent voter with a standby.
    /// - Throws: An error with the reason if the change would cost the majority.
    public func assign(_ role: DqliteRole, to id: UInt64, isAutomatic: Bool = false) async throws(DqliteError) {
        let status = try await self.statusWithLeader()
        let member = try status.member(id)
        if role == .voter, member.role != .voter {
            if member.health == .down {
                throw Self.refusal("\(member.name) cannot become a voter, because \(member.problem ?? "it is down")")
            }
            // The leader waits only for a limited time until a new voter has caught up.
            if member.role == .spare { try await self.send(.standby, to: id, isAutomatic: isAutomatic) }
            try await self.waitUntilCaughtUp(id)
        }
        if role != .voter { try await self.stepDown(id, status) }
        try await self.send(role, to: id, isAutomatic: isAutomatic)
        if role == .standby, member.role == .spare, member.health != .down { try await self.waitUntilCaughtUp(id) }
    }

    /// Removes a member, even if it is not running. A leader first transfers its leadership.
    ///
    /// Stop the node afterwards. If it starts again with a list of members, it joins the cluster again.
    ///
    /// - Throws: An error with the reason if the change would cost the majority.
    public func remove(_ id: UInt64) async throws(DqliteError) {
        let status = try await self.statusWithLeader()
        _ = try status.member(id)
        try await self.stepDown(id, status)
        try await self.onLeader { status, leader throws(DqliteError) in
            guard (try? status.member(id)) != nil else { return }
            try await leader.removeMember(id, options: DqliteCallOptions(timeout: Self.patience))
        }
    }

    /// Makes another voter the leader, and waits until it serves clients.
    ///
    /// - Parameter id: The new leader, or `nil` to let the leader choose. If it already leads, nothing changes.
    /// - Returns: The ID of the new leader.
    @discardableResult
    public func transferLeadership(to id: UInt64? = nil) async throws(DqliteError) -> UInt64 {
        try await self.onLeader { status, leader throws(DqliteError) in
            if let id, id == status.leader { return id }
            let target = try id.map { id throws(DqliteError) in try status.member(id) }
            if let target, target.role != .voter || target.health != .healthy {
                throw Self.refusal("\(target.name) cannot lead, because \(target.problem ?? "it is not a voter")")
            }
            let others = status.members.filter { $0.id != status.leader && $0.role == .voter && $0.health == .healthy }
            let best = others.min {
                ($0.lacksPermissions ? 1 : 0, $0.lag ?? 0) < ($1.lacksPermissions ? 1 : 0, $1.lag ?? 0)
            }
            guard let chosen = target ?? best else {
                throw Self.refusal("no other voter is healthy, so none can become the leader")
            }
            guard !chosen.lacksPermissions else {
                throw Self.refusal("\(chosen.name) cannot lead, because it has no --permissions, unlike the leader")
            }
            try await leader.transferLeadership(to: chosen.id, options: DqliteCallOptions(timeout: Self.patience * 2))
            return chosen.id
        }
    }

    /// Transfers leadership if this member has it, because the others would otherwise wait for an election timeout.
    private func stepDown(_ id: UInt64, _ status: DqliteClusterStatus) async throws(DqliteError) {
        let remaining = status.members.filter { $0.role == .voter && $0.id != id }
        let healthy = remaining.count { $0.health == .healthy }
        // Leave everything as it is if the leader is going to refuse the change.
        if status.leader == id, healthy > remaining.count / 2 { try await self.transferLeadership() }
    }

    private func send(_ role: DqliteRole, to id: UInt64, isAutomatic: Bool) async throws(DqliteError) {
        var request = AssignRequest(serverID: id, role: ServerRole(role))
        request.automatic = isAutomatic
        request.acceptsSameRole = true
        try await self.onLeader { status, leader throws(DqliteError) in
            let member = try status.member(id)
            if member.role == role, member.isAutomatic == isAutomatic, !member.awaitsVote { return }
            _ = try await leader.ask(request, DqliteCallOptions(timeout: .seconds(60)))
        }
    }

    private func waitUntilCaughtUp(_ id: UInt64) async throws(DqliteError) {
        while true {
            let member = try await self.statusWithLeader().member(id)
            if member.health == .healthy || member.health == .lagging && member.awaitsVote { return }
            guard member.health == .lagging || member.health == .joining else {
                throw Self.refusal(
                    "\(member.name) is a standby, but does not catch up, because \(member.problem ?? "")")
            }
            try await Self.pause()
        }
    }

    /// Returns the status as soon as the cluster has a leader.
    ///
    /// - Throws: ``DqliteError/Code-swift.struct/noLeader`` with advice if there is none after 10 seconds.
    public func statusWithLeader() async throws(DqliteError) -> DqliteClusterStatus {
        let end = ContinuousClock.now + Self.patience
        while true {
            let status = try await self.status()
            if status.leader != nil { return status }
            guard ContinuousClock.now < end else { throw DqliteError(.noLeader, reason: status.summary) }
            try await Self.pause()
        }
    }

    /// Runs `body` with a connection to the leader, and again if the leader changes or is busy with another change.
    private func onLeader<Value>(
        _ body: (DqliteClusterStatus, DqliteConnection) async throws(DqliteError) -> Value
    ) async throws(DqliteError) -> Value {
        let end = ContinuousClock.now + Self.patience
        while true {
            let status = try await self.statusWithLeader()
            do throws(DqliteError) {
                guard let address = status.leaderAddress else { throw DqliteError(.noLeader) }
                return try await self.withConnection(to: address) { connection throws(DqliteError) in
                    try await body(status, connection)
                }
            } catch {
                var mayPass = error.reaction(of: .changeOfMembers) != .fail
                // Somebody else may have changed the members at the same time. Without a status, `error` stands.
                if !mayPass, error.server != nil, let now = try? await self.status() {
                    mayPass = now.members.map(\.id) != status.members.map(\.id)
                }
                guard mayPass, ContinuousClock.now < end else { throw error }
                try await Self.pause()
            }
        }
    }

    private static func pause() async throws(DqliteError) {
        do { try await Task.sleep(for: .milliseconds(100)) } catch { throw DqliteError(.cancelled) }
    }

    fileprivate static func refusal(_ message: String) -> DqliteError {
        DqliteError(.invalidConfiguration, reason: message)
    }
}

extension DqliteClusterStatus {
    fileprivate func member(_ id: UInt64) throws(DqliteError) -> Member {
        guard let member = self.members.first(where: { $0.id == id }) else {
            throw DqliteCluster.refusal("the cluster has no member with the ID \(id)")
        }
        return member
    }
}

extension DqliteClusterStatus.Member {
    fileprivate var name: String { "node \(self.id) at \(self.address)" }
}
