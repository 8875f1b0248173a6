/// How a column stores a `Date`, a `UUID`, a `Decimal`, or a `Codable` value. The raw value is its name in settings.
enum StoredForm: String, CaseIterable, Sendable {
    /// The form that `Date`, `UUID`, and `Decimal` have without a setting.
    case standard
    case milliseconds, offset, iso8601, day
    case iso8601Milliseconds = "iso8601-milliseconds"
    case unixSeconds = "unix-seconds"
    case unixMilliseconds = "unix-milliseconds"
    case unixReal = "unix-real"
    case julianDay = "julian-day"
    case blob, uppercase
    case cents
    case json

    /// Returns `true` if values of a Swift type can have this form.
    func stores(_ type: String) -> Bool {
        switch self {
        case .json: true
        case .standard: type == "Date" || type == "UUID" || type == "Decimal"
        case .blob, .uppercase: type == "UUID"
        case .cents: type == "Decimal"
        default: type == "Date"
        }
    }

    var classes: StorageClasses {
        switch self {
        case .unixSeconds, .unixMilliseconds, .cents: .integer
        case .unixReal, .julianDay: .number
        case .blob: .blob
        default: .text
        }
    }

    /// Returns `true` if SQLite can compare values of the same Swift type in the two forms.
    func compares(with other: StoredForm) -> Bool {
        let groups: [Set<StoredForm>] = [
            [.standard, .milliseconds, .offset, .day], [.iso8601, .iso8601Milliseconds, .day],
            [.unixSeconds, .unixReal],
        ]
        return self == other || self == .json || other == .json || groups.contains { $0.isSuperset(of: [self, other]) }
    }

    /// Returns the type in `DqliteClient` that stores a Swift type in this form, or `nil` if the Swift type
    /// does this itself.
    func wrapper(of type: String) -> String? {
        let form: String
        switch self {
        case .standard: return nil
        case .json: return "DqliteJSON<\(type)>"
        case .milliseconds: form = "DateMilliseconds"
        case .offset: form = "DateOffset"
        case .iso8601: form = "DateISO8601"
        case .iso8601Milliseconds: form = "DateISO8601Milliseconds"
        case .day: form = "DateDay"
        case .unixSeconds: form = "UnixSeconds"
        case .unixMilliseconds: form = "UnixMilliseconds"
        case .unixReal: form = "UnixReal"
        case .julianDay: form = "JulianDay"
        case .blob: form = "UUIDBlob"
        case .uppercase: form = "UUIDUppercase"
        case .cents: form = "Cents"
        }
        return "DqliteStored<DqliteForm.\(form)>"
    }
}
