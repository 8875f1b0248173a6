import Logging

/// How users write the values of a setting, and which values are valid.
package struct SettingFormat<Value: Sendable>: Sendable {
    /// The words after "must be" in the error for a text that cannot be parsed.
    package var expectation: String
    package var parse: @Sendable (String) -> Value?
    var show: @Sendable (Value) -> String?
    var form = Setting.Form.option
    var choices: [String] = []
    /// Returns the requirement that a value violates, or `nil` if it is valid.
    var violation: @Sendable (Value) -> String? = { _ in nil }
    /// Returns the words that follow ``expectation`` for a text.
    var advice: @Sendable (String) -> String = { _ in "" }

    /// The same format for a property that can be `nil`.
    var optional: SettingFormat<Value?> {
        SettingFormat<Value?>(
            expectation: self.expectation, parse: { text in self.parse(text).map { Optional($0) } },
            show: { $0.flatMap(self.show) }, form: self.form, choices: self.choices,
            violation: { $0.flatMap(self.violation) }, advice: self.advice)
    }

    /// Returns the format of a value from a short list, in any letter case.
    fileprivate static func choice(_ names: KeyValuePairs<String, Value>, synonyms: [String: Value] = [:]) -> Self
    where Value: Equatable {
        let names = names.map { (name: $0.key, value: $0.value) }
        return Self(
            expectation: "one of " + names.map(\.name).joined(separator: ", "),
            parse: { text in names.first { $0.name == text.lowercased() }?.value ?? synonyms[text.lowercased()] },
            show: { value in names.first { $0.value == value }?.name }, choices: names.map(\.name))
    }
}

extension SettingFormat where Value: Comparable {
    /// Returns the same format with bounds for its values.
    func from(_ lowest: Value, to highest: Value? = nil) -> Self {
        var format = self
        format.violation = { value in
            if value < lowest { return "at least \(self.show(lowest) ?? "")" }
            if let highest, value > highest { return "at most \(self.show(highest) ?? "")" }
            return nil
        }
        return format
    }
}

extension SettingFormat where Value == Int {
    static var count: Self { Self(expectation: "a whole number", parse: { Int($0) }, show: { "\($0)" }) }

    static var size: Self {
        Self(
            expectation: "a size such as 4096, 64KiB, 256MiB, or 1GiB", parse: { Quantity.bytes($0) },
            show: { Quantity.description(bytes: $0) })
    }
}

extension SettingFormat where Value == UInt64 {
    static var number: Self {
        Self(expectation: "a whole number that is not negative", parse: { UInt64($0) }, show: { "\($0)" })
    }
}

extension SettingFormat where Value == String {
    static var path: Self {
        Self(
            expectation: "a path", parse: { $0.isEmpty ? nil : $0 }, show: { $0.debugDescription },
            violation: { $0.isEmpty || $0.utf8.contains(0) ? "a path that is not empty and contains no NUL" : nil })
    }
}

extension SettingFormat where Value == Duration {
    static var duration: Self {
        Self(
            expectation: "a duration with a unit, such as 500ms, 30s, 10min, or 2h, and at most 100 years",
            parse: { Quantity.duration($0) }, show: { Quantity.description($0) },
            advice: { $0.contains("M") ? "; the unit M could mean minutes or months, so write min or d" : "" })
    }

    package static var positiveDuration: Self {
        var format = Self.duration
        format.violation = { $0 > .zero && $0 <= Quantity.longestDuration ? nil : "positive and at most 100 years" }
        return format
    }
}

extension SettingFormat where Value == Bool {
    static var yesOrNo: Self {
        .choice(
            ["yes": true, "no": false],
            synonyms: [
                "true": true, "on": true, "y": true, "1": true, "false": false, "off": false, "n": false, "0": false,
            ])
    }
}

extension SettingFormat where Value == DqliteRole {
    package static var role: Self { .choice(["voter": .voter, "standby": .standby, "spare": .spare]) }
}

extension SettingFormat where Value == DqliteNodeConfiguration.TLSMode {
    static var tlsMode: Self { .choice(["accept": .accept, "use": .use, "require": .require]) }
}

extension SettingFormat where Value == Logger.Level {
    static var logLevel: Self {
        .choice(
            [
                "trace": .trace, "debug": .debug, "info": .info, "notice": .notice, "warning": .warning,
                "error": .error, "critical": .critical,
            ], synonyms: ["warn": .warning])
    }
}

extension SettingFormat where Value == DqliteAddress {
    static var address: Self {
        Self(
            expectation: "HOST:PORT, or [ADDRESS]:PORT for IPv6",
            parse: { text in
                SettingFormat<[DqliteAddress]>.addresses.parse(text).flatMap { $0.count == 1 ? $0[0] : nil }
            }, show: { $0.description })
    }
}

extension SettingFormat where Value == [DqliteAddress] {
    /// Addresses that are separated by commas, semicolons, or spaces.
    package static var addresses: Self {
        Self(
            expectation: "HOST:PORT,HOST:PORT…, with [ADDRESS]:PORT for IPv6",
            parse: { text in
                let parts = text.split(separator: ",").flatMap { part -> [Substring] in
                    // The path of a socket can contain spaces.
                    part.contains("/") ? [part.trimmed] : part.split { $0.isWhitespace || $0 == ";" }
                }
                let addresses = parts.compactMap { DqliteAddress(String($0.unquoted)) }
                return addresses.isEmpty || addresses.count < parts.count ? nil : addresses
            }, show: { $0.map(\.description).joined(separator: ",") }, form: .list)
    }
}

extension SettingFormat where Value == [DqliteExtension] {
    /// Extensions that are separated by commas.
    static var extensions: Self {
        Self(
            expectation: "PATH[@VERSION][,PATH[@VERSION]…]",
            parse: { text in
                let list = text.split(separator: ",").map { DqliteExtension(stringLiteral: String($0.trimmed)) }
                return list.isEmpty ? nil : list
            }, show: { $0.isEmpty ? nil : $0.map(\.description).joined(separator: ",") }, form: .list,
            violation: { list in
                list.allSatisfy { !$0.path.isEmpty && !$0.path.utf8.contains(0) && $0.version ?? 1 > 0 }
                    ? nil : "a list of paths without NUL, whose versions are at least 1"
            })
    }
}
