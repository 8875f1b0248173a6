/// Tells a misspelled setting from a variable that is meant for something else.
extension SettingValue {
    /// Whether the variable looks like a setting, but would have no effect.
    var isUnknown: Bool {
        guard self.name.hasPrefix("DQLITE_") else {
            return Setting.all.contains { $0.variable == self.name.uppercased() }
        }
        return !Setting.all.contains { $0.variable == self.name } && !self.isFromPlatform && !self.isForOtherProgram
    }

    /// Whether Kubernetes has set the variable for a service, or Docker for a linked container, whose name begins with
    /// `dqlite`. Operators write some of these names too, as in `DQLITE_PORT=9001`, so their values count as well.
    var isFromPlatform: Bool {
        self.name.contains(/_SERVICE_(HOST$|PORT($|_))|_PORT_[0-9]+_(TCP|UDP|SCTP)($|_)|_ENV_/)
            || self.name.hasSuffix("_PORT") && ["tcp://", "udp://", "sctp://"].contains(where: self.text.hasPrefix)
            || self.name.hasSuffix("_NAME") && self.text.wholeMatch(of: /(\/[^\/]+){2}/) != nil
    }

    /// Whether a client, a build, or a test reads the variable.
    private var isForOtherProgram: Bool {
        switch self.name {
        case "DQLITE_SESSION_MODE", "DQLITE_PROTOBUF_C", "DQLITE_RECORD", "DQLITE_PLANTED_DEFECT": true
        // This selects a library for the Python package. With a value such as "yes", it is meant to encrypt a node.
        case "DQLITE_TLS": ["", "no", "openssl"].contains(self.text)
        default: false
        }
    }

    /// The error for a name that is not that of a setting.
    var unknownError: DqliteNodeError {
        // Without an equals sign before it, the secret is part of the name.
        let shown: String = self.name.firstRange(of: "SECRET").map { self.name[..<$0.upperBound] + "…" } ?? self.name
        return self.error(
            "\(shown.debugDescription) is not a known setting; correct or remove it, and see docs/settings.md")
    }
}
