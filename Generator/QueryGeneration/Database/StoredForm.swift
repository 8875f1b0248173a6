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

    /// Returns the form of a stored date, or `nil` if it has none of them.
    static func ofDate(_ classes: StorageClasses, _ text: String) -> StoredForm? {
        if classes.isSubset(of: .number), let number = Double(text) {
            if (2_000_000..<3_000_000).contains(number) { return .julianDay }
            return number > 1e11 ? .unixMilliseconds : classes == .integer ? .unixSeconds : .unixReal
        }
        let shape = String(text.map { $0.isNumber ? "0" : $0 })
        if shape == "0000-00-00" { return .day }
        if shape == "0000-00-00 00:00:00.000" { return .milliseconds }
        if shape == "0000-00-00T00:00:00Z" { return .iso8601 }
        if shape == "0000-00-00T00:00:00.000Z" { return .iso8601Milliseconds }
        guard shape.hasPrefix("0000-00-00 00:00:00") else { return nil }
        return shape.hasSuffix("+00:00") ? .offset : shape.dropFirst(20).allSatisfy { $0 == "0" } ? .standard : nil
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
