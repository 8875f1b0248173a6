#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The name of the folder of a scheduled backup, such as `000042-2026-03-01T021500Z`.
///
/// Only the number says which of two backups is newer, because the system time can jump.
struct BackupName: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The position among the backups of the cluster.
    var number: Int
    /// The system time at which the backup was complete, in seconds since 1970.
    var time: Int

    /// The system time, in seconds since 1970.
    static var systemTime: Int {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return Int(time.tv_sec)
    }

    static func < (left: Self, right: Self) -> Bool { (left.number, left.time) < (right.number, right.time) }

    var description: String {
        func padded(_ number: some BinaryInteger, to width: Int = 2) -> String {
            String(repeating: "0", count: max(0, width - "\(number)".count)) + "\(number)"
        }
        var (seconds, parts) = (time_t(self.time), tm())
        gmtime_r(&seconds, &parts)
        let date = "\(padded(parts.tm_year + 1900, to: 4))-\(padded(parts.tm_mon + 1))-\(padded(parts.tm_mday))"
        let time = padded(parts.tm_hour) + padded(parts.tm_min) + padded(parts.tm_sec)
        return "\(padded(self.number, to: 6))-\(date)T\(time)Z"
    }
}

extension BackupName {
    /// Parses a name. Returns `nil` unless it is exactly a ``description``.
    init?(_ text: String) {
        let fields = text.split { "-TZ".contains($0) }.compactMap { Int($0) }
        guard fields.count == 5, fields[0] < 1 << 62, fields.dropFirst().allSatisfy({ $0 < 1_000_000 }) else {
            return nil
        }
        var parts = tm()
        (parts.tm_year, parts.tm_mon, parts.tm_mday) = (CInt(fields[1]) - 1900, CInt(fields[2]) - 1, CInt(fields[3]))
        let clock = CInt(fields[4])
        (parts.tm_hour, parts.tm_min, parts.tm_sec) = (clock / 10000, clock / 100 % 100, clock % 100)
        self.init(number: fields[0], time: Int(timegm(&parts)))
        guard self.description == text else { return nil }
    }
}
