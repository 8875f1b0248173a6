import DqliteProtocol

/// A list that grants rights to clients. Its lines have the form `CLIENT RIGHT [DATABASE…]`.
struct Permissions: Equatable, Sendable {
    private struct Grant: Equatable {
        var right: Right
        /// The name of a database, or the beginning of names. Names are compared as bytes, because `String` considers
        /// different forms of the same letter equal.
        var database: [UInt8] = []
        var isPrefix = true

        /// The databases, in quotes that make every space and comma visible.
        var pattern: String {
            if self.isPrefix, self.database.isEmpty { return "*" }
            return String(decoding: self.database, as: UTF8.self).debugDescription + (self.isPrefix ? "*" : "")
        }

        func applies(to name: String) -> Bool {
            self.isPrefix ? name.utf8.starts(with: self.database) : name.utf8.elementsEqual(self.database)
        }
    }

    private typealias Word = (text: Substring, isQuoted: Bool)

    private var grants: [[UInt8]: [Grant]] = [:]

    init() {}

    var isEmpty: Bool { self.grants.isEmpty }

    init(lines: [TextFile.Line]) throws(DqliteNodeError) {
        for line in lines {
            let words = try Self.words(of: line)
            if words.isEmpty { continue }
            let right: Right
            switch words.dropFirst().first?.text.lowercased() {
            case "read": right = .read
            case "write": right = .write
            case "administer", "admin": right = .administer
            default:
                throw line.error(
                    "expected CLIENT read DATABASE…, CLIENT write DATABASE…, or CLIENT administer; put a name that "
                        + "contains spaces in quotes")
            }
            guard !words[0].text.isEmpty, words[0].isQuoted || !words[0].text.contains("*") else {
                throw line.error("the name of a client can neither be empty nor contain a wildcard")
            }
            guard words[0].isQuoted || Self.isPlain(client: words[0].text) else {
                throw line.error(
                    "write only the name of the client, without CN=, a colon, or typographic quotes; if these belong "
                        + "to the name, put it in straight quotes")
            }
            let databases = words.dropFirst(2)
            guard databases.isEmpty == (right == .administer) else {
                throw line.error(
                    databases.isEmpty
                        ? "name the databases, or write * for all" : "administer applies to all databases; name none")
            }
            var grants = databases.isEmpty ? [Grant(right: right)] : []
            for (index, word) in zip(databases.indices, databases) {
                guard !word.text.contains("/") else { throw line.error("the name of a database cannot contain /") }
                guard word.isQuoted || Self.isPlain(database: word.text, isLast: index == words.count - 1) else {
                    throw line.error(
                        "word \(index + 1) does not look like a database; put a space and # before a remark, give each "
                            + "right its own line, list databases instead of exceptions, or put the name in straight "
                            + "quotes")
                }
                let isPrefix = !word.isQuoted && word.text.hasSuffix("*")
                let name = word.text.dropLast(isPrefix ? 1 : 0)
                guard word.isQuoted || !name.contains("*") else {
                    throw line.error("* can only end the name of a database")
                }
                grants.append(Grant(right: right, database: Array(name.utf8), isPrefix: isPrefix))
            }
            for wide in grants where wide.isPrefix {
                guard !grants.contains(where: { $0 != wide && $0.database.starts(with: wide.database) }) else {
                    throw line.error(
                        "a * already includes another word of this line; the list has no exceptions, and a remark "
                            + "begins with #")
                }
            }
            self.grants[Array(words[0].text.utf8), default: []] += grants
        }
    }

    private static let typographicQuotes = "“”„‘’‚«»‹›`´"

    /// Rights, negations, and words that only join or introduce others. Likely names, such as `todo` and the codes of
    /// countries, must stay valid.
    private static let keywords = Set(
        """
        read write except excluding exclude without but not no never deny minus unless instead rather than only and \
        also for from with until since because was were the this formerly previously replaces replaced
        """.split(separator: " ").map(String.init))

    private static func isPlain(client name: Substring) -> Bool {
        !name.hasSuffix(":") && !name.drop(while: { $0 == "/" }).lowercased().hasPrefix("cn=")
            && !name.contains(where: self.typographicQuotes.contains)
    }

    /// Returns `false` if the word may belong to a remark, an exception, or a second right. Taking it for a database
    /// would grant the words after it.
    private static func isPlain(database name: Substring, isLast: Bool) -> Bool {
        !(name.first.map("-–—!^~%=:|\\".contains) ?? false) && !name.hasSuffix("--") && !name.hasSuffix(":")
            && !name.contains { "#;()[]{}<>\"'".contains($0) || self.typographicQuotes.contains($0) }
            && (isLast || !self.keywords.contains(name.lowercased()) && !["TODO", "FIXME", "REM"].contains(name))
    }

    /// Splits a line at spaces and commas that are not in quotes, and drops its comment.
    private static func words(of line: TextFile.Line) throws(DqliteNodeError) -> [Word] {
        func isSeparator(_ character: Character) -> Bool { character.isWhitespace || character == "," }
        var (rest, words) = (line.text, [Word]())
        while true {
            rest = rest.drop(while: isSeparator)
            guard let first = rest.first, !["#", ";", "--", "//"].contains(where: { rest.hasPrefix($0) }) else {
                return words
            }
            let isQuoted = first == "\"" || first == "'"
            let text = isQuoted ? rest.dropFirst().prefix { $0 != first } : rest.prefix { !isSeparator($0) }
            rest = rest[text.endIndex...]
            if isQuoted, rest.popFirst() == nil || rest.first.map(isSeparator) == false {
                throw line.error("a quote is not closed, or text follows it")
            }
            words.append((text, isQuoted))
        }
    }

    /// The grants of each client, as they were read, in the order of the names.
    var summaries: [(client: String, grants: String)] {
        self.grants.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map { client, grants in
            let words = grants.map {
                $0.right == .administer ? "administer" : "\($0.right == .write ? "write" : "read") \($0.pattern)"
            }
            return (String(decoding: client, as: UTF8.self), words.joined(separator: ", "))
        }
    }

    /// Each grant with its client, as bytes that are equal only if both are.
    var encodedGrants: [[UInt8]] {
        self.grants.flatMap { client, grants in
            grants.map { Array("\($0.right) \($0.isPrefix) \(client.count) ".utf8) + client + $0.database }
        }
    }

    /// Returns the names in the list that match none of these databases.
    func names(matchingNoneOf databases: [String]) -> [String] {
        let exact = Set(databases.map { Array($0.utf8) })
        let unmatched = self.grants.values.joined().filter { grant in
            grant.isPrefix
                ? !grant.database.isEmpty && !databases.contains(where: grant.applies) : !exact.contains(grant.database)
        }
        return Set(unmatched.map(\.pattern)).sorted()
    }

    /// Returns the highest right that a client has for a database, or without one.
    func right(of client: String, for database: String?) -> Right {
        guard let grants = self.grants[Array(client.utf8)] else { return .connect }
        return grants.reduce(.observe) { best, grant in
            database.map(grant.applies) == true || grant.right == .administer ? max(best, grant.right) : best
        }
    }
}
