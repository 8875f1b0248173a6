import DqliteProtocol
import Logging

extension NodeSettings {
    /// The defaults of `dqlite node`.
    package static var program: NodeSettings {
        var settings = NodeSettings(
            DqliteNodeConfiguration(address: .hostname("127.0.0.1", port: 9001), dataDirectory: ""))
        settings.logLevel = .notice
        return settings
    }

    /// Returns the settings of `dqlite node`.
    ///
    /// Earlier versions of the program ignored the variables, so its environment can describe another node, such as
    /// that of a server on the same machine. If the flags alone describe the node in an existing data directory, the
    /// program therefore ignores variables that would change the node's identity or prevent its start.
    package static func program(flags: [String: [String]], variables: [String: String]) throws -> NodeSettings {
        let defaults = Self.program
        let complete = Result { try defaults.reading(flags: flags, variables: variables) }
        var identifying: [Setting] = [.advertise, .members, .memberCount, .join, .role, .id]
        if flags[Setting.advertise.name] == nil { identifying.append(.address) }
        let names = identifying.filter { flags[$0.name] == nil && variables[$0.variable] != nil }.map(\.variable)
        if !names.isEmpty, flags[Setting.dataDirectory.name] != nil,
            var plain = try? defaults.reading(
                flags: flags, variables: variables.filter { !names.contains($0.key) }),
            let id = plain.existingID(), let reason = plain.conflict(with: complete, id: id, variables: variables)
        {
            plain.warn(
                "Ignoring variables that do not fit the node in the data directory; use flags to change the node",
                ["dqlite.setting": "\(names.joined(separator: ", "))", "reason": "\(reason)"])
            return plain
        }
        let settings = try complete.get()
        guard !settings.node.dataDirectory.isEmpty else {
            throw DqliteNodeError(.invalidConfiguration, "the data directory is missing; set --data-dir or DQLITE_DATA")
        }
        return settings
    }

    private var ownAddress: DqliteAddress { self.node.advertisedAddress ?? self.node.address }

    /// Returns the ID of the node in the data directory, or `nil` unless it last ran at the address of these settings.
    private func existingID() -> UInt64? {
        guard (try? self.node.validate()) != nil,
            let directory = try? DataDirectory(reading: self.node.dataDirectory)
        else { return nil }
        defer { directory.unlock() }
        guard let identity = try? directory.identity(), let last = DqliteAddress(identity.address) else { return nil }
        let own = self.ownAddress
        return last == own || own.port == 0 && last.host == own.host ? identity.nodeID : nil
    }

    /// Returns the reason why the node with these settings cannot use the other ones, or `nil` if it can.
    private func conflict(with other: Result<NodeSettings, any Error>, id: UInt64, variables: [String: String])
        -> String?
    {
        do {
            let other = try other.get()
            try other.node.validate()
            if other.ownAddress != self.ownAddress { return "the node has the address \(self.ownAddress)" }
            // A list of DNS names does not show whether it includes this node.
            if other.memberCount != self.memberCount,
                let address = variables[Setting.address.variable].flatMap(SettingFormat.address.parse),
                address != other.node.address
            {
                return "\(Setting.address.variable) is the address of another node"
            }
            return other.node.id == self.node.id || other.node.id == id ? nil : "the node has the ID \(id)"
        } catch {
            return "\(error)"
        }
    }
}
