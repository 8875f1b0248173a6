import DqliteNode

enum ExtensionSettings: SettingGroup {
    static var settings: [Setting] { [.extensions] }
}

/// The flag `--extension` of the commands that check or write SQLite files themselves.
extension SettingFlags where Group == ExtensionSettings {
    /// Returns the extensions that the flag or the variable names.
    func list() throws -> [DqliteExtension] {
        let variables = NodeCommand.environment.filter { name, _ in name == Setting.extensions.variable }
        return try NodeSettings.program.reading(flags: self.values, variables: variables).node.extensions
    }

    /// Loads them, so that a wrong path is reported before any work is done.
    func load() throws -> LoadedDefinitions {
        var configuration = NodeSettings.program.node
        configuration.extensions = try self.list()
        let definitions = LoadedDefinitions(configuration)
        try definitions.check()
        return definitions
    }
}
