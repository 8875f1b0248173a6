#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// A time in a continuous backup, according to the system clock of the node that was the leader.
public struct DqliteBackupTime: Hashable, Comparable, Sendable, LosslessStringConvertible {
    /// Milliseconds since 1970.
    public var milliseconds: Int64

    /// Creates a time from milliseconds since 1970.
    public init(milliseconds: Int64) { self.milliseconds = milliseconds }

    /// Parses a date and a time with its zone, such as `2026-03-01T02:15:00Z` or `2026-03-01 03:15+01:00`.
    public init?(_ text: String) {
        let pattern =
            #/(?i)(\d{4})-(\d\d)-(\d\d)[T ](\d\d):(\d\d)(?::(\d\d)(?:[.,](\d+))?)? ?(?:Z|UTC|([+-])(\d\d):?(\d\d)?)/#
        guard let match = text.trimmed.wholeMatch(of: pattern.asciiOnlyDigits()) else { return nil }
        func number(_ digits: Substring?) -> CInt { digits.flatMap { CInt($0) } ?? 0 }
        var parts = tm()
        parts.tm_year = number(match.1) - 1900
        parts.tm_mon = number(match.2) - 1
        parts.tm_mday = number(match.3)
        parts.tm_hour = number(match.4)
        parts.tm_min = number(match.5)
        parts.tm_sec = number(match.6)
        let written = [parts.tm_mon, parts.tm_mday, parts.tm_hour, parts.tm_min, parts.tm_sec]
        // The call turns an impossible date into another one.
        let seconds = Int64(timegm(&parts))
        guard written == [parts.tm_mon, parts.tm_mday, parts.tm_hour, parts.tm_min, parts.tm_sec],
            number(match.9) < 24, number(match.10) < 60
        else { return nil }
        let offset = Int64(number(match.9) * 3600 + number(match.10) * 60) * (match.8 == "-" ? -1 : 1)
        self.milliseconds = (seconds - offset) * 1000 + Int64(number(((match.7 ?? "") + "000").prefix(3)))
    }

    /// The system time.
    public static var now: Self {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return Self(milliseconds: Int64(time.tv_sec) * 1000 + Int64(time.tv_nsec) / 1_000_000)
    }

    public static func < (left: Self, right: Self) -> Bool { left.milliseconds < right.milliseconds }

    /// The time in UTC, such as `2026-03-01T02:15:00.000Z`.
    public var description: String {
        let rest = (self.milliseconds % 1000 + 1000) % 1000
        var (seconds, parts) = (time_t(self.milliseconds / 1000 - (self.milliseconds % 1000 < 0 ? 1 : 0)), tm())
        gmtime_r(&seconds, &parts)
        let date = [padded(parts.tm_year + 1900, to: 4), padded(parts.tm_mon + 1), padded(parts.tm_mday)]
        let time = [parts.tm_hour, parts.tm_min, parts.tm_sec].map { padded($0) }
        return "\(date.joined(separator: "-"))T\(time.joined(separator: ":")).\(padded(rest, to: 3))Z"
    }
}

/// Returns a number with zeros before it.
func padded(_ number: some BinaryInteger, to width: Int = 2) -> String {
    let digits = String(number)
    return String(repeating: "0", count: max(0, width - digits.utf8.count)) + digits
}
