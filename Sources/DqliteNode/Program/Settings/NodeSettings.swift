import DqliteFiles
import DqliteTransport
package import Logging

/// The result of reading flags, environment variables, and a settings file.
package struct NodeSettings: Sendable {
    /// The configuration of the node. Its ranges are checked only when the node starts, because a program can still
    /// change it.
    package var node: DqliteNodeConfiguration
    /// The lowest level to log, or `nil` to keep that of the logger.
    package var logLevel: Logger.Level?
    /// The time limit for a call of a database in the node's process.
    package var callTimeout = Duration.seconds(5)
    // The parts of `node.start`.
    var members: [DqliteAddress]?
    var memberCount: Int?
    var join: [DqliteAddress]?
    var role = DqliteRole.voter
    /// The parts of `node.tls`, which are empty if they are missing.
    var tls: DqliteTLSConfiguration
    let files = SmallFile.Cache()
    /// The errors so far, while the settings are being read.
    private var faults: [DqliteNodeError] = []
    private(set) var warnings: [(message: Logger.Message, metadata: Logger.Metadata)] = []

    package init(_ node: DqliteNodeConfiguration) {
        self.node = node
        self.tls = node.tls ?? DqliteTLSConfiguration(certificate: "", key: "", ca: "")
        switch node.start {
        case .members(let members): self.members = members
        case .membersNamed(let names, let count):
            self.members = names
            self.memberCount = count
        case .join(let addresses, let role):
            self.join = addresses
            self.role = role
        case .automatic, .bootstrap, .wait: break
        }
    }

    /// Returns these settings with the values that a user wrote. The first source that has a setting wins. The order is
    /// `flags`, `variables`, `shared`, and `file`.
    ///
    /// - Parameters:
    ///   - flags: The values of each flag by the name of its setting, or `nil` if the program has no flags.
    ///   - variables: The environment.
    ///   - shared: The part of a node's settings file that a command uses, or `nil` for a node.
    ///   - file: The path of a settings file, unless a flag or a variable names it.
    /// - Throws: One error that names all faults.
    package func reading(
        flags: [String: [String]]? = nil, variables: [String: String] = [:],
        shared: CommandSettings? = nil, file: String? = nil
    ) throws -> NodeSettings {
        var settings = self
        var values = Self.values(ofFlags: flags ?? [:])
        let source: [SettingValue] = variables.sorted { $0.key < $1.key }.map(Self.value)
        settings.faults += source.filter { $0.isUnknown(among: source) }.map(\.unknownError)
        settings.add(source, to: &values)
        settings.add(shared?.values ?? [], to: &values)
        if let path = values[Setting.settingsFile.name]?.text ?? file {
            // Without the file, all other faults could be false.
            settings.add(try settings.values(inFile: path), to: &values)
        }
        let known: Int = settings.faults.count
        for setting in Setting.all {
            if let value = values[setting.name] { settings.attempt { try $0.apply(value, to: setting) } }
        }
        let hasAllValues: Bool = settings.faults.count == known
        for setting in Setting.all {
            let usual = flags == nil ? setting.variable : setting.flag ?? setting.variable
            settings.node.spellings[setting.name] = .init(
                name: values[setting.name]?.name ?? usual, value: setting.show(settings),
                isGiven: values[setting.name] != nil)
        }
        if let file = values[Setting.secretFile.name] {
            settings.node.spellings[Setting.secret.name]?.name = "the secret in \(file.name)"
        }
        // A list that could not be parsed would look as if it were missing.
        if hasAllValues { settings.attempt { try $0.setStart(values) } }
        settings.attempt { try $0.setTLS(values) }
        if let value = values[Setting.callTimeout.name], let violation = Setting.callTimeout.violation(settings) {
            settings.faults.append(value.error(mustBe: violation))
        }
        guard settings.faults.isEmpty else {
            // A command has only a part of a node's settings.
            guard shared == nil else { throw DqliteNodeError(settings.faults) }
            let isComplete: Bool = settings.faults.count == known && !settings.node.dataDirectory.isEmpty
            throw DqliteNodeError(settings.faults + (isComplete ? settings.node.faults : settings.laterFaults(values)))
        }
        for setting in Setting.all where setting.need?.isStrict == false {
            if let reason = settings.idleness(of: setting) {
                settings.warn("A setting has no effect", ["reason": "\(reason)"])
            }
        }
        return settings
    }

    /// Returns the faults of single settings that a node would find at its start, unless an earlier one explains them.
    private func laterFaults(_ values: [String: SettingValue]) -> [DqliteNodeError] {
        Setting.all.compactMap { setting in
            if let violation = self.node.violation(of: setting) { return violation }
            guard let need = setting.need, need.isStrict, values[need.setting] == nil else { return nil }
            return self.idleness(of: setting).map { DqliteNodeError(.invalidConfiguration, $0) }
        }
    }

    private mutating func attempt(_ body: (inout NodeSettings) throws -> Void) {
        do { try body(&self) } catch {
            self.faults.append(error as? DqliteNodeError ?? DqliteNodeError(.invalidConfiguration, "\(error)"))
        }
    }

    private mutating func apply(_ value: SettingValue, to setting: Setting) throws {
        // Such a value would appear in messages, for example as a path.
        guard setting.name == Setting.secret.name || !value.text.contains(Setting.secret.variable + "=") else {
            throw value.error("\(value.name) contains the setting \(Setting.secret.variable); separate the two")
        }
        try Self.checkHasNoComment(value)
        try setting.apply(value, &self)
    }

    /// Logs the warnings about the settings.
    package func logWarnings(to logger: Logger) {
        for warning in self.warnings { logger.warning(warning.message, metadata: warning.metadata) }
    }

    mutating func warn(_ message: Logger.Message, _ metadata: Logger.Metadata) {
        self.warnings.append((message, metadata))
    }

    // MARK: Sources

    private static func values(ofFlags flags: [String: [String]]) -> [String: SettingValue] {
        var values: [String: SettingValue] = [:]
        for setting in Setting.all {
            guard let flag = setting.flag, let texts = flags[setting.name], var text = texts.last else { continue }
            if setting.form == .list {
                text = setting.name == Setting.extensions.name ? texts.joined(separator: ",") : self.combined(texts)
            }
            values[setting.name] = SettingValue(name: flag, text: text, literal: text)
        }
        return values
    }

    /// Combines the lists of a repeated flag. Omits the addresses that an earlier list has.
    private static func combined(_ lists: [String]) -> String {
        var all: [DqliteAddress] = []
        for text in lists {
            guard let list = SettingFormat.addresses.parse(text) else { return text }
            all += list.filter { [all] in !all.contains($0) }
        }
        return all.map(\.description).joined(separator: ",")
    }

    /// Removes quotes, because some tools pass them on from their files, for example `docker run --env-file`.
    private static func value(_ variable: (key: String, value: String)) -> SettingValue {
        SettingValue(name: variable.key, text: String(variable.value.trimmed.unquoted), literal: variable.value)
    }

    /// Rejects a variable that would have another value in a settings file, because the same tools pass comments on.
    /// Removing the comment instead would move the backup of a node that has used the whole text.
    private static func checkHasNoComment(_ value: SettingValue) throws(DqliteNodeError) {
        guard value.place == nil, value.name.hasPrefix("DQLITE_"), !value.name.hasSuffix("_SECRET"),
            value.text.contains("#"), let plain = SettingsFile.withoutQuotesAndComment(value.literal[...]),
            plain != value.text, !Files.isReachable(value.text), !Files.isReachable(value.literal)
        else { return }
        throw value.error(
            "\(value.name) contains a comment; remove it, or put quotes around the value if the # is a part of it")
    }

    private mutating func values(inFile path: String) throws -> [SettingValue] {
        var values: [String: SettingValue] = [:]
        let (lines, malformed) = try SettingsFile.read(path, from: self.files)
        self.faults += malformed
        for value in lines where !value.isFromPlatform(among: lines) {
            guard Setting.all.contains(where: { $0.variable == value.name }) else {
                self.faults.append(value.unknownError)
                continue
            }
            guard value.name != Setting.settingsFile.variable else {
                self.faults.append(value.error("a settings file cannot name another one; remove \(value.name)"))
                continue
            }
            if values.updateValue(value, forKey: value.name) != nil {
                self.warn("A setting appears twice; using the later line", ["dqlite.setting": "\(value.name)"])
            }
        }
        return values.values.sorted { $0.name < $1.name }
    }

    /// Adds the values of a source, unless an earlier source overrides them.
    private mutating func add(_ source: [SettingValue], to values: inout [String: SettingValue]) {
        // The settings of each group answer one question, so they come from one source.
        var overridden: [Setting] = []
        if values[Setting.members.name] != nil || values[Setting.join.name] != nil {
            overridden += [.members, .join, .memberCount]
        }
        for (secret, file) in [(Setting.secret, Setting.secretFile), (.previousSecret, .previousSecretFile)] {
            if values[secret.name] != nil || values[file.name] != nil {
                overridden += [secret, file]
            } else if source.contains(where: { $0.name == secret.variable && !$0.text.isEmpty }) {
                overridden += [file]
            }
        }
        for value in source {
            guard let setting = Setting.all.first(where: { $0.variable == value.name }) else { continue }
            guard values[setting.name] == nil, !value.text.isEmpty || setting.rejectsEmptyVariable else { continue }
            if overridden.contains(where: { $0.name == setting.name }) {
                self.warn("Ignoring a variable that another setting overrides", ["dqlite.setting": "\(value.name)"])
            } else {
                values[setting.name] = value
            }
        }
    }

    private mutating func setTLS(_ values: [String: SettingValue]) throws {
        // A flag with an empty value is a mistake too, such as a variable of the shell that is not set.
        guard let given = Setting.tls.lazy.compactMap({ values[$0.name] }).first else { return }
        let parts = [
            (Setting.tlsCertificate, self.tls.certificate), (.tlsKey, self.tls.key), (.tlsAuthority, self.tls.ca),
        ]
        let missing = parts.filter(\.1.isEmpty).map { self.node.name(of: $0.0) }
        guard missing.isEmpty else {
            throw given.error("TLS needs a path in \(missing.joined(separator: " and ")) too")
        }
        self.node.tls = self.tls
    }

    // MARK: The start

    private mutating func setStart(_ values: [String: SettingValue]) throws {
        let node = self.node
        func name(_ setting: Setting) -> String { node.spellings[setting.name]?.name ?? setting.variable }
        func error(_ message: String) -> DqliteNodeError { DqliteNodeError(.invalidConfiguration, message) }
        guard let members = self.members else {
            guard self.memberCount == nil else { throw error("\(name(.memberCount)) needs \(name(.members))") }
            if let join = self.join { self.node.start = .join(join, role: self.role) }
            return
        }
        guard self.join == nil else { throw error("use either \(name(.join)) or \(name(.members)), not both") }
        guard values[Setting.address.name] != nil || node.address.port != 0 else {
            throw error("\(name(.address)) is missing; set it to the address of this node in \(name(.members))")
        }
        self.node.start = self.memberCount.map { .membersNamed(members, count: $0) } ?? .members(members)
    }
}
