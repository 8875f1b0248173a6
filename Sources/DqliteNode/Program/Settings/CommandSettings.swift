import DqliteFiles
package import DqliteMembership

/// The parts of a node's settings file with which a command reaches the cluster or its continuous backup.
///
/// It ignores the other settings, because they can name files that only the node may read.
package struct CommandSettings: Sendable {
    /// The variable that names the file.
    package static var variable: String { Setting.settingsFile.variable }

    /// The members. Without them, the nodes to join and the node itself.
    package private(set) var addresses: [DqliteAddress] = []
    /// The last line of each setting.
    private(set) var values: [SettingValue] = []

    /// Creates the settings of an empty file.
    package init() {}

    package init(file path: String) throws {
        let relevant = Setting.tls + [.members, .join, .address, .advertise]
        var values: [String: SettingValue] = [:]
        let (lines, faults) = try SettingsFile.read(path, from: SmallFile.Cache())
        guard faults.isEmpty else { throw DqliteNodeError(faults) }
        for value in lines { values[value.name] = value }
        var settings = NodeSettings.program
        for setting in relevant {
            if let value = values[setting.variable], !value.text.isEmpty { try setting.apply(value, &settings) }
        }
        self.values = Setting.all.compactMap { values[$0.variable] }
        let listening = values[Setting.address.variable]?.text.isEmpty == false ? settings.node.address : nil
        var own = settings.node.advertisedAddress ?? listening
        if let host = own?.host, let port = own?.port, let loopback = ["0.0.0.0": "127.0.0.1", "::": "::1"][host] {
            own = .hostname(loopback, port: port)
        }
        self.addresses = settings.members ?? (settings.join ?? []) + [own].compactMap(\.self).filter { $0.port != 0 }
    }

    /// Returns the file with only the values of these variables.
    package func keeping(_ variables: [String]) -> CommandSettings {
        var kept: CommandSettings = self
        kept.values.removeAll { !variables.contains($0.name) }
        return kept
    }
}
