/// A value of the log's metadata in quotes, where it can neither end its line nor pass for another part of it.
package struct LogText: CustomStringConvertible, Sendable {
    package let description: String

    package init(_ text: String) { self.description = "\"" + Self.escaped(text, with: ["\"", "\\"]) + "\"" }

    /// Returns `true` if a text could be taken for quotes, for further `key=value`, or for the `[source]` after them.
    static func isAmbiguous(_ text: String) -> Bool {
        let scalars = text.unicodeScalars
        return scalars.first == "\"" || scalars.contains(where: Self.isInvisible)
            || scalars.contains { $0.properties.isWhitespace } && scalars.contains { $0 == "=" || $0 == "[" }
    }

    /// Writes invisible characters, and some others, as in a string literal.
    static func escaped(_ text: String, with others: [Unicode.Scalar] = []) -> String {
        var result = ""
        for scalar in text.unicodeScalars {
            if Self.isInvisible(scalar) || others.contains(scalar) {
                result += scalar.escaped(asASCII: true)
            } else {
                result.unicodeScalars.append(scalar)
            }
        }
        return result
    }

    /// Such characters end a line, change its direction, or control a terminal.
    private static func isInvisible(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.properties.generalCategory {
        case .control, .format, .lineSeparator, .paragraphSeparator: true
        default: false
        }
    }
}
