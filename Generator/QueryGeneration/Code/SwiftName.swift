/// Converts SQL names to Swift names.
enum SwiftName {
    private static let keywords: Set<String> = [
        "Any", "Self", "as", "associatedtype", "await", "break", "case", "catch", "class", "continue", "default",
        "defer",
        "deinit", "do", "else", "enum", "extension", "fallthrough", "false", "fileprivate", "for", "func", "guard",
        "if",
        "import", "in", "init", "inout", "internal", "is", "let", "nil", "operator", "precedencegroup", "private",
        "protocol", "public", "repeat", "rethrows", "return", "self", "static", "struct", "subscript", "super",
        "switch",
        "throw", "throws", "true", "try", "typealias", "var", "where", "while",
    ]
    /// Words that Swift writes in capitals.
    private static let acronyms: Set<String> = ["id", "uri", "url", "uuid"]

    /// Returns `true` if `text` can be a Swift name without backticks.
    static func isIdentifier(_ text: String) -> Bool { self.isName(text) && !self.keywords.contains(text) }

    /// Returns `true` if `text` can be a Swift name, possibly with backticks.
    static func isName(_ text: String) -> Bool {
        guard let first = text.unicodeScalars.first, first.properties.isXIDStart || first == "_" else { return false }
        return text != "_" && text.unicodeScalars.allSatisfy(\.properties.isXIDContinue)
    }

    /// Returns a name, with the lowest number from two on if it is taken.
    static func unique(_ name: String, isTaken: (String) -> Bool) -> String {
        var (result, number) = (name, 1)
        while isTaken(result) {
            number += 1
            result = "\(name)\(number)"
        }
        return result
    }

    /// Returns a name in lower camel case, such as `userID` for `user_id` and `maxCreated` for `max(created)`, or `nil`
    /// if the first word does not start with a letter.
    static func variable(_ name: String) -> String? {
        let words = name.unicodeScalars.split { !$0.properties.isXIDContinue || $0 == "_" }.map { String($0) }
        guard let first = words.first, first.unicodeScalars.first!.properties.isXIDStart else { return nil }
        // `ID` and `Name` become `id` and `name`; `userID` stays.
        let isUppercase = first == first.uppercased()
        let start = isUppercase ? first.lowercased() : first.prefix(1).lowercased() + first.dropFirst()
        // A property named `self` could not be read, and a parameter named `self` would hide the client.
        if words.count == 1, start == "self" { return "self_" }
        return words.dropFirst().reduce(start) { result, word in
            let lowercased = word.lowercased()
            if self.acronyms.contains(lowercased) { return result + word.uppercased() }
            let rest = word == word.uppercased() ? lowercased.dropFirst() : word.dropFirst()
            return result + word.prefix(1).uppercased() + rest
        }
    }

    /// Converts a name to the name of a type, such as `UserRow` for `userRow`.
    static func type(_ name: String) -> String { name.prefix(1).uppercased() + name.dropFirst() }

    /// Returns a name with backticks if it is a keyword.
    static func escaped(_ name: String) -> String { self.keywords.contains(name) ? "`\(name)`" : name }
}
