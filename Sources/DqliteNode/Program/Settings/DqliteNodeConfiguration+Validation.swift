import DqliteProtocol
import DqliteRaft

extension DqliteNodeConfiguration {
    /// Returns the name of a setting for a message: its flag or variable, or its property if the program has set it.
    func name(of setting: Setting) -> String {
        if let spelling = self.spellings[setting.name], spelling.value == setting.show(NodeSettings(self)) {
            return spelling.name
        }
        return setting.property ?? setting.variable
    }

    /// The errors for all settings whose values are invalid, alone or together.
    var faults: [DqliteNodeError] {
        var faults: [DqliteNodeError] = Setting.all.compactMap { self.violation(of: $0) }
        let settings = NodeSettings(self)
        for setting in Setting.all where setting.need?.isStrict == true {
            if let reason = settings.idleness(of: setting) { faults.append(Self.error(reason)) }
        }
        func check(_ body: () throws(DqliteNodeError) -> Void) { do { try body() } catch { faults.append(error) } }
        check { () throws(DqliteNodeError) in
            _ = try self.address.tcpEndpoint(self.name(of: .address), ports: 0...65535)
            _ = try self.advertisedAddress?.tcpEndpoint(self.name(of: .advertise))
            try self.validateStart()
        }
        if self.dataDirectory.isEmpty || self.dataDirectory.utf8.contains(0) {
            faults.append(Self.error("\(self.name(of: .dataDirectory)) must not be empty or contain NUL"))
        }
        check(self.validateSecurity)
        return faults
    }

    /// Returns the error for a setting whose value is out of its range, or `nil` if it is valid.
    func violation(of setting: Setting) -> DqliteNodeError? {
        let settings = NodeSettings(self)
        return setting.violation(settings).map {
            Self.error("\(self.name(of: setting)) is \(setting.show(settings) ?? ""), but must be \($0)")
        }
    }

    /// Throws an error if the node opens no port, although other nodes must reach it.
    ///
    /// - Parameter cluster: The newest configuration in its log.
    func checkHasPort(for cluster: Configuration?, as id: UInt64) throws(DqliteNodeError) {
        guard !self.opensPort, !(cluster.map { $0.servers.map(\.id) == [NodeID(id)] } ?? self.bootstraps(as: id))
        else { return }
        throw Self.error(
            "\(self.dataDirectory) belongs to a cluster with other nodes, but this node has no address; set "
                + "\(self.name(of: .address)) and \(self.name(of: .members))")
    }

    private func validateSecurity() throws(DqliteNodeError) {
        for (setting, secret) in [(Setting.secret, self.secret), (.previousSecret, self.previousSecret)] {
            guard let secret, secret.count < ClusterSecret.minimumSize else { continue }
            throw Self.error(
                "\(self.name(of: setting)) has \(secret.count) bytes, but needs at least \(ClusterSecret.minimumSize)")
        }
        if self.previousSecret != nil, self.secret == nil {
            throw Self.error("\(self.name(of: .previousSecret)) needs \(self.name(of: .secret))")
        }
        if self.tls == nil, self.tlsMode != .require || self.permissionsFile != nil {
            let setting: Setting = self.permissionsFile == nil ? .tlsMode : .permissions
            throw Self.error("\(self.name(of: setting)) needs certificates; set \(self.name(of: .tlsCertificate))")
        }
        if self.permissionsFile != nil, !self.requiresTLS {
            throw Self.error(
                "clients without TLS have no names, so \(self.name(of: .permissions)) needs the mode require; remove "
                    + self.name(of: .tlsMode))
        }
    }

    private func validateStart() throws(DqliteNodeError) {
        let own = self.advertisedAddress ?? self.address
        let members = "the list of members (\(self.name(of: .members)))"
        switch self.start {
        case .members(let addresses):
            guard addresses.contains(own) else {
                let isWildcard: Bool = own.host.map(DqliteAddress.wildcards.contains) == true
                let advice: String = isWildcard ? "; set \(self.name(of: .advertise)) to its address in the list" : ""
                throw Self.error("\(members) does not include the address of this node, \(own)\(advice)")
            }
            guard Set(addresses).count == addresses.count else {
                throw Self.error("\(members) contains an address twice")
            }
            for address in addresses { _ = try address.tcpEndpoint("an address in \(members)") }
        case .membersNamed(let names, _):
            for name in names { _ = try name.tcpEndpoint("a name in \(members)") }
        case .join(let addresses, _):
            let join = self.name(of: .join)
            guard !addresses.isEmpty else { throw Self.error("\(join) needs at least one address to join") }
            for address in addresses { _ = try address.tcpEndpoint("an address to join (\(join))") }
            if let host = own.host, DqliteAddress.wildcards.contains(host),
                // A node of format 1 could join with such an address, which works if all nodes share a machine.
                (try? DataDirectory(reading: self.dataDirectory).identity())?.address != own.description
            {
                throw Self.error(
                    "the other nodes cannot connect to \(own); set the address of this node "
                        + "(\(self.name(of: .advertise)))")
            }
        case .automatic, .bootstrap, .wait: break
        }
    }

    private static func error(_ message: String) -> DqliteNodeError { DqliteNodeError(.invalidConfiguration, message) }
}
