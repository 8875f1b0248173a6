import DqliteProtocol

/// A pattern for the operator MATCH of an FTS5 table, created from any text.
///
/// FTS5 has a query language of its own, in which `o'brien` and `e-mail` are errors. A pattern quotes each word, so
/// punctuation and words such as `OR` have no special meaning:
/// ```swift
/// let pattern = DqliteSearchPattern(allWordsIn: input)
/// let titles = try await client.values("SELECT title FROM search WHERE search MATCH \(pattern)", as: String.self)
/// ```
/// Whitespace separates words. The table's tokenizer may split a word further, and its parts must then be adjacent,
/// which requires the table's default option `detail=full`. Text without any word matches no rows.
public struct DqliteSearchPattern: Hashable, Sendable, DqliteEncodable {
    /// The pattern in the query language of FTS5. Pass this to a function that takes the pattern as a `String`.
    public let text: String

    /// Creates a pattern for rows that contain all words, in any order.
    public init(allWordsIn text: some StringProtocol) {
        // With an explicit AND, a word that is only punctuation would prevent every match.
        self.init(Self.words(in: text).map { $0.quoted(with: "\"") }, separator: " ")
    }

    /// Creates a pattern for rows that contain at least one of the words.
    public init(anyWordIn text: some StringProtocol) {
        self.init(Self.words(in: text).map { $0.quoted(with: "\"") }, separator: " OR ")
    }

    /// Creates a pattern for rows that contain the words in this order, without other words between them.
    public init(phrase text: some StringProtocol) {
        self.text = Self.words(in: text).joined(separator: " ").quoted(with: "\"")
    }

    /// Creates a pattern for rows that contain, for each word, a word that begins with it. Use this to search while the
    /// user types.
    public init(allPrefixesIn text: some StringProtocol) {
        self.init(Self.words(in: text).map { $0.quoted(with: "\"") + "*" }, separator: " ")
    }

    private init(_ phrases: [String], separator: String) {
        self.text = phrases.isEmpty ? "\"\"" : phrases.joined(separator: separator)
    }

    /// Encodes the pattern as TEXT.
    public func encode(into bindings: inout DqliteBindings) { bindings.append(.text(self.text)) }

    /// Splits text at whitespace, and at NUL, which would end the pattern.
    private static func words(in text: some StringProtocol) -> [String] {
        String(text).unicodeScalars.split { $0 == "\0" || $0.properties.isWhitespace }.map { String($0) }
    }
}
