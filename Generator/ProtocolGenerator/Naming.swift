/// Converts names of the schema to Swift names.
enum Naming {
    /// The Swift spelling of acronyms, and of words that contain one.
    private static let acronyms: [String: String] = [
        "id": "ID", "iso8601": "ISO8601", "rowid": "RowID", "sql": "SQL", "uri": "URI", "url": "URL", "vfs": "VFS",
        "wal": "WAL",
    ]
    /// Abbreviations that Swift names spell out.
    private static let spelledOut: [String: String] = ["ms": "milliseconds"]

    /// Names that need backticks in a declaration.
    private static let keywords: Set<String> = [
        "as", "associatedtype", "break", "case", "catch", "class", "continue", "default", "defer", "deinit", "do",
        "else", "enum", "extension", "fallthrough", "false", "fileprivate", "for", "func", "guard", "if", "import",
        "in", "init", "inout", "internal", "is", "let", "nil", "operator", "precedencegroup", "private", "protocol",
        "public", "repeat", "rethrows", "return", "self", "static", "struct", "subscript", "super", "switch", "throw",
        "throws", "true", "try", "typealias", "var", "where", "while",
    ]

    /// Converts `database_id` to `databaseID` and `exec_sql` to `execSQL`.
    static func property(_ name: String) -> String { self.lowerCamelCase(name.split(separator: "_")) }

    /// Converts `SERVER_ROLE_VOTER` of `ServerRole` to `voter`.
    static func enumerationCase(_ name: String, of enumeration: String) -> String {
        let prefix = self.casePrefix(of: enumeration)
        let rest = name.hasPrefix(prefix) ? name.dropFirst(prefix.count) : name[...]
        return self.lowerCamelCase(rest.lowercased().split(separator: "_"))
    }

    /// Returns the prefix of all cases of an enumeration, such as `SERVER_ROLE_` for `ServerRole`.
    static func casePrefix(of enumeration: String) -> String {
        self.words(ofType: enumeration.simpleName).map { $0.uppercased() }.joined(separator: "_") + "_"
    }

    /// Removes a suffix from the name of a message: `ExecSQLRequest` becomes `ExecSQL`.
    static func title(_ message: String, without suffix: String) -> String {
        message.hasSuffix(suffix) && message != suffix ? String(message.dropLast(suffix.count)) : message
    }

    /// Converts the name of a type to the name of a member: `ExecSQL` becomes `execSQL`.
    static func member(_ type: String) -> String {
        let words = self.words(ofType: type)
        guard let first = words.first else { return type }
        return first.lowercased() + words.dropFirst().joined()
    }

    /// Splits `ExecSQLRequest` into `Exec`, `SQL`, and `Request`.
    static func words(ofType name: String) -> [String] {
        var words: [String] = []
        let characters = Array(name)
        for (index, character) in characters.enumerated() {
            let follows = index + 1 < characters.count ? characters[index + 1] : "A"
            let precedes = index > 0 ? characters[index - 1] : "a"
            let begins = character.isUppercase && (!precedes.isUppercase || follows.isLowercase)
            if begins || words.isEmpty { words.append("") }
            words[words.count - 1].append(character)
        }
        return words
    }

    /// Returns the name for a declaration or a variable, with backticks if it is a keyword. After a dot, keywords need
    /// no backticks.
    static func declared(_ name: String) -> String { self.keywords.contains(name) ? "`\(name)`" : name }

    /// Returns the name for a parameter, with backticks if it is one of the few keywords that need them there.
    static func parameter(_ name: String) -> String {
        ["inout", "let", "var"].contains(name) ? "`\(name)`" : name
    }

    private static func lowerCamelCase(_ words: [Substring]) -> String {
        var result = ""
        for word in words {
            let word = self.spelledOut[String(word)] ?? String(word)
            if result.isEmpty {
                result = word
            } else {
                result += self.acronyms[word] ?? (word.prefix(1).uppercased() + word.dropFirst())
            }
        }
        return result
    }
}
