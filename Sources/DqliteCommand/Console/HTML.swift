/// Markup in which each interpolated string stays text.
struct HTML: ExpressibleByStringInterpolation, Sendable {
    struct StringInterpolation: StringInterpolationProtocol {
        var markup = ""

        init(literalCapacity: Int, interpolationCount: Int) {}

        mutating func appendLiteral(_ literal: String) { self.markup += literal }
        mutating func appendInterpolation(_ html: HTML) { self.markup += html.markup }
        mutating func appendInterpolation(_ parts: [HTML]) { for part in parts { self.markup += part.markup } }

        mutating func appendInterpolation(text: String) {
            for scalar in Terminal.safe(text).unicodeScalars {
                self.markup += "<>&\"'".unicodeScalars.contains(scalar) ? "&#\(scalar.value);" : String(scalar)
            }
        }
    }

    let markup: String

    init(stringLiteral markup: String) { self.markup = markup }
    init(stringInterpolation: StringInterpolation) { self.markup = stringInterpolation.markup }
}
