/// Writes the SQL that the generated code sends: the statement from the file, without comments and with all edits.
struct SQLRewriter {
    /// A token or the text of an edit, with the whitespace before it.
    private struct Part {
        var space: String
        var text: String
        /// The index of the token, or `nil` for an edit.
        var token: Int?
    }

    private let sql: SQLText
    private let parts: [Part]

    /// - Parameter names: The tokens to put in backticks, so that no migration can turn them into strings.
    init(_ query: Query, _ numbers: ParameterNumbers, edits: [ColumnExpansion.Edit], names: Set<Int> = []) {
        let sql = query.sql
        self.sql = sql
        let file = sql.file
        let indentation = Self.indentation(file, sql.offset(0))
        var parts: [Part] = []
        var edits = edits[...]
        var end = sql.range.lowerBound
        for (index, token) in sql.tokens.enumerated() {
            while let edit = edits.first, edit.range.upperBound <= token.range.lowerBound {
                parts.append(Part(space: "", text: edit.text))
                edits.removeFirst()
            }
            if let edit = edits.first, edit.range.lowerBound <= token.range.lowerBound {
                // The edit replaces this token, and possibly the following ones.
                if token.range.lowerBound == edit.range.lowerBound {
                    let space = Self.space(file, end..<token.range.lowerBound, indentation)
                    parts.append(Part(space: space, text: edit.text))
                }
                if token.range.upperBound >= edit.range.upperBound { edits.removeFirst() }
            } else {
                var space = Self.space(file, end..<token.range.lowerBound, indentation)
                // Remove the spaces that fill the place of a macro.
                if !query.macros.isEmpty, space == " ", sql.isSymbol(index, ",") || sql.isSymbol(index, ")") {
                    space = ""
                }
                let number = numbers.isRenumbered ? numbers.indexes[index].map { "?\($0 + 1)" } : nil
                let name: String? = names.contains(index) ? sql.name(index)?.enclosed(in: "`") : nil
                parts.append(Part(space: space, text: number ?? name ?? file.text(token.range), token: index))
            }
            end = token.range.upperBound
        }
        self.parts = parts + edits.map { Part(space: "", text: $0.text) }
    }

    var plainText: String { self.parts.reduce(into: "") { $0 += $1.space + $1.text } }

    /// Returns the whitespace that replaces a gap between two tokens: a line break with indentation if the gap contains
    /// one, or a single space. This removes comments.
    private static func space(_ file: SourceFile, _ gap: Range<Int>, _ indentation: Int) -> String {
        guard !gap.isEmpty else { return "" }
        guard file.bytes[gap].contains(UInt8(ascii: "\n")) else { return " " }
        let spaces = max(0, self.indentation(file, gap.upperBound) - indentation)
        return "\n" + String(repeating: " ", count: spaces)
    }

    /// Returns the number of bytes between the start of the line and the offset.
    private static func indentation(_ file: SourceFile, _ offset: Int) -> Int {
        let line = file.bytes[..<offset].lastIndex(of: UInt8(ascii: "\n")).map { $0 + 1 } ?? 0
        return offset - line
    }

    // MARK: Parameters

    /// Returns the text, split where it depends on the values of a list or on the number of rows to insert.
    ///
    /// - Parameter suffix: SQL to append to the statement.
    func pieces(_ parameters: ParameterTypes, suffix: String) -> [QueryFunction.Piece] {
        var pieces: [QueryFunction.Piece] = []
        // SQLite takes the values in the order of their numbers. Lists and rows shift these numbers, so a statement
        // with them gets no `?1`, and takes each value where it first occurs.
        let isSplit = parameters.list.contains { $0.kind != .value }
        var (text, bound) = ("", isSplit ? [] : Array(parameters.list.indices))
        func finish() {
            if !text.isEmpty { pieces.append(.text(text, parameters: bound)) }
            (text, bound) = ("", [])
        }
        var rows: (text: String, parameters: [Int])?
        for part in self.parts {
            if let token = part.token, let group = parameters.valuesGroup {
                if token == group.lowerBound - 1 {
                    // Omit VALUES here, because the generated code adds it only if there are rows.
                    text += part.space
                    finish()
                    rows = ("", [])
                    continue
                }
                if group.contains(token), var current = rows {
                    current.text += current.text.isEmpty || part.space.isEmpty ? "" : " "
                    if let parameter = parameters.numbers.indexes[token] {
                        current.text += "?"
                        current.parameters.append(parameter)
                    } else {
                        current.text += part.text
                    }
                    rows = current
                    guard token == group.upperBound - 1 else { continue }
                    let nulls = Array(repeating: "NULL", count: parameters.valuesCount).joined(separator: ", ")
                    pieces.append(
                        .rows(current.text, parameters: current.parameters, ifEmpty: "SELECT \(nulls) WHERE 0"))
                    rows = nil
                    continue
                }
            }
            text += part.space
            guard isSplit, let token = part.token, let parameter = parameters.numbers.indexes[token] else {
                text += part.text
                continue
            }
            if parameters.list[parameter].kind == .list {
                finish()
                pieces.append(.list(parameter: parameter))
                continue
            }
            let tokens = parameters.numbers.tokens[parameter]
            let name =
                parameters.numbers.isRenumbered ? nil : tokens.map { self.sql.text($0) }.first { !$0.hasPrefix("?") }
            text += name ?? (tokens.count == 1 ? "?" : ":_\(parameter + 1)")
            if token == tokens[0] { bound.append(parameter) }
        }
        text += suffix
        finish()
        return pieces
    }
}
