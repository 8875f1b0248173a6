import ArgumentParser
import DqliteNode
import DqliteTransport

/// The settings that a command has.
protocol SettingGroup: Sendable {
    static var settings: [Setting] { get }
}

enum AllSettings: SettingGroup {
    static var settings: [Setting] { Setting.all }
}

enum TLSSettings: SettingGroup {
    static var settings: [Setting] { Setting.tls }
}

/// A flag for each setting of a group.
///
/// ArgumentParser finds the options of a type in its mirror, and passes their values to its decoding initializer. This
/// type provides both for options that are not properties.
struct SettingFlags<Group: SettingGroup>: ParsableArguments, CustomReflectable {
    /// The values of the flags that the user passed, by the name of their setting.
    private(set) var values: [String: [String]] = [:]

    init() {}

    var customMirror: Mirror {
        let defaults = NodeSettings.program
        let children = Group.settings.compactMap { setting -> Mirror.Child? in
            Self.option(for: setting, default: setting.show(defaults)).map { (label: setting.name, value: $0) }
        }
        return Mirror(self, children: children)
    }

    private static func option(for setting: Setting, default value: String?) -> Any? {
        let name = NameSpecification.customLong(setting.name)
        let notes = [
            setting.choices.isEmpty ? nil : "values: " + setting.choices.joined(separator: ", "),
            value.map { "default: \($0)" },
        ].compactMap { $0 }
        let help = ArgumentHelp(
            notes.isEmpty ? setting.help : "\(setting.help) (\(notes.joined(separator: "; ")))",
            valueName: setting.name)
        let completion: CompletionKind? = setting.choices.isEmpty ? nil : .list(setting.choices)
        switch setting.form {
        case .option: return Option<String?>(name: name, help: help, completion: completion)
        case .list: return Option<[String]>(wrappedValue: [], name: name, help: help)
        case .toggle: return Flag<Bool>(wrappedValue: false, name: name, help: ArgumentHelp(setting.help))
        case .variableOnly: return nil
        }
    }

    init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: Key.self)
        for setting in Group.settings {
            let key = Key(stringValue: setting.name)
            let texts: [String] =
                switch setting.form {
                case .option: try container.decode(Option<String?>.self, forKey: key).wrappedValue.map { [$0] } ?? []
                case .list: try container.decode(Option<[String]>.self, forKey: key).wrappedValue
                case .toggle: try container.decode(Flag<Bool>.self, forKey: key).wrappedValue ? ["yes"] : []
                case .variableOnly: []
                }
            if !texts.isEmpty { self.values[setting.name] = texts }
        }
    }

    /// Returns the configuration with the flags, and with the variables of the group and of `others`.
    ///
    /// - Parameter file: A node's settings file, of which the same variables count.
    func node(file: CommandSettings = CommandSettings(), with others: [Setting] = []) throws -> DqliteNodeConfiguration
    {
        let names = (Group.settings + others).map(\.variable)
        let variables = NodeCommand.environment.filter { names.contains($0.key) }
        return try NodeSettings.program.reading(flags: self.values, variables: variables, shared: file.keeping(names))
            .node
    }

    private struct Key: CodingKey {
        let stringValue: String
        var intValue: Int? { nil }

        init(stringValue: String) { self.stringValue = stringValue }
        init?(intValue: Int) { nil }
    }
}

extension SettingFlags where Group == TLSSettings {
    /// Returns the certificates that the flags, the variables, or the file name, or `nil` if there are none.
    func configuration(file: CommandSettings) throws -> DqliteTLSConfiguration? {
        guard let tls = try self.node(file: file).tls else { return nil }
        // Report a wrong path at once, and not after a search for the leader.
        _ = try TLSCredentials.context(for: tls)
        return tls
    }
}

extension CommandSettings {
    /// Returns the path of the settings file that a flag or the environment names, or `nil` if there is none.
    static func path(flag: String?) -> String? {
        (flag ?? NodeCommand.environment[Self.variable]).flatMap { $0.isEmpty ? nil : $0 }
    }
}
