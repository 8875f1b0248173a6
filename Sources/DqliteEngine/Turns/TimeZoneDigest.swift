#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Darwin
#endif

/// Identifies the time zone with which SQLite computes `localtime` and `utc` in this process (rule 86).
///
/// It covers the offsets, and not the name, because two machines can have different rules for one name.
enum TimeZoneDigest {
    /// The digest of this process, which is never zero.
    static let own: UInt64 = Self.digest { seconds in
        var (time, parts) = (time_t(seconds), tm())
        return localtime_r(&time, &parts) == nil ? 0 : parts.tm_gmtoff
    }

    /// Returns a hash of the offset from UTC in 1970, and of each change until 2038. SQLite maps all other years to
    /// these.
    static func digest(offset: (_ seconds: Int) -> Int) -> UInt64 {
        let week: Int = 7 * 86_400
        var hash: UInt64 = 0xcbf2_9ce4_8422_2325
        func add(_ number: Int) { hash = (hash ^ UInt64(truncatingIfNeeded: number)) &* 0x100_0000_01b3 }
        var (time, current) = (0, offset(0))
        add(current)
        while time < Int(Int32.max) - week {
            var next: Int = time + week
            if offset(next) != current {
                while next - time > 1 {
                    let middle: Int = (time + next) / 2
                    if offset(middle) == current { time = middle } else { next = middle }
                }
                current = offset(next)
                add(next)
                add(current)
            }
            time = next
        }
        return max(1, hash)
    }
}
