/// A line of `dqlite sql` that begins with a dot, as in `sqlite3`, or with a backslash, as in `psql`.
struct ShellCommand {
    enum Name: String, CaseIterable {
        case tables, schema, indexes, mode, headers, separator, timer, read, dump, `import`, help, quit, exit
    }

    static let help = """
        .tables [PATTERN]     List the tables and views. The pattern is that of LIKE.
        .schema [PATTERN]     Show the statements that create them and their indexes.
        .indexes [PATTERN]    List the indexes of these tables.
        .mode [FORMAT]        Print rows as table, tsv, csv, json, list, or line.
        .headers on|off       Print the names of the columns, or omit them.
        .separator CHARACTER  Set the separator for csv, list, and .import.
        .timer on|off         Show how long each statement takes.
        .read FILE            Run the statements in a file.
        .dump [PATTERN…]      Print the tables as SQL. --data-only omits their schema.
        .dump --as NAME TABLE Print SQL that copies the rows of a table into a new one.
        .import FILE TABLE    Insert all rows of a CSV file, or none. Its options are
                              --skip ROWS, --[no-]header, --separator CHARACTER,
                              --decimal-point, --decimal-comma, --null TEXT,
                              --encoding NAME, and --raw.
        .help                 Show this text.
        .quit                 Leave, like Ctrl-D. Ctrl-C interrupts a statement.

        """

    private static let synonyms: [String: Name] = [
        ".indices": .indexes, #"\dt"#: .tables, #"\d"#: .schema, #"\d+"#: .schema, #"\di"#: .indexes, #"\i"#: .read,
        #"\timing"#: .timer, #"\?"#: .help, #"\h"#: .help, #"\q"#: .quit,
    ]

    /// The replacements for the commands of other shells.
    private static let replacements: [(commands: [String], advice: String)] = [
        ([#"\copy"#], "use .import FILE TABLE, or .mode csv"),
        ([#"\x"#], "use .mode line"),
        ([".output", ".once", #"\o"#], "redirect the output of \"dqlite sql\" to a file"),
        ([".databases", #"\l"#], "run \"dqlite database list\""),
        ([".open", #"\c"#, #"\connect"#], "start \"dqlite sql\" with the name of the other database"),
        ([".backup", ".save", ".clone"], "run \"dqlite backup\""),
        ([".restore"], "run \"dqlite import --replace\""),
        ([".bail"], "a script always stops at its first error"),
    ]

    let name: Name
    let arguments: [String]

    /// The pattern of `LIKE` that the arguments form.
    var pattern: String { self.arguments.isEmpty ? "%" : self.arguments.joined(separator: " ") }

    /// Accepts every unambiguous start of a name, as `sqlite3` does.
    init(_ line: String) throws(ScriptFailure) {
        let words = try Self.words(in: line)
        let first = words.first ?? ""
        let matches = Name.allCases.filter { ("." + $0.rawValue).hasPrefix(first) }
        guard let name = Self.synonyms[first] ?? (matches.count == 1 ? matches[0] : nil) else {
            let advice = Self.replacements.first { $0.commands.contains(first) }?.advice
            throw ScriptFailure("unknown command; " + (advice ?? ".help lists the commands of the shell"))
        }
        self.arguments = Array(words.dropFirst())
        self.name = first == #"\d"# && words.count == 1 ? .tables : name
    }

    /// Returns the value of the only argument, or the opposite of `current` if there is none.
    func isOn(current: Bool) throws(ScriptFailure) -> Bool {
        switch self.arguments.joined(separator: " ").lowercased() {
        case "on", "yes", "true", "1": return true
        case "off", "no", "false", "0": return false
        case "" where self.name == .timer: return !current
        default: throw ScriptFailure("write .\(self.name) on, or .\(self.name) off")
        }
    }

    static func separator(_ text: String?) throws(ScriptFailure) -> UInt8 {
        if text == #"\t"# || text == "tab" { return 9 }
        guard let bytes = text?.utf8, bytes.count == 1, let byte = bytes.first, !"\"\r\n".utf8.contains(byte) else {
            throw ScriptFailure(#"the separator must be one character of ASCII, such as ; or \t, but no quote"#)
        }
        return byte
    }

    /// Splits at spaces, except in quotes. Removes a final semicolon, which users add out of habit.
    private static func words(in line: String) throws(ScriptFailure) -> [String] {
        var words: [String] = []
        var rest = line.drop(while: \.isWhitespace)
        while let first = rest.first {
            if first == "'" || first == "\"" {
                guard let end = rest.dropFirst().firstIndex(of: first) else {
                    throw ScriptFailure("a quote is not closed")
                }
                words.append(String(rest[..<end].dropFirst()))
                rest = rest[end...].dropFirst()
            } else {
                var word = rest.prefix { !$0.isWhitespace }
                rest = rest[word.endIndex...]
                let isSeparator = word == ";" && words.last.map { $0.hasPrefix(".se") || $0 == "--separator" } == true
                while !isSeparator, word.last == ";", rest.allSatisfy({ $0.isWhitespace || $0 == ";" }) {
                    word.removeLast()
                }
                if !word.isEmpty { words.append(String(word)) }
            }
            rest = rest.drop(while: \.isWhitespace)
        }
        return words
    }
}
