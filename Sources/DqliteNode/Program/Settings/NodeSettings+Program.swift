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
    package static func program(flags: [String: [String]], variables: [String: String]) throws -> NodeSettings {
        let settings: NodeSettings = try Self.program.reading(flags: flags, variables: variables)
        guard !settings.node.dataDirectory.isEmpty else {
            throw DqliteNodeError(.invalidConfiguration, "the data directory is missing; set --data-dir or DQLITE_DATA")
        }
        return settings
    }
}
