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
    static var systemTime: Int { Int(DqliteBackupTime.now.milliseconds / 1000) }

    static func < (left: Self, right: Self) -> Bool { (left.number, left.time) < (right.number, right.time) }

    var description: String {
        let time = DqliteBackupTime(milliseconds: Int64(self.time) * 1000).description
        let (date, clock) = (time.prefix { $0 != "T" }, time.drop { $0 != "T" }.prefix(9).filter { $0 != ":" })
        return "\(padded(self.number, to: 6))-\(date)\(clock)Z"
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
        parts.tm_year = CInt(fields[1]) - 1900
        parts.tm_mon = CInt(fields[2]) - 1
        parts.tm_mday = CInt(fields[3])
        let clock = CInt(fields[4])
        parts.tm_hour = clock / 10000
        parts.tm_min = clock / 100 % 100
        parts.tm_sec = clock % 100
        self.init(number: fields[0], time: Int(timegm(&parts)))
        guard self.description == text else { return nil }
    }
}
