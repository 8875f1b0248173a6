/// A Swift type in a setting or an annotation, such as `BookID`, `Int?`, or `Date unix-seconds`.
struct TypeSpelling {
    var name: String
    /// Whether the type ends with `?` or with `!`, or `nil` if it ends with neither.
    var isOptional: Bool?
    var form: StoredForm?

    init(name: String) { self.name = name }

    /// - Parameter words: The type and its optional form. There must be at least one word.
    init(_ words: some Collection<SourceFile.Word>) throws(Mistake) {
        var words = Self.joinedInBrackets(words)[...]
        let type = words.removeFirst()
        self.name = type.text
        if ["some", "any"].contains(type.text), let next = words.popFirst() { self.name += " " + next.text }
        if self.name.hasSuffix("?") || self.name.hasSuffix("!") { self.isOptional = self.name.removeLast() == "?" }
        guard Self.isType(self.name) else {
            throw Mistake(type.offset, "\(type.text) is not a Swift type; write a description on a line of its own")
        }
        guard let word = words.popFirst() else { return }
        let name = self.name
        guard let form = StoredForm(rawValue: word.text), form.stores(name) else {
            let forms = StoredForm.allCases.filter { $0.stores(name) }.map(\.rawValue).joined(separator: ", ")
            throw Mistake(
                word.offset,
                "\(word.text) is not a stored form of \(name) (\(forms)); write a description on a line of its own")
        }
        self.form = form
        if let rest = words.first {
            throw Mistake(rest.offset, "unexpected text after the type; write it on a line of its own")
        }
    }

    /// Joins the words inside brackets, as in `[String: Int]` and `DECIMAL(10, 2)`.
    static func joinedInBrackets(_ words: some Collection<SourceFile.Word>) -> [SourceFile.Word] {
        var result: [SourceFile.Word] = []
        for word in words {
            if let last = result.last, self.depth(last.text) > 0 {
                result[result.count - 1].text += " " + word.text
            } else {
                result.append(word)
            }
        }
        return result
    }

    private static func depth(_ text: String) -> Int {
        text.utf8.count { "([<".utf8.contains($0) } - text.utf8.count { ")]>".utf8.contains($0) }
    }

    private static func isType(_ text: String) -> Bool {
        let scalars = text.unicodeScalars
        guard let first = scalars.first, let last = scalars.last, self.depth(text) == 0 else { return false }
        // A word in lowercase letters is prose.
        return !scalars.allSatisfy(\.properties.isLowercase)
            && (first.properties.isXIDStart || "_[`".unicodeScalars.contains(first))
            && (last.properties.isXIDContinue || "]>`?".unicodeScalars.contains(last))
            && scalars.allSatisfy { $0.properties.isXIDContinue || ".,:?<>[]`& ".unicodeScalars.contains($0) }
    }

    /// Returns the type of a value that would otherwise have another type. If the names are equal, the form stays.
    func applied(to type: SwiftType) -> SwiftType {
        if let form = self.form { return SwiftType(name: self.name, classes: form.classes, form: form) }
        if self.name == SwiftType.money.name { return .money }
        return SwiftType(name: self.name, classes: type.classes, form: self.name == type.name ? type.form : nil)
    }
}
