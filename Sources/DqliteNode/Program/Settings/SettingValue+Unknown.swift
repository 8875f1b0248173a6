/// Tells a misspelled setting from a variable that is meant for something else.
extension SettingValue {
    /// Returns `true` if the variable looks like a setting, but would have no effect.
    ///
    /// - Parameter source: All variables of its source.
    func isUnknown(among source: [SettingValue]) -> Bool {
        guard self.name.hasPrefix("DQLITE_") else {
            return Setting.all.contains { $0.variable == self.name.uppercased() }
        }
        return !Setting.all.contains { $0.variable == self.name } && !self.isFromPlatform(among: source)
            && !self.isForOtherProgram
    }

    /// Returns `true` if Kubernetes has set the variable for a service, or Docker for a linked container, whose name
    /// begins with `dqlite`. Operators write some of these names too, as in `DQLITE_PORT=9001` and `DQLITE_ENV_FILE`,
    /// so their values and the other variables count as well.
    func isFromPlatform(among source: [SettingValue]) -> Bool {
        self.name.contains(/_SERVICE_(HOST$|PORT($|_))|_PORT_[0-9]+_(TCP|UDP|SCTP)($|_)/)
            || self.name.hasSuffix("_PORT") && ["tcp://", "udp://", "sctp://"].contains(where: self.text.hasPrefix)
            || self.linkPrefix != nil
            || self.name.contains("_ENV_")
                && source.contains { $0.linkPrefix.map { self.name.hasPrefix($0 + "_ENV_") } == true }
    }

    /// The start of the variables of a linked container, if this is the one with its name.
    private var linkPrefix: String? {
        guard self.name.hasSuffix("_NAME"), self.text.wholeMatch(of: /(\/[^\/]+){2}/) != nil else { return nil }
        return String(self.name.dropLast("_NAME".count))
    }

    /// Whether a client, a build, or a test reads the variable.
    private var isForOtherProgram: Bool {
        switch self.name {
        case "DQLITE_SESSION_MODE", "DQLITE_PROTOBUF_C", "DQLITE_RECORD", "DQLITE_PLANTED_DEFECT": true
        // Dockerfiles name the release that they install in this way.
        case "DQLITE_VERSION": true
        // This selects a library for the Python package. With a value such as "yes", it is meant to encrypt a node.
        case "DQLITE_TLS": ["", "no", "openssl"].contains(self.text)
        default: false
        }
    }

    /// The error for a name that is not that of a setting.
    var unknownError: DqliteNodeError {
        // Without an equals sign before it, the secret is part of the name.
        let shown: String = self.name.firstRange(of: "SECRET").map { self.name[..<$0.upperBound] + "…" } ?? self.name
        let advice: String =
            self.name.hasSuffix("ENV_FILE")
            ? "to read a file, set \(Setting.settingsFile.variable)" : "correct or remove it"
        return self.error("\(shown.debugDescription) is not a known setting; \(advice), and see docs/settings.md")
    }
}
