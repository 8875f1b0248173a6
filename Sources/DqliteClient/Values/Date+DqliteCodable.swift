import NIOCore

#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

/// A date is stored as TEXT in UTC, for example `2026-11-22 09:30:00` or `2026-11-22 09:30:00.25`.
///
/// `CURRENT_TIMESTAMP` has the same format, and SQLite's date functions accept it. The fraction has only as many digits
/// as the date needs, up to nine. The text of an earlier date always sorts first. SQLite can therefore compare and sort
/// such columns, and use their indexes.
///
/// SQLite sorts all text after every number, so a statement fails if it would store a date in a column that is declared
/// as INTEGER or REAL, or compare it with one. Declare the column as DATETIME, or use a form of ``DqliteForm``.
///
/// Decoding returns exactly the date that was stored, except for fractions of a nanosecond. A `Date` can contain such
/// fractions only within 97 days of 2001-01-01.
extension Date: DqliteDecodable, DqliteEncodable {
    /// Encodes the date as TEXT in UTC. The statement fails if the year is not between 0 and 9999.
    public func encode(into bindings: inout DqliteBindings) {
        bindings.append(dateText: DateText.text(of: self.timeIntervalSinceReferenceDate))
        bindings.noteLast(as: self.typedText(isPlain: true))
    }

    /// `JSONEncoder` computes the milliseconds in the same way.
    func typedText(isPlain: Bool) -> TypedText { .date(1000.0 * self.timeIntervalSince1970, isPlain: isPlain) }

    /// Decodes TEXT that begins with `YYYY-MM-DD`. A space or `T` and a time may follow, as `HH:MM`, `HH:MM:SS`, or
    /// `HH:MM:SS.S…`. The time may end with `Z` or an offset from UTC, such as `+02:00`.
    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Date {
        guard case .text(let range) = cell.content else { throw cell.mismatch(as: Date.self) }
        guard let interval = cell.memory.withBytes(in: range, { DateText.interval(of: $0) }) else {
            throw cell.mismatch(.outOfRange, as: Date.self)
        }
        return Date(timeIntervalSinceReferenceDate: interval)
    }
}

extension DqliteBindings {
    /// Appends the text of a date, which is `nil` if the year is out of range.
    mutating func append(dateText text: String?) {
        guard let text else { return self.appendInvalid("the year of a date must be between 0 and 9999") }
        self.append(.text(text))
    }
}

/// Converts between dates as text and seconds since the beginning of 2001.
enum DateText {
    /// Returns the text of a date, or `nil` if its year is not between 0 and 9999.
    static func text(of interval: Double) -> String? {
        guard abs(interval) < 1e12 else { return nil }
        let (seconds, nanoseconds) = self.shortest(interval)
        return self.text(seconds: seconds, nanoseconds: nanoseconds)
    }

    /// Returns the text of a date, or `nil` if its year is not between 0 and 9999.
    ///
    /// - Parameters:
    ///   - decimals: The minimum number of decimal places.
    ///   - separator: The character between the day and the time.
    static func text(
        seconds: Int64, nanoseconds: Int64 = 0, decimals: Int = 0, separator: Unicode.Scalar = " "
    ) -> String? {
        var (seconds, nanoseconds) = (seconds, nanoseconds)
        let day = seconds.quotient(by: 86400)
        seconds -= day * 86400
        let date = self.date(ofDay: day)
        guard (0...9999).contains(date.year) else { return nil }
        return String(unsafeUninitializedCapacity: 29) { buffer in
            var count = 0
            func append(_ number: Int64, digits: Int) {
                var rest = number
                for index in stride(from: count + digits - 1, through: count, by: -1) {
                    buffer[index] = UInt8(ascii: "0") + UInt8(rest % 10)
                    rest /= 10
                }
                count += digits
            }
            func append(_ separator: UInt8) {
                buffer[count] = separator
                count += 1
            }
            append(date.year, digits: 4)
            append(UInt8(ascii: "-"))
            append(date.month, digits: 2)
            append(UInt8(ascii: "-"))
            append(date.day, digits: 2)
            append(UInt8(ascii: separator))
            append(seconds / 3600, digits: 2)
            append(UInt8(ascii: ":"))
            append(seconds / 60 % 60, digits: 2)
            append(UInt8(ascii: ":"))
            append(seconds % 60, digits: 2)
            if nanoseconds > 0 || decimals > 0 {
                var digits = 9
                while nanoseconds % 10 == 0, digits > decimals {
                    nanoseconds /= 10
                    digits -= 1
                }
                append(UInt8(ascii: "."))
                append(nanoseconds, digits: digits)
            }
            return count
        }
    }

    /// Returns the number with the fewest decimal places that converts back to the same `Double`. For example, the
    /// fraction of 816946200.123 is exactly 123 ms, although a `Double` only approximates that number.
    private static func shortest(_ interval: Double) -> (seconds: Int64, nanoseconds: Int64) {
        let whole = interval.rounded(.down)
        var unit: Int64 = 1_000_000_000
        while true {
            var seconds = Int64(whole)
            var nanoseconds = Int64(((interval - whole) * (1e9 / Double(unit))).rounded()) * unit
            if nanoseconds == 1_000_000_000 {
                seconds += 1
                nanoseconds = 0
            }
            if unit == 1 || self.interval(seconds: seconds, nanoseconds: nanoseconds) == interval {
                return (seconds, nanoseconds)
            }
            unit /= 10
        }
    }

    /// Returns the `Double` that is closest to the interval.
    private static func interval(seconds: Int64, nanoseconds: Int64) -> Double {
        // A `Double` represents up to 2^53 nanoseconds exactly, so only the division rounds. For longer intervals, the
        // sum is less precise than the fraction, so rounding the fraction does not change the sum.
        guard abs(seconds) >= 9_007_199 else { return Double(seconds * 1_000_000_000 + nanoseconds) / 1e9 }
        return Double(seconds) + Double(nanoseconds) / 1e9
    }

    /// Parses a date, or returns `nil` if it is invalid.
    static func interval(of text: UnsafeRawBufferPointer) -> Double? {
        var position = 0
        func take(_ byte: UInt8) -> Bool {
            guard position < text.count, text[position] == byte else { return false }
            position += 1
            return true
        }
        func digit() -> Int64? {
            guard position < text.count, case UInt8(ascii: "0")...UInt8(ascii: "9") = text[position] else { return nil }
            position += 1
            return Int64(text[position - 1] - UInt8(ascii: "0"))
        }
        func number(digits: Int, in range: ClosedRange<Int64>) -> Int64? {
            var value: Int64 = 0
            for _ in 0..<digits {
                guard let digit = digit() else { return nil }
                value = value * 10 + digit
            }
            return range.contains(value) ? value : nil
        }
        /// Parses `HH:MM` and returns the time in seconds, or `nil` if it is invalid.
        func hoursAndMinutes() -> Int64? {
            guard let hour = number(digits: 2, in: 0...23), take(UInt8(ascii: ":")),
                let minute = number(digits: 2, in: 0...59)
            else { return nil }
            return hour * 3600 + minute * 60
        }
        guard let year = number(digits: 4, in: 0...9999), take(UInt8(ascii: "-")),
            let month = number(digits: 2, in: 1...12), take(UInt8(ascii: "-")),
            let day = number(digits: 2, in: 1...self.length(ofMonth: month, in: year))
        else { return nil }
        var seconds = (self.firstDay(ofMonth: month, in: year) + day - 1) * 86400
        var nanoseconds: Int64 = 0
        if take(UInt8(ascii: " ")) || take(UInt8(ascii: "T")) {
            guard let time = hoursAndMinutes() else { return nil }
            seconds += time
            if take(UInt8(ascii: ":")) {
                guard let second = number(digits: 2, in: 0...59) else { return nil }
                seconds += second
                if take(UInt8(ascii: ".")) {
                    var unit: Int64 = 1_000_000_000
                    while unit > 1, let digit = digit() {
                        unit /= 10
                        nanoseconds += digit * unit
                    }
                    // There must be at least one digit.
                    if unit == 1_000_000_000 { return nil }
                }
            }
            let isEast = take(UInt8(ascii: "+"))
            if isEast || take(UInt8(ascii: "-")) {
                guard let difference = hoursAndMinutes() else { return nil }
                seconds -= isEast ? difference : -difference
            } else {
                _ = take(UInt8(ascii: "Z"))
            }
        }
        return position == text.count ? self.interval(seconds: seconds, nanoseconds: nanoseconds) : nil
    }

    // MARK: Gregorian calendar
    //
    // Day 0 is 2001-01-01, the first day of a 400-year cycle of leap years.

    private static func isLeap(_ year: Int64) -> Bool { year % 4 == 0 && (year % 100 != 0 || year % 400 == 0) }

    static func length(ofMonth month: Int64, in year: Int64) -> Int64 {
        switch month {
        case 2: self.isLeap(year) ? 29 : 28
        case 4, 6, 9, 11: 30
        default: 31
        }
    }

    /// Returns the first day of a month, as the number of days since January 1, 2001.
    static func firstDay(ofMonth month: Int64, in year: Int64) -> Int64 {
        let years = year - 2001
        let leapDays = years.quotient(by: 4) - years.quotient(by: 100) + years.quotient(by: 400)
        return (1..<month).reduce(years * 365 + leapDays) { $0 + self.length(ofMonth: $1, in: year) }
    }

    static func date(ofDay day: Int64) -> (year: Int64, month: Int64, day: Int64) {
        let cycle = day.quotient(by: 146_097)
        var rest = day - cycle * 146_097
        // The last century of a cycle, and the last year of four, are one day longer than the others.
        let century = min(rest / 36524, 3)
        rest -= century * 36524
        let fourYears = rest / 1461
        rest -= fourYears * 1461
        let yearOfFour = min(rest / 365, 3)
        rest -= yearOfFour * 365
        let year = 2001 + cycle * 400 + century * 100 + fourYears * 4 + yearOfFour
        var month: Int64 = 1
        while rest >= self.length(ofMonth: month, in: year) {
            rest -= self.length(ofMonth: month, in: year)
            month += 1
        }
        return (year, month, rest + 1)
    }
}

extension Int64 {
    /// Returns the quotient, rounded down.
    func quotient(by divisor: Int64) -> Int64 {
        self >= 0 ? self / divisor : (self + 1) / divisor - 1
    }
}
