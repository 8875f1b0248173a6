import NIOCore

#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

/// Forms for ``DqliteStored``: cents, and those in which other libraries and SQLite's functions store dates and UUIDs.
///
/// All dates are written in UTC, and their years must be between 0 and 9999 if they are text. Each text form decodes
/// all text that `Date` decodes, and each UUID form decodes everything that `UUID` decodes.
public enum DqliteForm {
    /// The text of a plain `Date`, for an INTEGER or REAL column that already contains such text. A node refuses a
    /// plain `Date` there.
    public enum DateAsText: DqliteStoredForm {
        public static func encode(_ value: Date, into bindings: inout DqliteBindings) {
            bindings.append(value, as: DateText.text(of: value.timeIntervalSinceReferenceDate))
        }

        public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Date { try cell.date() }
    }

    /// `2026-11-22 09:30:00.250`, as in GRDB and SQLite's `strftime('%Y-%m-%d %H:%M:%f')`. Rounds to milliseconds.
    public enum DateMilliseconds: DqliteStoredForm {
        public static func encode(_ value: Date, into bindings: inout DqliteBindings) {
            bindings.append(value, as: value.text(withMilliseconds: true, separator: " "))
        }

        public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Date { try cell.date() }
    }

    /// `2026-11-22 09:30:00.25+00:00`, as go-dqlite and go-sqlite3 store a time in UTC.
    ///
    /// A `Date` is precise to about a tenth of a microsecond. A row with nanoseconds, or with another offset, is
    /// decoded, but its text differs from that of the decoded date.
    public enum DateOffset: DqliteStoredForm {
        public static func encode(_ value: Date, into bindings: inout DqliteBindings) {
            bindings.append(value, as: DateText.text(of: value.timeIntervalSinceReferenceDate).map { $0 + "+00:00" })
        }

        public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Date { try cell.date() }
    }

    /// `2026-11-22T09:30:00Z`, as in `ISO8601DateFormatter` and Go's `time.RFC3339`. Omits fractions of a second.
    public enum DateISO8601: DqliteStoredForm {
        public static func encode(_ value: Date, into bindings: inout DqliteBindings) {
            bindings.append(value, as: value.text(withMilliseconds: false, separator: "T").map { $0 + "Z" })
        }

        public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Date { try cell.date() }
    }

    /// `2026-11-22T09:30:00.250Z`, as in JavaScript's `toISOString()`. Rounds to milliseconds.
    public enum DateISO8601Milliseconds: DqliteStoredForm {
        public static func encode(_ value: Date, into bindings: inout DqliteBindings) {
            bindings.append(value, as: value.text(withMilliseconds: true, separator: "T").map { $0 + "Z" })
        }

        public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Date { try cell.date() }
    }

    /// `2026-11-22`, as in `CURRENT_DATE` and SQLite's `date()`. Omits the time. See also ``DqliteDay``.
    public enum DateDay: DqliteStoredForm {
        public static func encode(_ value: Date, into bindings: inout DqliteBindings) {
            bindings.append(value, as: DqliteDay(value)?.description)
        }

        public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Date { try cell.date() }
    }

    /// An INTEGER with the seconds since 1970, as in SQLite's `unixepoch()`. Rounds down.
    public enum UnixSeconds: DqliteStoredForm {
        public static func encode(_ value: Date, into bindings: inout DqliteBindings) {
            bindings.append(time: Int64(exactly: value.timeIntervalSince1970.rounded(.down)))
        }

        public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Date {
            Date(timeIntervalSince1970: try cell.time())
        }
    }

    /// An INTEGER with the milliseconds since 1970, as in JavaScript's `getTime()`. Rounds down.
    public enum UnixMilliseconds: DqliteStoredForm {
        public static func encode(_ value: Date, into bindings: inout DqliteBindings) {
            bindings.append(time: Int64(exactly: (value.timeIntervalSince1970 * 1000).rounded(.down)))
        }

        public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Date {
            let milliseconds = try cell.time()
            let date = Date(timeIntervalSince1970: milliseconds / 1000)
            guard date.timeIntervalSince1970 * 1000 < milliseconds else { return date }
            // The nearest date is slightly earlier, and would be encoded as the previous millisecond.
            return date + max(date.timeIntervalSince1970.ulp, date.timeIntervalSinceReferenceDate.ulp)
        }
    }

    /// A REAL with the seconds since 1970, as in `timeIntervalSince1970` and SQLite's `unixepoch('subsec')`.
    public enum UnixReal: DqliteStoredForm {
        public static func encode(_ value: Date, into bindings: inout DqliteBindings) {
            let seconds = value.timeIntervalSince1970
            bindings.append(time: seconds.isFinite ? seconds : nil)
        }

        public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Date {
            Date(timeIntervalSince1970: try cell.time())
        }
    }

    /// A REAL with the Julian day number, as in SQLite's `julianday()`. Rounds to milliseconds.
    public enum JulianDay: DqliteStoredForm {
        /// The milliseconds between the start of day 0 and the beginning of 2001.
        private static let offset = 2_451_910.5 * 86_400_000

        public static func encode(_ value: Date, into bindings: inout DqliteBindings) {
            bindings.append(time: value.milliseconds.map { (Double($0) + Self.offset) / 86_400_000 })
        }

        public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Date {
            Date(timeIntervalSinceReferenceDate: ((try cell.time() * 86_400_000).rounded() - Self.offset) / 1000)
        }
    }

    /// A BLOB with 16 bytes, as in GRDB.
    public enum UUIDBlob: DqliteStoredForm {
        public static func encode(_ value: UUID, into bindings: inout DqliteBindings) {
            bindings.append(.blob(withUnsafeBytes(of: value.uuid) { ByteBuffer(bytes: $0) }))
            bindings.noteLast(as: .uuid(value))
        }

        public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> UUID {
            try UUID.decode(from: cell)
        }
    }

    /// TEXT in uppercase, as in `UUID.uuidString`.
    public enum UUIDUppercase: DqliteStoredForm {
        public static func encode(_ value: UUID, into bindings: inout DqliteBindings) {
            bindings.append(.text(value.uuidString))
        }

        public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> UUID {
            try UUID.decode(from: cell)
        }
    }
}

extension Date {
    /// The nearest number of milliseconds since the beginning of 2001, or `nil` if it is out of range.
    fileprivate var milliseconds: Int64? {
        // `DateFormatter` rounds in this order, which matters for a date halfway between two milliseconds.
        let milliseconds = (self.timeIntervalSince1970 * 1000 + 0.5).rounded(.down)
        return Int64(exactly: milliseconds - Date.timeIntervalBetween1970AndReferenceDate * 1000)
    }

    /// Returns the text of the nearest millisecond, or `nil` if the year is not between 0 and 9999.
    fileprivate func text(withMilliseconds: Bool, separator: Unicode.Scalar) -> String? {
        guard abs(self.timeIntervalSinceReferenceDate) < 1e12, let milliseconds = self.milliseconds else { return nil }
        let seconds = milliseconds.quotient(by: 1000)
        guard withMilliseconds else { return DateText.text(seconds: seconds, separator: separator) }
        return DateText.text(
            seconds: seconds, nanoseconds: (milliseconds - seconds * 1000) * 1_000_000, decimals: 3,
            separator: separator)
    }
}

extension DqliteBindings {
    /// Appends the text of a date, which is `nil` if the year is out of range.
    fileprivate mutating func append(_ date: Date, as text: String?) {
        self.append(dateText: text)
        self.noteLast(as: date.typedText(isPlain: false))
    }

    /// Appends a date as a number, which is `nil` if the date is out of range.
    fileprivate mutating func append(time: (some DqliteEncodable)?) {
        guard let time else { return self.appendInvalid("the date is too far in the past or future") }
        self.append(time)
    }
}

extension DqliteCell {
    fileprivate func date() throws(DqliteDecodingError) -> Date { try Date.decode(from: self) }

    /// Returns the number that represents a date. A TEXT column stores that number as text.
    fileprivate func time() throws(DqliteDecodingError) -> Double {
        let number: Double? =
            switch self.content {
            case .integer(let value): Double(value)
            case .real(let value): value
            case .text: Double(try String.decode(from: self))
            case .null, .blob: throw self.mismatch(as: Date.self)
            }
        guard let number, abs(number) < 1e19 else { throw self.mismatch(.outOfRange, as: Date.self) }
        return number
    }
}
