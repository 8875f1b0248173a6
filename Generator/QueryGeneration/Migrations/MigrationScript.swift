/// The statements of a migration's file that `migrate` runs.
///
/// They exclude down sections, and statements that ask for what `migrate` does itself, such as BEGIN and COMMIT.
struct MigrationScript {
    /// The tokens outside of down sections.
    let sql: SQLText
    /// The ranges of tokens between comments that end a statement, such as `--> statement-breakpoint`.
    private(set) var parts: [Range<Int>] = []
    /// The checksum that databases record. It covers the whole file, so that it does not depend on which statements a
    /// version of the generator leaves out.
    private(set) var checksum: String
    /// The changes that turn the file into ``text``.
    private var edits: [(range: Range<Int>, text: String)] = []

    /// The PRAGMAs that change how later statements of the migration work. All are off in a new session.
    static let sessionPragmas = [
        "case_sensitive_like", "defer_foreign_keys", "ignore_check_constraints", "legacy_alter_table",
        "recursive_triggers",
    ]

    init(_ migration: MigrationFile, _ log: inout Diagnostics) throws(Mistake) {
        let file = migration.source
        self.checksum = Self.checksum(Self.trimmed(file.original.filter { $0 != UInt8(ascii: "\r") }))
        var sections = Self.downSections(in: file)
        if case .down = migration.role { sections = [0..<file.bytes.count] }
        var (tokens, start) = ([Token](), 0)
        for section in sections + [file.bytes.count..<file.bytes.count] {
            tokens += Token.all(in: file.bytes, start..<section.lowerBound)
            start = section.upperBound
        }
        self.sql = SQLText(file, tokens)
        self.edits = sections.map { ($0, "") }
        if let last = tokens.last, last.kind == .comment, !last.isClosed { throw last.unclosed }
        try self.readComments(tokens, of: migration, &log)
        let advice = "; if a database has applied it, it also needs the line \"-- dqlite:checksum \(self.checksum)\""
        file.checkEncoding(&log, advice: advice)
        if let found = file.invisibleCharacters(in: tokens.filter { $0.kind != .comment }).first {
            log.finding(file, found.offset, found.message, key: migration.name + " invisible")
        }
    }

    /// The SQL for the generated program.
    var text: String {
        var (bytes, start) = ([UInt8](), 0)
        for edit in self.edits.sorted(by: {
            ($0.range.lowerBound, $0.range.count) < ($1.range.lowerBound, $1.range.count)
        }) {
            bytes += self.sql.file.bytes[min(start, edit.range.lowerBound)..<edit.range.lowerBound]
            bytes += edit.text.utf8
            start = max(start, edit.range.upperBound)
        }
        return Self.trimmed(bytes + self.sql.file.bytes[start...])
    }

    private static func trimmed(_ bytes: [UInt8]) -> String {
        var text = String(decoding: bytes, as: UTF8.self)
        while text.last?.isWhitespace == true { text.removeLast() }
        return text
    }

    /// Returns the FNV-1a hash of the text, as `DqliteMigration.checksum` does.
    static func checksum(_ text: String) -> String {
        let digits = String(
            text.utf8.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 } as UInt64, radix: 16)
        return String(repeating: "0", count: 16 - digits.count) + digits
    }

    // MARK: Comments

    /// Returns the first words of a `--` comment in lowercase, or an empty array if the range is no such comment.
    private static func words(_ range: Range<Int>, in file: SourceFile) -> [String] {
        let text = file.bytes[range].drop { $0 <= 32 }
        guard text.starts(with: "--".utf8) else { return [] }
        let start = text.drop { $0 == UInt8(ascii: "-") }.startIndex
        return file.words(in: start..<min(range.upperBound, start + 200)).map { $0.text.lowercased() }
    }

    /// Returns whether a comment begins an up section or a down section, or `nil` if it begins neither.
    private static func beginsUp(_ words: [String]) -> Bool? {
        switch words.prefix(2) {
        case ["+goose", "up"], ["+migrate", "up"]: true
        case ["+goose", "down"], ["+migrate", "down"]: false
        default: words.first == "migrate:up" ? true : words.first == "migrate:down" ? false : nil
        }
    }

    static func isForSQLMigrate(_ file: SourceFile) -> Bool {
        file.lines.contains { self.words($0, in: file).starts(with: ["+migrate", "up"]) }
    }

    /// Returns the down sections. A file can have several, and one can precede the up section.
    private static func downSections(in file: SourceFile) -> [Range<Int>] {
        var (sections, start, isUp) = ([Range<Int>](), 0, true)
        for line in file.lines where self.beginsUp(self.words(line, in: file)) == !isUp {
            if isUp {
                // The line is no comment of its own if it is inside a string or another comment.
                guard Token.all(in: file.bytes, start..<line.lowerBound).last?.isClosed ?? true else { continue }
            } else {
                sections.append(start..<line.lowerBound)
            }
            (start, isUp) = (line.lowerBound, !isUp)
        }
        return isUp ? sections : sections + [start..<file.bytes.count]
    }

    /// Finds the parts, a checksum that the file declares, and placeholders that another tool would replace.
    private mutating func readComments(_ tokens: [Token], of migration: MigrationFile, _ log: inout Diagnostics)
        throws(Mistake)
    {
        let file = self.sql.file
        var (start, count, hasPlaceholders) = (0, 0, migration.isFlyway)
        for token in tokens {
            let offset = token.range.lowerBound
            guard token.kind == .comment else {
                count += 1
                if token.kind == .word || token.range.count == 1,
                    file.bytes[(token.range.upperBound - 1)...].starts(with: "${".utf8)
                {
                    throw Mistake(offset, "placeholders are not supported; write the value in place of ${…}")
                }
                if hasPlaceholders, token.kind != .word, file.bytes[token.range].contains("${".utf8) {
                    log.finding(
                        file, offset, "placeholders are not supported, so ${…} stays in this text",
                        key: migration.name + " placeholder")
                }
                continue
            }
            let words = Self.words(token.range, in: file)
            if words.starts(with: ["+goose", "envsub"]) { hasPlaceholders = words.last == "on" }
            if words.first == "dqlite:checksum" {
                guard words.count == 2, words[1].utf8.count == 16, words[1].allSatisfy(\.isHexDigit) else {
                    throw Mistake(
                        offset, "dqlite:checksum needs the 16 hexadecimal digits that the database has recorded")
                }
                self.checksum = words[1]
            }
            let endsStatement =
                [[">", "statement-breakpoint"], ["+goose", "statementend"], ["+migrate", "statementend"]].contains(
                    words)
                || Self.beginsUp(words) == true
            if endsStatement, count > start {
                self.parts.append(start..<count)
                start = count
            }
        }
        if count > start { self.parts.append(start..<count) }
    }

    // MARK: Statements

    /// Adds a semicolon after a token, if another statement follows.
    mutating func terminateStatement(at index: Int) {
        let end = self.sql.tokens[index].range.upperBound
        if index + 1 < self.sql.count { self.edits.append((end..<end, ";")) }
    }

    /// Leaves out the first statement in a range of tokens, if it cannot or need not run in a migration's transaction.
    ///
    /// - Returns: The index of the token after the statement, or `nil` if the statement has to run.
    mutating func omitStatement(
        _ tokens: Range<Int>, _ database: Database, _ log: inout Diagnostics
    ) throws(Mistake) -> Int? {
        let (sql, first) = (self.sql, tokens.lowerBound)
        let offset = sql.offset(first)
        guard let word = sql.name(first)?.uppercased(), sql.tokens[first].kind == .word else { return nil }
        // Only CREATE TRIGGER can contain semicolons, and it always runs.
        var end: Int { tokens.first { sql.isSymbol($0, ";") } ?? tokens.upperBound }
        switch word {
        case "BEGIN", "COMMIT", "END":
            // Let SQLite report the syntax error if the semicolon is missing, or else the next statement would be lost.
            let options: [StaticString] = ["DEFERRED", "IMMEDIATE", "EXCLUSIVE", "TRANSACTION"]
            let rest = (first + 1..<end).drop { sql.isWord($0, in: options) }
            guard rest.isEmpty || rest.count == 1 && sql.isWord(end - 2, "TRANSACTION") else { return nil }
        case "ROLLBACK" where !(first..<end).contains { sql.isWord($0, "TO") }:
            throw Mistake(offset, "ROLLBACK is not allowed, because it would undo the whole migration; use a SAVEPOINT")
        case "ATTACH", "DETACH":
            throw Mistake(offset, "\(word) cannot run in a migration, because a session has only one database")
        case "VACUUM":
            guard end - first <= 2 else { throw Mistake(offset, "only a plain VACUUM can be part of a migration") }
            log.warning(sql.file, offset, "VACUUM does not run, because each migration is a transaction")
        case "PRAGMA":
            guard try Self.omitsPragma(sql, first + 1..<end) else { return nil }
        case "CREATE" where sql.isWord(first + 1, "TABLE"):
            // The command .schema of sqlite3 prints these tables, but only SQLite can create them.
            let isShadow = sql.isWord(first + 4, "EXISTS") && sql.name(first + 5).map(database.hasShadowTable) == true
            guard isShadow || ["sqlite_sequence", "sqlite_stat1", "sqlite_stat4"].contains(sql.name(first + 2)) else {
                return nil
            }
        default: return nil
        }
        let next = min(end + 1, tokens.upperBound)
        var last = sql.tokens[next - 1].range.upperBound
        let isLine = (offset == 0 || sql.file.bytes[offset - 1] == 10) && sql.file.bytes[last...].first == 10
        if isLine { last += 1 }
        self.edits.append((offset..<last, ""))
        return next
    }

    /// Returns `true` for a PRAGMA that only reads, or that sets something that `migrate` or the node controls.
    private static func omitsPragma(_ sql: SQLText, _ tokens: Range<Int>) throws(Mistake) -> Bool {
        let index = tokens.lowerBound + (sql.isSymbol(tokens.lowerBound + 1, ".") ? 2 : 0)
        guard index < tokens.upperBound, let name = sql.name(index)?.lowercased() else { return false }
        var argument = (index + 1..<tokens.upperBound).filter { !sql.isSymbol($0, "-") && !sql.isSymbol($0, "+") }
        if argument.count == 3, sql.isSymbol(argument[0], "("), sql.isSymbol(argument[2], ")") {
            argument.removeLast()
        } else if !argument.isEmpty, argument.count != 2 || !sql.isSymbol(argument[0], "=") {
            // SQLite reports the syntax error.
            return false
        }
        if name == "writable_schema", let value = argument.last,
            !["0", "off", "no", "false", "reset"].contains((sql.name(value) ?? sql.text(value)).lowercased())
        {
            throw Mistake(
                sql.offset(tokens.lowerBound - 1),
                "PRAGMA writable_schema is not allowed in a migration; use CREATE and ALTER statements instead")
        }
        return !(self.sessionPragmas + ["user_version", "application_id", "defer_reindex"]).contains(name)
    }
}
