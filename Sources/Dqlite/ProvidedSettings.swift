import DqliteNode

/// The values that a reader of swift-configuration has for the settings.
///
/// A reader does not say which of its providers has a key. So if two keys answer one question, neither can win.
struct ProvidedSettings {
    private(set) var variables: [String: String] = [:]
    /// The reason why the values cannot be used, or `nil`.
    private(set) var problem: String?

    /// - Parameter find: Returns the value of a key.
    init(find: (_ key: String, _ isSecret: Bool) -> String?) {
        for variable in Setting.all.map(\.variable) {
            for key in Self.keys(of: variable) {
                guard let text = find(key, variable.hasSuffix("_SECRET")),
                    let other = self.variables.updateValue(text, forKey: variable), other != text
                else { continue }
                self.problem = "the ConfigReader has two values for \(variable); remove one of them"
            }
        }
        for secret in ["DQLITE_SECRET", "DQLITE_PREVIOUS_SECRET"] where self.has(secret) && self.has(secret + "_FILE") {
            self.problem = "the ConfigReader has values for \(secret) and \(secret)_FILE; remove one of them"
        }
        // A reader cannot list its keys, so ask for the likely mistakes whose only effect is a leak or a lost backup.
        for setting in Setting.safeguards where self.variables[setting.variable] == nil {
            let keys: [String] = Self.keys(of: setting.variable)
            let others = [setting.property, setting.name, setting.name.replacing("-", with: "_")].compactMap(\.self)
            guard let wrong = others.first(where: { !keys.contains($0) && find($0, true) != nil }) else { continue }
            self.problem = #"the key "\#(wrong)" of the ConfigReader is not a setting; rename it to "\#(keys[0])""#
        }
    }

    /// Returns `true` if the reader has a value that is not empty.
    func has(_ variable: String) -> Bool { self.variables[variable]?.isEmpty == false }

    private static func keys(of variable: String) -> [String] {
        let words: [Substring] = variable.dropFirst("DQLITE_".count).split(separator: "_")
        let key: String =
            words[0].lowercased() + words.dropFirst().map { $0.prefix(1) + $0.dropFirst().lowercased() }.joined()
        // A provider of variables finds no end of a word after a digit, so `s3Region` is DQLITE_S3REGION for it.
        guard words.dropLast().contains(where: { $0.last?.isNumber == true }) else { return [key] }
        return [key, words.joined(separator: "_").lowercased()]
    }
}
