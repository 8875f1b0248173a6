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

    /// Returns the ID of a new cluster that is recovered from the data of this one.
    func recovered() -> ClusterID {
        ClusterID(created: self.created, number: max(1, self.number &+ UInt64.random(in: 1...1 << 32)))
    }
}
