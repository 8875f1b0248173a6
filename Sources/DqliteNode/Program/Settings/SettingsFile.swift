import DqliteFiles

/// Reads a file with lines of the form `DQLITE_NAME=VALUE`.
enum SettingsFile {
    /// Returns the values in the order of their lines, and the errors for the lines that have none.
    static func read(_ path: String, from files: SmallFile.Cache) throws(DqliteNodeError) -> (
        values: [SettingValue], faults: [DqliteNodeError]
    ) {
        var (values, faults): ([SettingValue], [DqliteNodeError]) = ([], [])
        for line in try TextFile.lines(of: path, from: files) {
            do { values.append(try self.value(in: line)) } catch { faults.append(error) }
        }
        // Such a file is no settings file, and may have thousands of lines.
        if values.isEmpty, let first = faults.first { throw first }
        return (values, faults)
    }

    private static func value(in source: TextFile.Line) throws(DqliteNodeError) -> SettingValue {
        let (line, place, error) = (source.text, source.place, source.error)
        var words = line.prefix { $0 != "=" }.split(whereSeparator: \.isWhitespace)
        if words.first == "export" { words.removeFirst() }
        if words.first?.uppercased().hasPrefix("AWS_") == true {
            throw error(
                "a settings file cannot contain variables that begin with AWS_; set them in the environment, or use "
                    + "DQLITE_S3_KEYS_FILE, DQLITE_S3_REGION, and DQLITE_S3_ENDPOINT")
        }
        guard let equals = line.firstIndex(of: "="), words.count == 1, words[0].uppercased().hasPrefix("DQLITE_") else {
            throw error("the line does not have the form DQLITE_NAME=VALUE")
        }
        let name = words[0].uppercased()
        let rest = line[line.index(after: equals)...]
        let literal = String(rest.trimmed)
        var text = self.withoutQuotesAndComment(rest)
        // A secret can contain any character, and an earlier version may have created a directory with this name.
        if name.hasSuffix("_SECRET") || name == Setting.dataDirectory.variable && Files.isReachable(literal) {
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
    static func withoutQuotesAndComment(_ value: Substring) -> Substring? {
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
