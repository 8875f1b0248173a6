import ArgumentParser
import DqliteNode

/// A flag for each entry of `Setting.all`.
///
/// ArgumentParser finds the options of a type in its mirror, and passes their values to its decoding initializer. This
/// type provides both for options that are not properties.
struct SettingFlags: ParsableArguments, CustomReflectable {
    /// The values of the flags that the user passed, by the name of their setting.
    private(set) var values: [String: [String]] = [:]

    init() {}

    var customMirror: Mirror {
        let defaults = NodeSettings.program
        let children = Setting.all.compactMap { setting -> Mirror.Child? in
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
            valueName: setting.name, visibility: setting.form == .hidden ? .hidden : .default)
        let completion: CompletionKind? = setting.choices.isEmpty ? nil : .list(setting.choices)
        switch setting.form {
        case .option, .hidden: return Option<String?>(name: name, help: help, completion: completion)
        case .list: return Option<[String]>(wrappedValue: [], name: name, help: help)
        case .toggle: return Flag<Bool>(wrappedValue: false, name: name, help: ArgumentHelp(setting.help))
        case .variableOnly: return nil
        }
    }

    init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: Key.self)
        for setting in Setting.all {
            let key = Key(stringValue: setting.name)
            let texts: [String] =
                switch setting.form {
                case .option, .hidden:
                    try container.decode(Option<String?>.self, forKey: key).wrappedValue.map { [$0] } ?? []
                case .list: try container.decode(Option<[String]>.self, forKey: key).wrappedValue
                case .toggle: try container.decode(Flag<Bool>.self, forKey: key).wrappedValue ? ["yes"] : []
                case .variableOnly: []
                }
            if !texts.isEmpty { self.values[setting.name] = texts }
        }
    }

    private struct Key: CodingKey {
        let stringValue: String
        var intValue: Int? { nil }

        init(stringValue: String) { self.stringValue = stringValue }
        init?(intValue: Int) { nil }
    }
}
