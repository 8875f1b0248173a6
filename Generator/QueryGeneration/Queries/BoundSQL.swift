/// The text of a statement, with the value that each of its parameters receives.
struct BoundSQL {
    let sql: SQLText
    /// The index among the values of the function, by token.
    let values: [Int: Int]

    /// - Parameter values: The index of the value for each parameter in the text, in order.
    init(_ text: String, values: [Int]) {
        self.sql = SQLText(text)
        self.values = Dictionary(uniqueKeysWithValues: zip(self.sql.parameters, values))
    }

    /// Returns the text with `?1` for the first value, and so on. Parameters keep these numbers if others are omitted.
    func numbered(omitting isOmitted: (Int) -> Bool = { _ in false }) -> String {
        self.sql.text { token in isOmitted(token) ? "" : self.values[token].map { "?\($0 + 1)" } }
    }
}
