#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

/// A day of the Gregorian calendar, without a time or a time zone.
///
/// It is stored as TEXT such as `2026-11-22`, like `CURRENT_DATE` and the results of SQLite's `date()`. Its `Codable`
/// form is the same text.
public struct DqliteDay: Hashable, Comparable, Sendable, LosslessStringConvertible {
    /// The year, from 0 to 9999.
    public let year: Int
    /// The month, from 1 to 12.
    public let month: Int
    /// The day of the month, starting at 1.
    public let day: Int

    /// Creates a day, or returns `nil` if it does not exist or its year is not between 0 and 9999.
    public init?(year: Int, month: Int, day: Int) {
        guard (0...9999).contains(year), (1...12).contains(month),
            (1...DateText.length(ofMonth: Int64(month), in: Int64(year))).contains(Int64(day))
        else { return nil }
        self.year = year
        self.month = month
        self.day = day
    }

    /// Creates the day that contains a date in a time zone, or returns `nil` if its year is not between 0 and 9999.
    public init?(_ date: Date, in timeZone: TimeZone = .gmt) {
        guard abs(date.timeIntervalSinceReferenceDate) < 1e12 else { return nil }
        let seconds = Int64(date.timeIntervalSinceReferenceDate.rounded(.down))
        let day = DateText.date(ofDay: (seconds + Int64(timeZone.secondsFromGMT(for: date))).quotient(by: 86400))
        self.init(year: Int(day.year), month: Int(day.month), day: Int(day.day))
    }

    /// Parses `YYYY-MM-DD`, or returns `nil` if the text has another form or the day does not exist.
    public init?(_ text: String) {
        var text = text
        guard text.utf8.count == 10, let interval = text.withUTF8({ DateText.interval(of: .init($0)) }) else {
            return nil
        }
        self.init(Date(timeIntervalSinceReferenceDate: interval))
    }

    /// Returns the first moment of the day in a time zone.
    public func start(in timeZone: TimeZone = .gmt) -> Date {
        let midnight = Date(timeIntervalSinceReferenceDate: Double(self.seconds))
        // The clocks may change around midnight, so try the offsets of the previous and the next day.
        let candidates = [midnight - 86400, midnight, midnight + 86400]
            .map { midnight - Double(timeZone.secondsFromGMT(for: $0)) }.sorted()
        return candidates.first { $0 + Double(timeZone.secondsFromGMT(for: $0)) >= midnight } ?? candidates[2]
    }

    /// The day as `YYYY-MM-DD`.
    public var description: String { String(DateText.text(seconds: self.seconds)!.prefix(10)) }

    public static func < (left: DqliteDay, right: DqliteDay) -> Bool {
        (left.year, left.month, left.day) < (right.year, right.month, right.day)
    }

    /// The start of the day in UTC, in seconds since the beginning of 2001.
    private var seconds: Int64 {
        (DateText.firstDay(ofMonth: Int64(self.month), in: Int64(self.year)) + Int64(self.day) - 1) * 86400
    }
}

extension DqliteDay: DqliteDecodable, DqliteEncodable {
    /// Encodes the day as TEXT.
    public func encode(into bindings: inout DqliteBindings) {
        let text = self.description
        bindings.append(.text(text))
        bindings.noteLast(as: .day(text))
    }

    /// Decodes `YYYY-MM-DD`. Midnight in any time zone may follow, because many libraries store a day in that way. Any
    /// other time is an error.
    public static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> DqliteDay {
        guard cell.dataType == .text else { throw cell.mismatch(as: DqliteDay.self) }
        let text = try String.decode(from: cell)
        let time = text.dropFirst(11).prefix { !"+-Z".contains($0) }
        guard time.allSatisfy({ "0:.".contains($0) }), (try? Date.decode(from: cell)) != nil,
            let day = DqliteDay(String(text.prefix(10)))
        else { throw cell.mismatch(.outOfRange, as: DqliteDay.self) }
        return day
    }
}

extension DqliteDay: Codable {
    public init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        guard let day = DqliteDay(try container.decode(String.self)) else {
            throw DecodingError.dataCorruptedError(in: container, debugDescription: "expected a day as YYYY-MM-DD")
        }
        self = day
    }

    public func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(self.description)
    }
}
