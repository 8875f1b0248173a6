/// Reads a file with lines of the form `DQLITE_NAME=VALUE`.
///
/// Errors name the line, but never quote it, because it can contain the secret.
enum SettingsFile {
    private static let maximumSize = 1 << 20

    /// Returns the values in the order of their lines.
    static func read(_ path: String, from files: SmallFile.Cache) throws(DqliteNodeError) -> [SettingValue] {
        let bytes: [UInt8]
        do {
            bytes = try files.read(path, limit: self.maximumSize + 1)
        } catch {
            throw DqliteNodeError(.invalidConfiguration, "cannot read \(path): \(error.reason)")
        }
        guard bytes.count <= self.maximumSize else {
            throw DqliteNodeError(.invalidConfiguration, "\(path) has more than 1 MiB, so it is not a settings file")
        }
        var values: [SettingValue] = []
        let lines = self.text(of: bytes).split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        for (index, line) in lines.enumerated() {
            // Files that were concatenated can have a byte order mark on any line.
            let line = line.drop { $0 == "\u{FEFF}" }.trimmed
            if line.isEmpty || line.hasPrefix("#") || line.hasPrefix(";") { continue }
            values.append(try self.value(in: line, at: "\(path):\(index + 1)"))
        }
        return values
    }

    /// Decodes UTF-8, or UTF-16 with a byte order mark, which PowerShell writes.
    private static func text(of bytes: [UInt8]) -> String {
        let isBigEndian = bytes.starts(with: [0xfe, 0xff])
        guard isBigEndian || bytes.starts(with: [0xff, 0xfe]) else { return String(decoding: bytes, as: UTF8.self) }
        let units = stride(from: 2, to: bytes.count - 1, by: 2).map { index in
            let unit = UInt16(bytes[index]) | UInt16(bytes[index + 1]) << 8
            return isBigEndian ? unit.byteSwapped : unit
        }
        return String(decoding: units, as: UTF16.self)
    }

    private static func value(in line: Substring, at place: String) throws(DqliteNodeError) -> SettingValue {
        func error(_ message: String) -> DqliteNodeError {
            DqliteNodeError(.invalidConfiguration, "\(place): \(message)")
        }
        guard !line.contains("\u{FFFD}"), !line.contains("\0") else {
            throw error("the line is not valid text; save the file as UTF-8")
        }
        var words = line.prefix { $0 != "=" }.split(whereSeparator: \.isWhitespace)
        if words.first == "export" { words.removeFirst() }
        guard let equals = line.firstIndex(of: "="), words.count == 1, words[0].uppercased().hasPrefix("DQLITE_") else {
            throw error("the line does not have the form DQLITE_NAME=VALUE")
        }
        let name = words[0].uppercased()
        let rest = line[line.index(after: equals)...]
        let literal = String(rest.trimmed)
        var text = self.withoutQuotesAndComment(rest)
        // A secret can contain any character, and an earlier version may have created a directory with this name.
        if name == Setting.secret.variable || name == Setting.dataDirectory.variable && SmallFile.exists(literal) {
            text = text ?? literal[...]
        }
        guard let text else {
            throw error("a quote is not closed, or text follows it; put one pair of quotes around the whole value")
        }
        guard
            !rest.split(whereSeparator: \.isWhitespace).dropFirst().prefix(while: { !$0.hasPrefix("#") })
                .contains(where: { $0.hasPrefix("DQLITE_") && $0.contains("=") })
        else { throw error("the line has more than one setting; put each on its own line") }
        return SettingValue(name: name, text: String(text), literal: literal, place: place)
    }

    /// Returns `nil` if the quotes are not around the whole value.
    private static func withoutQuotesAndComment(_ value: Substring) -> Substring? {
        let trimmed = value.trimmed
        guard let quote = trimmed.first, quote == "\"" || quote == "'" else {
            // As in a shell, a comment begins only after white space.
            let comment = zip(value.indices, value.dropFirst()).first { value[$0.0].isWhitespace && $0.1 == "#" }
            return value[..<(comment?.0 ?? value.endIndex)].trimmed
        }
        let inside = trimmed.dropFirst()
        guard let end = inside.firstIndex(of: quote) else { return nil }
        let after = inside[end...].dropFirst().trimmed
        return after.isEmpty || after.hasPrefix("#") ? inside[..<end] : nil
    }
}
