/// Parses and formats numbers with units.
enum Quantity {
    static let longestDuration = Duration.seconds(100 * 366 * 24 * 3600)

    /// As in Kubernetes, units with an "i" are powers of 1024, and the others are powers of 1000.
    private static let sizes: [(names: [String], factor: Int)] = [
        (["", "b", "byte", "bytes"], 1), (["kib", "ki"], 1 << 10), (["mib", "mi"], 1 << 20), (["gib", "gi"], 1 << 30),
        (["tib", "ti"], 1 << 40), (["kb", "k"], 1000), (["mb", "m"], 1_000_000), (["gb", "g"], 1_000_000_000),
        (["tb", "t"], 1_000_000_000_000),
    ]

    private static let milliseconds: [(names: [String], factor: Int)] = [
        (["ms", "msec", "millisecond", "milliseconds"], 1), (["s", "sec", "secs", "second", "seconds"], 1000),
        (["min", "m", "mins", "minute", "minutes"], 60_000), (["h", "hr", "hour", "hours"], 3_600_000),
        (["d", "day", "days"], 86_400_000), (["w", "week", "weeks"], 604_800_000),
    ]

    /// Parses a size such as `4096`, `256MiB`, or `1.5 GB`. Returns `nil` if it is invalid or too large.
    static func bytes(_ text: String) -> Int? {
        var rest = text[...]
        guard let bytes = self.next(&rest, self.sizes), rest.isEmpty else { return nil }
        return bytes
    }

    /// Parses a duration such as `500ms`, `1.5 s`, or `1h30m`. Returns `nil` if it is invalid or too long.
    static func duration(_ text: String) -> Duration? {
        var rest = text[...]
        var sum = Duration.zero
        repeat {
            // systemd reads this unit as months, and a retention of minutes would delete the history of a backup.
            let isAmbiguous: Bool = rest.drop { !$0.isLetter }.prefix(while: \.isLetter) == "M"
            guard !isAmbiguous, let part = self.next(&rest, self.milliseconds) else { return nil }
            sum += .milliseconds(part)
            guard sum <= self.longestDuration else { return nil }
        } while !rest.isEmpty
        return sum
    }

    /// Removes a number and its unit from the start of a text, and returns their product.
    private static func next(_ text: inout Substring, _ units: [(names: [String], factor: Int)]) -> Int? {
        let number = text.prefix { $0.isASCII && ($0.isNumber || $0 == ".") }
        text = text.dropFirst(number.count).trimmed
        let name = text.prefix { $0.isLetter }
        text = text.dropFirst(name.count).trimmed
        guard let factor = units.first(where: { $0.names.contains(name.lowercased()) })?.factor else { return nil }
        if let whole = Int(number) {
            let (product, overflows) = whole.multipliedReportingOverflow(by: factor)
            return overflows ? nil : product
        }
        // The smallest unit has no fractions, and its dot may separate thousands.
        guard factor > 1, let fraction = Double(number) else { return nil }
        return Int(exactly: (fraction * Double(factor)).rounded())
    }

    static func description(bytes: Int) -> String {
        self.description(of: bytes, [("", 1), ("KiB", 1 << 10), ("MiB", 1 << 20), ("GiB", 1 << 30)])
    }

    static func description(_ duration: Duration) -> String {
        guard let count = Int(exactly: (duration / .milliseconds(1)).rounded()), .milliseconds(count) == duration
        else { return duration.description }
        return self.description(of: count, [("ms", 1), ("s", 1000), ("min", 60_000), ("h", 3_600_000)])
    }

    /// Formats a number with the largest unit that divides it.
    private static func description(of number: Int, _ units: [(name: String, factor: Int)]) -> String {
        let unit = units.last { number != 0 && number.isMultiple(of: $0.factor) } ?? units[0]
        return "\(number / unit.factor)\(unit.name)"
    }
}
