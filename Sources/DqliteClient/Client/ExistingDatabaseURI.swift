/// The URI that opens a database without ever creating it.
///
/// SQLite's `mode=rw` would not do, because it can create a deleted database again.
enum ExistingDatabaseURI {
    private static let prefix = "file:"
    private static let suffix = "?mode=existing"
    private static let escapes: [(plain: String, escaped: String)] = [("%", "%25"), ("?", "%3F"), ("#", "%23")]

    static func uri(of name: String) -> String {
        let path: [UInt8] = self.escapes.reduce(Array(name.utf8)) { $0.replacing($1.plain.utf8, with: $1.escaped.utf8) }
        return self.prefix + String(decoding: path, as: UTF8.self) + self.suffix
    }

    /// Returns the name in such a URI, and any other text unchanged.
    static func name(in uri: String) -> String {
        guard uri.hasPrefix(self.prefix), uri.hasSuffix(self.suffix) else { return uri }
        let path = String(uri.dropFirst(self.prefix.count).dropLast(self.suffix.count))
        return self.escapes.reversed().reduce(path) { $0.replacing($1.escaped, with: $1.plain) }
    }
}
