/// Splits a query file into its statements.
///
/// A statement begins with a line that names it. Further comments before its first word are annotations or become the
/// documentation of the generated function:
/// ```sql
/// -- name: recentBookmarks :many
/// -- Bookmarks newer than a date.
/// -- column: url URL
/// -- row: Bookmark
/// SELECT id, url FROM bookmark WHERE created > :since;
/// ```
struct QueryFileParser {
    private let file: SourceFile
    private let tokens: [Token]
    private let macros: [Int: SQLCMacros.Kind]
    private var position = 0

    init(_ file: SourceFile) {
        let tokens = Self.tokens(in: file)
        let macros = SQLCMacros(file, tokens)
        self.file = macros.file
        self.macros = macros.kinds
        self.tokens = macros.kinds.isEmpty ? tokens : Self.tokens(in: macros.file)
    }

    /// Splits a file into tokens. If a quoted token or a comment contains the line that names the next statement, its
    /// closing delimiter is missing. In this case, the token ends before that line, so that the next statement is still
    /// checked.
    private static func tokens(in file: SourceFile) -> [Token] {
        var tokens = Token.all(in: file.bytes, 0..<file.bytes.count)
        var index = 0
        while index < tokens.count {
            let token = tokens[index]
            if token.kind != .comment || !token.isClosed, let name = self.lineWithName(in: token.range, file) {
                tokens.removeSubrange(index...)
                tokens.append(Token(kind: token.kind, range: token.range.lowerBound..<name, isClosed: false))
                tokens += Token.all(in: file.bytes, name..<file.bytes.count)
            }
            index += 1
        }
        return tokens
    }

    /// Returns the start of the first line in a token that names a statement.
    private static func lineWithName(in range: Range<Int>, _ file: SourceFile) -> Int? {
        let lineFeed = UInt8(ascii: "\n")
        var position = range.lowerBound
        while let start = file.bytes[position..<range.upperBound].firstIndex(of: lineFeed).map({ $0 + 1 }) {
            position = file.bytes[start..<range.upperBound].firstIndex(of: lineFeed) ?? range.upperBound
            let words = file.words(in: start..<position).prefix(2).map(\.text)
            if words.joined().hasPrefix("--name:") { return start }
        }
        return nil
    }

    static let annotations = ["name", "param", "column", "row", "scan", "values", "comparisons"]
    /// Commands of sqlc that have another name here.
    private static let aliases: [String: Query.Command] = [":execlastid": .lastid, ":copyfrom": .execrows]

    /// Returns the statements, and reports mistakes. The result does not contain statements with mistakes.
    mutating func parse(_ diagnostics: inout Diagnostics) -> [Query] {
        var queries: [Query] = []
        while self.position < self.tokens.count {
            do throws(Mistake) {
                if let query = try self.nextQuery() { queries.append(query) }
            } catch {
                diagnostics.error(self.file, error.offset, error.message)
                self.skipToNextName()
            }
        }
        self.reportInvisibleCharacter(queries, &diagnostics)
        self.reportMisplacedAnnotations(&diagnostics)
        return queries
    }

    /// The lines `-- record:`, wherever they are.
    var records: [RecordLine] {
        self.tokens.indices.flatMap { index in
            self.recordedTables(self.tokens[index]).map { table in
                var line = RecordLine(file: self.file, table: table.text, offset: table.offset)
                for kinds in self.tokens[(index + 1)...].lazy.map({ self.annotation($0)?.acceptedKinds }) {
                    guard let kinds else { break }
                    line.accepted.formUnion(kinds)
                }
                return line
            }
        }
    }

    /// Returns the tables of `-- record: flag, rule`. With anything but a list of names, such a comment is prose.
    private func recordedTables(_ token: Token) -> [SourceFile.Word] {
        guard let annotation = self.annotation(token), annotation.key == "record", let first = annotation.words.first
        else { return [] }
        let sql = SQLText(self.file.text(first.offset..<token.range.upperBound))
        let items = sql.items(0..<sql.count - (sql.isSymbol(sql.count - 1, ";") ? 1 : 0))
        let tables = items.filter { $0.count == 1 }.map(\.lowerBound).compactMap { index in
            sql.name(index).map { SourceFile.Word(text: $0, offset: first.offset + sql.offset(index)) }
        }
        return tables.count == items.count ? tables : []
    }

    /// Reports the first invisible character that its statement does not accept.
    private func reportInvisibleCharacter(_ queries: [Query], _ diagnostics: inout Diagnostics) {
        for found in self.file.invisibleCharacters(in: self.tokens) {
            guard let query = queries.last(where: { $0.nameOffset <= found.offset }) else {
                return diagnostics.finding(self.file, found.offset, found.message)
            }
            if query.accepted.contains(.invisible) { continue }
            return diagnostics.finding(.invisible, in: query, found.offset, found.message)
        }
    }

    /// Reports annotations that have no effect, because they are not between a name and its statement.
    private func reportMisplacedAnnotations(_ diagnostics: inout Diagnostics) {
        var (followsName, followsRecord) = (false, false)
        for token in self.tokens {
            if token.kind != .comment { followsName = false }
            if followsRecord, self.annotation(token)?.acceptedKinds != nil { continue }
            followsRecord = !self.recordedTables(token).isEmpty
            guard let annotation = self.annotation(token),
                Self.annotations.contains(annotation.key) || annotation.acceptedKinds != nil
                    || annotation.children != nil
            else { continue }
            if annotation.key == "name" { followsName = true }
            guard !followsName else { continue }
            let message = "this annotation has no effect; move it between the line with the name and the statement"
            let type = annotation.words.count > 2 ? try? TypeSpelling(annotation.words.dropFirst()) : nil
            // The compiler notices a missing type, but not a missing stored form.
            if type?.form == nil {
                diagnostics.warning(self.file, annotation.offset, message)
            } else {
                diagnostics.finding(self.file, annotation.offset, message)
            }
        }
    }

    private mutating func skipToNextName() {
        while self.position < self.tokens.count, self.annotation(self.position)?.key != "name" { self.position += 1 }
    }

    /// An annotation such as `-- param: id BookmarkID`.
    private struct Annotation {
        var key: String
        /// The words after the colon, with their offsets.
        var words: [SourceFile.Word]
        var offset: Int

        /// The items of `-- children: rule AS rules, tag`. With other words, such a comment is documentation.
        var children: [(table: SourceFile.Word, property: SourceFile.Word?)]? {
            var items: [[SourceFile.Word]] = [[]]
            for word in self.words {
                let parts = word.text.split(separator: ",", omittingEmptySubsequences: false)
                for (index, part) in parts.enumerated() {
                    if index > 0 { items.append([]) }
                    if !part.isEmpty { items[items.count - 1].append(.init(text: String(part), offset: word.offset)) }
                }
            }
            let fits = items.allSatisfy { words in
                words.count == 1
                    || words.count == 3 && words[1].text.uppercased() == "AS" && SwiftName.isName(words[2].text)
            }
            return self.key == "children" && fits ? items.map { ($0[0], $0.count == 3 ? $0[2] : nil) } : nil
        }

        /// The findings in `-- accept:`. With other words, such a comment is documentation.
        var acceptedKinds: [StatementFinding]? {
            let names: [Substring] = self.words.flatMap { $0.text.split(separator: ",") }
            let kinds: [StatementFinding] = names.compactMap { StatementFinding(rawValue: String($0)) }
            return self.key == "accept" && !kinds.isEmpty && kinds.count == names.count ? kinds : nil
        }
    }

    /// Returns the annotation in a comment, or `nil` if the token is not an annotation.
    private func annotation(_ index: Int) -> Annotation? { self.annotation(self.tokens[index]) }

    private func annotation(_ token: Token) -> Annotation? {
        guard token.kind == .comment else { return nil }
        let isBlock = self.file.bytes[token.range.lowerBound] == UInt8(ascii: "/")
        guard token.range.count > (isBlock ? 4 : 2), token.isClosed else { return nil }
        var words = self.file.words(in: token.range.lowerBound + 2..<token.range.upperBound - (isBlock ? 2 : 0))
        guard let first = words.first else { return nil }
        if !isBlock, first.text.hasSuffix(":"), first.text.utf8.count > 1 {
            return Annotation(key: String(first.text.dropLast()), words: Array(words.dropFirst()), offset: first.offset)
        }
        // `/* name: allBooks :many */` and `-- name:allBooks :many` are headers only if they have a command.
        guard first.text.hasPrefix("name:") else { return nil }
        words[0] = SourceFile.Word(text: String(first.text.dropFirst(5)), offset: first.offset + 5)
        words.removeAll(where: \.text.isEmpty)
        guard words.count == 2, words[1].text.hasPrefix(":") else { return nil }
        return Annotation(key: "name", words: words, offset: first.offset)
    }

    private mutating func nextQuery() throws(Mistake) -> Query? {
        // Comments at the start of a file belong to no statement.
        while self.position < self.tokens.count, self.tokens[self.position].kind == .comment {
            let annotation = self.annotation(self.position)
            self.position += 1
            let following = self.tokens[self.position...].prefix { self.annotation($0)?.key != "name" }
            if let token = ([self.tokens[self.position - 1]] + following).first(where: { !$0.isClosed }) {
                throw token.unclosed
            }
            if let annotation, annotation.key == "name" { return try self.query(annotation) }
        }
        guard self.position < self.tokens.count else { return nil }
        throw Mistake(
            self.tokens[self.position].range.lowerBound,
            "this statement has no name; write a line such as \"-- name: allBookmarks :many\" before it")
    }

    private mutating func query(_ header: Annotation) throws(Mistake) -> Query {
        guard let name = header.words.first else {
            throw Mistake(header.offset, "the name is missing; expected \"-- name: allBookmarks :many\"")
        }
        guard SwiftName.isIdentifier(name.text) else {
            throw Mistake(name.offset, "\(name.text) cannot be the name of a Swift function")
        }
        let commands = Query.Command.allCases.map { ":" + $0.rawValue }
        let list = commands.joined(separator: ", ")
        guard header.words.count > 1 else {
            throw Mistake(name.offset + name.text.utf8.count, "the command is missing; expected one of \(list)")
        }
        let word = header.words[1]
        guard let command = Self.aliases[word.text] ?? Query.Command(rawValue: String(word.text.dropFirst())),
            word.text.hasPrefix(":")
        else {
            throw Mistake(word.offset, "\(word.text) is not a command; expected one of \(list)")
        }
        if header.words.count > 2 {
            throw Mistake(header.words[2].offset, "unexpected text after the command; write it on a line of its own")
        }
        var query = Query(
            name: name.text, nameOffset: name.offset, command: command, commandName: word.text,
            commandOffset: word.offset,
            sql: SQLText(self.file, []))
        if word.text == ":copyfrom" { query.manyValuesOffset = word.offset }
        try self.parseComments(&query)
        query.sql = try self.statement(header)
        for token in query.sql.tokens { query.macros[token.range.lowerBound] = self.macros[token.range.lowerBound] }
        return query
    }

    /// Parses the comments between the name and the statement.
    private mutating func parseComments(_ query: inout Query) throws(Mistake) {
        while self.position < self.tokens.count, self.tokens[self.position].kind == .comment {
            let annotation = self.annotation(self.position)
            if annotation?.key == "name" { return }
            if let annotation, Self.annotations.contains(annotation.key) {
                try Self.apply(annotation, to: &query)
            } else if let children = annotation?.children {
                query.children += children
            } else if let kinds = annotation?.acceptedKinds {
                query.accepted.formUnion(kinds)
            } else {
                if let annotation, annotation.key.utf8.count > 3,
                    let key = Suggestion.closest(to: annotation.key, in: Self.annotations),
                    Suggestion.distance(Array(annotation.key.utf8), Array(key.utf8)) == 1
                {
                    throw Mistake(annotation.offset, "unknown annotation \(annotation.key); did you mean \(key)?")
                }
                self.addDocumentation(self.tokens[self.position].range, to: &query)
            }
            self.position += 1
        }
    }

    private func addDocumentation(_ range: Range<Int>, to query: inout Query) {
        let isBlock = self.file.bytes[range.lowerBound] == UInt8(ascii: "/")
        let text = self.file.text(range.dropFirst(2).dropLast(isBlock ? 2 : 0))
        for line in text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline) {
            let start = line.drop { $0 == " " }
            let length = start.reversed().drop { $0 == " " }.count
            query.documentation.append(String(start.prefix(length)))
        }
    }

    private static func apply(_ annotation: Annotation, to query: inout Query) throws(Mistake) {
        switch annotation.key {
        case "param", "column":
            guard annotation.words.count >= 2 else {
                throw Mistake(annotation.offset, "expected a name and a Swift type, as in \"-- param: id BookmarkID\"")
            }
            let type = try TypeSpelling(annotation.words.dropFirst())
            let name = annotation.words[0]
            let result = Query.TypeAnnotation(name: name.text, type: type, offset: name.offset)
            if annotation.key == "param" {
                query.parameterTypes.append(result)
            } else {
                query.columnTypes.append(result)
            }
        case "row":
            guard annotation.words.count == 1, SwiftName.isIdentifier(annotation.words[0].text) else {
                throw Mistake(annotation.offset, "expected the name of a Swift type, as in \"-- row: Bookmark\"")
            }
            query.rowType = annotation.words[0]
        case "scan":
            guard annotation.words.map(\.text) == ["ok"] else {
                throw Mistake(annotation.offset, "expected \"-- scan: ok\"")
            }
            query.allowsScan = true
        case "comparisons":
            guard annotation.words.map(\.text) == ["unchanged"] else {
                throw Mistake(annotation.offset, "expected \"-- comparisons: unchanged\"")
            }
            query.keepsComparisons = true
        default:
            guard annotation.words.map(\.text) == ["many"] else {
                throw Mistake(annotation.offset, "expected \"-- values: many\"")
            }
            query.manyValuesOffset = annotation.offset
        }
    }

    /// Returns the tokens up to the semicolon, and moves to the next name.
    private mutating func statement(_ header: Annotation) throws(Mistake) -> SQLText {
        let start = self.position
        self.skipToNextName()
        let tokens = self.tokens[start..<self.position]
        let bytes = self.file.bytes
        let isSemicolon = { (token: Token) in
            token.kind == .symbol && bytes[token.range.lowerBound] == UInt8(ascii: ";")
        }
        let end = tokens.firstIndex(where: isSemicolon) ?? tokens.endIndex
        let sql = SQLText(self.file, tokens[start..<end])
        guard sql.count > 0 else { throw Mistake(header.offset, "the statement after this name is missing") }
        // SQLite would ignore the rest of the statement.
        if let offset = bytes[sql.range].firstIndex(of: 0) {
            throw Mistake(offset, "SQL cannot contain a NUL character; write char(0)")
        }
        if let next = tokens[end...].first(where: { $0.kind != .comment && !isSemicolon($0) }) {
            throw Mistake(
                next.range.lowerBound, "this is a second statement; give it a name of its own with \"-- name: …\"")
        }
        return sql
    }
}
