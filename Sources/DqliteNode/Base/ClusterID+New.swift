import DqliteRaft

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

extension ClusterID {
    /// Creates the ID of a new cluster.
    static func new() -> ClusterID {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return ClusterID(
            created: UInt64(max(1, time.tv_sec * 1000 + time.tv_nsec / 1_000_000)),
            number: UInt64.random(in: 1...UInt64(Int64.max)))
    }

    /// The bits of the number that are zero if the cluster began without data. Any other cluster, including those that
    /// releases up to 0.8.0 have created, has such a number once in 16 million times, which costs only a warning.
    private static let emptyMark: UInt64 = 0xff_ffff

    /// Creates the ID of a new cluster that has no data.
    static func newEmpty() -> ClusterID {
        let id = Self.new()
        return ClusterID(created: id.created, number: max(id.number, Self.emptyMark + 1) & ~Self.emptyMark)
    }

    /// Whether the cluster began without data, rather than with an import or a recovery.
    var beganEmpty: Bool { self.number & Self.emptyMark == 0 }

    /// Each recovery adds 1 to this, so it is the same for all clusters that were recovered from the same one. Releases
    /// up to 0.8.0 have left it to chance.
    var generation: UInt8 { UInt8(truncatingIfNeeded: self.number) }

    /// Returns the ID of a new cluster that is recovered from the data of this one.
    func recovered() -> ClusterID {
        ClusterID(created: self.created, number: max(1, self.number &+ (UInt64.random(in: 0..<1 << 32) << 8 | 1)))
    }
}
