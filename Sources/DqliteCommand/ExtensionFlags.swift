import DqliteNode

enum ExtensionSettings: SettingGroup {
    static var settings: [Setting] { [.extensions] }
}

/// The flag `--extension` of the commands that check or write SQLite files themselves.
extension SettingFlags where Group == ExtensionSettings {
    /// Loads the extensions, so that a wrong path is reported before any work is done.
    func load() throws -> LoadedDefinitions {
        let definitions = LoadedDefinitions(try self.node())
        try definitions.check()
        return definitions
    }
}
