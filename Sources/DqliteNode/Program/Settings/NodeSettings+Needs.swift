extension NodeSettings {
    private static let defaults = NodeSettings(
        DqliteNodeConfiguration(address: .hostname("", port: 0), dataDirectory: ""))

    /// Returns why a setting has no effect although a user or a program has set it, or `nil` if nothing is wrong.
    func idleness(of setting: Setting) -> String? {
        guard let need = setting.need, !need.isMet(self) else { return nil }
        let value: String? = setting.show(self)
        // A program can change a value after it was read.
        let given = self.node.spellings[setting.name].flatMap { $0.isGiven && $0.value == value ? $0 : nil }
        guard given != nil || value != setting.show(Self.defaults) else { return nil }
        let name: String = given?.name ?? self.node.name(of: setting)
        let needed: String = self.node.name(of: .named(need.setting)) + need.value
        let start = "\(name) has no effect without \(needed); "
        guard let other = need.counterpart.map(Setting.named), let otherNeed = other.need, otherNeed.isMet(self) else {
            return start + "set that, or remove \(name)"
        }
        return start + "for \(self.node.name(of: .named(otherNeed.setting))), set \(self.node.name(of: other)) instead"
    }
}
