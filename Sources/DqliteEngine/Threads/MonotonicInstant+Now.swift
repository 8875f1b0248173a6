package import DqliteRaft

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Darwin
#endif

/// A time on the monotonic clock.
typealias Instant = MonotonicInstant

extension MonotonicInstant {
    /// The current time of a clock that ignores changes to the system time. The clock keeps running while the machine
    /// sleeps, so that leases expire.
    ///
    /// This does not use `ContinuousClock`, because the compiler does not know the size of its instants, so copying
    /// them is slow.
    package static var now: Self {
        let time = self.systemTime
        return Self(
            Duration(
                secondsComponent: Int64(time.tv_sec), attosecondsComponent: Int64(time.tv_nsec) * 1_000_000_000))
    }

    /// The ``nanoseconds`` of ``now``, without the slow arithmetic of `Duration`.
    static var nowInNanoseconds: Int64 {
        let time = self.systemTime
        return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
    }

    private static var systemTime: timespec {
        #if canImport(Darwin)
            let clock = CLOCK_MONOTONIC
        #else
            let clock = CLOCK_BOOTTIME
        #endif
        var time = timespec()
        clock_gettime(clock, &time)
        return time
    }

    /// The number of whole nanoseconds since the clock started.
    package var nanoseconds: Int64 {
        let (seconds, attoseconds) = self.sinceStart.components
        return seconds * 1_000_000_000 + attoseconds / 1_000_000_000
    }
}
