/// The definition of a setting, from which its flag, its variable, its validation, and its row in the manual come.
///
/// `Setting+All.swift` lists all settings.
package struct Setting: Sendable {
    /// How a setting appears on the command line.
    package enum Form: Sendable {
        /// A flag with a value. If it is repeated, the last value counts.
        case option
        /// A flag with a list. If it is repeated, the lists are combined.
        case list
        /// A flag without a value.
        case toggle
        /// No flag.
        case variableOnly
    }

    /// The condition under which a setting has an effect.
    struct Need: Sendable {
        /// The setting that makes the condition hold.
        let setting: String
        /// The words that follow the name of that setting, and that say which of its values count.
        var value = ""
        /// Whether a node refuses to start otherwise, because its operator would rely on a backup that differs from
        /// the real one. If not, it warns.
        var isStrict = true
        let isMet: @Sendable (NodeSettings) -> Bool
        /// A setting that does the same for another feature, or `nil` if there is none.
        var counterpart: String?

        func with(counterpart: String) -> Need {
            var need: Need = self
            need.counterpart = counterpart
            return need
        }
    }

    /// The flag without its dashes.
    package let name: String
    /// The name in the environment and in a settings file.
    package let variable: String
    /// The path of the property in ``DqliteNodeConfiguration``, or `nil` if there is none.
    package let property: String?
    package let form: Form
    package let help: String
    /// All valid values, if there are only a few.
    package let choices: [String]
    /// Whether an empty variable is an error. Otherwise, it has no effect.
    let rejectsEmptyVariable: Bool
    /// The condition under which the setting has an effect, or `nil` if it always has one.
    private(set) var need: Need?
    /// Returns the value as a user would write it, or `nil` if there is none or it is secret.
    package let show: @Sendable (NodeSettings) -> String?
    /// Parses and stores a value.
    let apply: @Sendable (SettingValue, inout NodeSettings) throws -> Void
    /// Returns the requirement that the value violates, such as "at least 8", or `nil` if the value is valid.
    let violation: @Sendable (NodeSettings) -> String?

    /// Defines a setting that stores its value at a key path.
    ///
    /// - Parameters:
    ///   - variable: The name of the variable, if it does not follow from `name`.
    ///   - rule: Returns the requirement that the value violates in relation to other settings, or `nil`.
    init<Value>(
        _ name: String, _ format: SettingFormat<Value>, _ path: any WritableKeyPath<NodeSettings, Value> & Sendable,
        property: String? = nil, variable: String? = nil, form: Form? = nil, rejectsEmptyVariable: Bool = false,
        help: String, rule: @escaping @Sendable (DqliteNodeConfiguration) -> String? = { _ in nil }
    ) {
        self.name = name
        self.variable = variable ?? Self.variable(for: name)
        self.property = property
        self.form = form ?? format.form
        self.help = help
        self.choices = format.choices
        self.rejectsEmptyVariable = rejectsEmptyVariable
        self.show = { format.show($0[keyPath: path]) }
        self.apply = { value, settings in
            guard let parsed = format.parse(value.text) else {
                throw value.error(mustBe: format.expectation + format.advice(value.text))
            }
            settings[keyPath: path] = parsed
        }
        self.violation = { format.violation($0[keyPath: path]) ?? rule($0.node) }
    }

    /// Defines a setting that needs its own code to apply a value.
    init(
        _ name: String, property: String? = nil, variable: String? = nil, form: Form = .option,
        rejectsEmptyVariable: Bool = false, help: String,
        apply: @escaping @Sendable (SettingValue, inout NodeSettings) throws -> Void
    ) {
        self.name = name
        self.variable = variable ?? Self.variable(for: name)
        self.property = property
        self.form = form
        self.help = help
        self.choices = []
        self.rejectsEmptyVariable = rejectsEmptyVariable
        self.show = { _ in nil }
        self.apply = apply
        self.violation = { _ in nil }
    }

    func needing(_ need: Need) -> Setting {
        var setting: Setting = self
        setting.need = need
        return setting
    }

    static func named(_ name: String) -> Setting {
        guard let setting = Self.all.first(where: { $0.name == name }) else {
            preconditionFailure("there is no setting \(name)")
        }
        return setting
    }

    private static func variable(for name: String) -> String {
        "DQLITE_" + name.uppercased().replacing("-", with: "_")
    }

    /// The flag, or `nil` if the setting has none.
    package var flag: String? { self.form == .variableOnly ? nil : "--" + self.name }
}

/// The text that a user wrote for a setting.
struct SettingValue {
    /// The flag or the variable.
    var name: String
    /// The value without quotes, comments, and surrounding spaces.
    var text: String
    /// The value with them. The name of an existing directory, or the secret of a peer, can include them.
    var literal: String
    /// The file and the line, if the value is from a file.
    var place: String?

    /// Returns the error for a value that cannot be parsed.
    func error(mustBe expectation: String) -> DqliteNodeError {
        // A missing line break or quote can move the secret into another value.
        let shown = self.text.uppercased().contains("SECRET") ? "invalid" : self.text.debugDescription
        return self.error("\(self.name) is \(shown), but must be \(expectation)")
    }

    func error(_ message: String) -> DqliteNodeError {
        DqliteNodeError(.invalidConfiguration, self.place.map { "\($0): \(message)" } ?? message)
    }
}
