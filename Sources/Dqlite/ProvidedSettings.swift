import DqliteNode

/// The values that the providers of swift-configuration have for the settings.
struct ProvidedSettings {
    /// The variables of each provider, by its position.
    private var providers: [Int: [String: String]] = [:]
    /// The reason why the values cannot be used, or `nil`.
    private(set) var problem: String?

    /// - Parameter find: Returns the first value of a key, and the position of its provider.
    init(find: (_ key: String, _ isSecret: Bool) -> (text: String, provider: Int)?) {
        for variable in Setting.all.map(\.variable) {
            for key in Self.keys(of: variable) {
                guard let (text, provider) = find(key, variable.hasSuffix("_SECRET")),
                    let other = self.providers[provider, default: [:]].updateValue(text, forKey: variable),
                    other != text
                else { continue }
                self.problem = "the ConfigReader has two values for \(variable); remove one of them"
            }
        }
        // A reader cannot list its keys, so ask for the likely mistakes whose only effect is a leak or a lost backup.
        for setting in Setting.safeguards where self.provider(of: setting.variable) == nil {
            let keys: [String] = Self.keys(of: setting.variable)
            let others = [setting.property, setting.name, setting.name.replacing("-", with: "_")].compactMap(\.self)
            guard let wrong = others.first(where: { !keys.contains($0) && find($0, true) != nil }) else { continue }
            self.problem = #"the key "\#(wrong)" of the ConfigReader is not a setting; rename it to "\#(keys[0])""#
        }
        // A reader lets one provider override only the members, and keeps their number.
        if let count = self.provider(of: "DQLITE_MEMBER_COUNT"), let members = self.provider(of: "DQLITE_MEMBERS"),
            members < count
        {
            let text: String? = self.providers[count]?.removeValue(forKey: "DQLITE_MEMBER_COUNT")
            self.providers[members]?["DQLITE_MEMBER_COUNT"] = text
        }
    }

    /// The variables of the providers, in their order.
    var sources: [[String: String]] { self.providers.sorted { $0.key < $1.key }.map(\.value) }

    /// Returns `true` if a provider has a value that is not empty.
    func has(_ variable: String) -> Bool { self.providers.values.contains { $0[variable]?.isEmpty == false } }

    private func provider(of variable: String) -> Int? { self.providers.first { $0.value[variable] != nil }?.key }

    private static func keys(of variable: String) -> [String] {
        let words: [Substring] = variable.dropFirst("DQLITE_".count).split(separator: "_")
        let key: String =
            words[0].lowercased() + words.dropFirst().map { $0.prefix(1) + $0.dropFirst().lowercased() }.joined()
        // A provider of variables finds no end of a word after a digit, so `s3Region` is DQLITE_S3REGION for it.
        guard words.dropLast().contains(where: { $0.last?.isNumber == true }) else { return [key] }
        return [key, words.joined(separator: "_").lowercased()]
    }
}
