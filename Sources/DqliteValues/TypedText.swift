#if canImport(FoundationEssentials)
    package import FoundationEssentials
#else
    package import Foundation
#endif

/// The meaning of a parameter, if its stored form is text that SQLite does not compare correctly everywhere.
package enum TypedText: Sendable {
    /// A `Decimal`, which SQLite's calculations and JSON contain as a number.
    case decimal(DecimalText)
    /// A `Date`, which JSON contains as this number of milliseconds since 1970.
    case date(Double)
    /// A day, which JSON contains as the same text.
    case day(String)
    /// A `UUID`, which JSON contains in uppercase.
    case uuid(UUID)
    /// A JSON array with the stored forms of these values.
    case list([TypedText])
    /// A JSON array with the JSON forms of values. The text is the array with their stored forms.
    indirect case array(String, first: TypedText)

    /// The value as the library writes it into JSON.
    package var json: String {
        switch self {
        case .decimal(let number): number.text
        case .date(let milliseconds): "\(milliseconds)"
        case .day(let day): "\"\(day)\""
        case .uuid(let uuid): "\"\(uuid.uuidString)\""
        case .list(let elements): "[\(elements.map(\.json).joined(separator: ","))]"
        case .array(let text, _): text
        }
    }
}
