extension StringProtocol {
    /// Returns the text between two quotes, with each quote in it doubled.
    package func quoted(with quote: Unicode.Scalar = "\"") -> String {
        var result = String.UnicodeScalarView([quote])
        // A quote that is followed by a combining mark is not a `Character` of its own.
        for scalar in self.unicodeScalars {
            if scalar == quote { result.append(quote) }
            result.append(scalar)
        }
        result.append(quote)
        return String(result)
    }
}
