/// Characters that look like a space or like nothing, but that SQLite reads as letters. They come with text from web
/// pages and word processors.
extension SourceFile {
    /// Describes the first such character in a range, or returns `nil` if there is none.
    func invisibleCharacter(in range: Range<Int>) -> (offset: Int, name: String)? {
        for offset in range where self.bytes[offset] >= 0xc0 {
            guard let scalar = self.text(offset..<min(offset + 4, self.bytes.count)).unicodeScalars.first,
                scalar.isInvisible
            else { continue }
            let digits = String(scalar.value, radix: 16, uppercase: true)
            let code = "U+" + String(repeating: "0", count: max(0, 4 - digits.count)) + digits
            return (offset, "\(code) (\(scalar.properties.name?.lowercased() ?? "without a name"))")
        }
        return nil
    }

    /// Describes each name and annotation with such a character. It can change the meaning of a statement without an
    /// error: before LEFT JOIN, it turns LEFT into an alias.
    func invisibleCharacters(in tokens: [Token]) -> [Mistake] {
        tokens.compactMap { token in
            guard token.kind != .string, token.kind != .quotedName,
                let (offset, name) = self.invisibleCharacter(in: token.range),
                token.kind != .comment || self.hasDamagedAnnotation(token.range)
            else { return nil }
            return Mistake(
                offset, "the invisible character \(name) counts as a letter here; remove it, or type a space")
        }
    }

    /// Returns `true` if a comment would be an annotation without its invisible characters.
    private func hasDamagedAnnotation(_ comment: Range<Int>) -> Bool {
        let text = String(self.text(comment).unicodeScalars.filter { !$0.isInvisible && $0 != " " }).dropFirst(2)
        return QueryFileParser.annotations.contains { text.hasPrefix($0 + ":") }
    }
}

extension Unicode.Scalar {
    fileprivate var isInvisible: Bool {
        // The two joiners are part of the spelling in some scripts.
        guard !self.isASCII, self.value != 0x200c, self.value != 0x200d else { return false }
        return self.properties.isWhitespace || self.properties.generalCategory == .format
    }
}
