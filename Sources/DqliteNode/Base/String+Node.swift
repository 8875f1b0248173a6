import DqliteEngine

extension StringProtocol {
    /// The text without white space at its ends.
    var trimmed: SubSequence {
        let start = self.drop { $0.isWhitespace }
        guard let end = start.lastIndex(where: { !$0.isWhitespace }) else { return start }
        return start[...end]
    }

    /// The text without a pair of quotes around it.
    var unquoted: SubSequence {
        guard let quote = self.first, quote == "\"" || quote == "'", self.dropFirst().last == quote,
            !self.dropFirst().dropLast().contains(quote)
        else { return self[...] }
        return self.dropFirst().dropLast()
    }
}

extension String {
    /// The text as a line of a report shows it.
    var printable: String { self.replacingControls(with: "?") }
}
