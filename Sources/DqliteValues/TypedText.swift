#if canImport(FoundationEssentials)
    package import FoundationEssentials
#else
    package import Foundation
#endif

/// The meaning of a parameter, if its stored form is text that SQLite does not compare correctly everywhere.
package enum TypedText: Sendable {
    /// A `Decimal`, which SQLite's calculations and JSON contain as a number.
    case decimal(DecimalText)
    /// A `Date`, which JSON contains as this number of milliseconds since 1970. It is plain unless the program has
    /// named its form.
    case date(Double, isPlain: Bool)
    /// A day, which JSON contains as the same text.
    case day(String)
    /// A `UUID`, which JSON contains in uppercase.
    case uuid(UUID)
    /// A JSON array with the stored forms of these values.
    case list([TypedText])
    /// A JSON array with the JSON forms of values. The text is the array with their stored forms.
    indirect case array(String, first: TypedText)

    /// Whether a request marks the text as a date, so that the node keeps it away from INTEGER and REAL columns.
    package var isMarkedAsDate: Bool {
        switch self {
        case .date(_, let isPlain): isPlain
        case .day: true
        case .list(let elements): elements.contains(where: \.isMarkedAsDate)
        case .decimal, .uuid, .array: false
        }
    }

    /// The value as the library writes it into JSON.
    package var json: String {
        switch self {
        case .decimal(let number): number.text
        case .date(let milliseconds, _): "\(milliseconds)"
        case .day(let day): "\"\(day)\""
        case .uuid(let uuid): "\"\(uuid.uuidString)\""
        case .list(let elements): "[\(elements.map(\.json).joined(separator: ","))]"
        case .array(let text, _): text
        }
    }
}
