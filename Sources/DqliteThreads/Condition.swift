#if canImport(Glibc)
    public import Glibc
#elseif canImport(Musl)
    public import Musl
#else
    public import Darwin
#endif

/// A lock with a condition variable. (`Mutex` in `Synchronization` has none.)
///
/// This module's types are `@usableFromInline`, so that their functions can be inlined into other modules' hot paths.
///
/// @unchecked: the pointers never change, and several threads may use a pthread object.
@usableFromInline
package final class Condition: @unchecked Sendable {
    @usableFromInline let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
    @usableFromInline let condition = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)

    package init() {
        self.mutex.initialize(to: pthread_mutex_t())
        self.condition.initialize(to: pthread_cond_t())
        pthread_mutex_init(self.mutex, nil)
        #if canImport(Darwin)
            pthread_cond_init(self.condition, nil)
        #else
            // Use the monotonic clock, because the default clock jumps when the system time is set.
            var attributes = pthread_condattr_t()
            pthread_condattr_init(&attributes)
            pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
            pthread_cond_init(self.condition, &attributes)
            pthread_condattr_destroy(&attributes)
        #endif
    }

    deinit {
        pthread_cond_destroy(self.condition)
        pthread_mutex_destroy(self.mutex)
        self.condition.deallocate()
        self.mutex.deallocate()
    }

    @inlinable package func lock() { pthread_mutex_lock(self.mutex) }

    @inlinable package func unlock() { pthread_mutex_unlock(self.mutex) }

    @inlinable package func withLock<Result>(_ body: () -> Result) -> Result {
        self.lock()
        defer { self.unlock() }
        return body()
    }

    /// Wakes one waiting thread.
    @inlinable package func signal() { pthread_cond_signal(self.condition) }

    /// Wakes all waiting threads.
    @inlinable package func broadcast() { pthread_cond_broadcast(self.condition) }

    /// Releases the lock, waits for a signal, and acquires the lock again. May return without a signal.
    @inlinable package func wait() { pthread_cond_wait(self.condition, self.mutex) }

    /// Like ``wait()``, but waits for at most `duration`.
    ///
    /// - Returns: `false` if the wait has timed out.
    @usableFromInline package func wait(atMost duration: Duration) -> Bool {
        guard duration > .zero else { return false }
        let (seconds, attoseconds) = duration.components
        let nanoseconds = Int(attoseconds / 1_000_000_000)
        // Limit the time to ten years, so that the sum below cannot overflow.
        let wholeSeconds = Int(min(seconds, 315_360_000))
        var time = timespec()
        #if canImport(Darwin)
            time.tv_sec = wholeSeconds
            time.tv_nsec = nanoseconds
            return pthread_cond_timedwait_relative_np(self.condition, self.mutex, &time) == 0
        #else
            clock_gettime(CLOCK_MONOTONIC, &time)
            let sum = Int(time.tv_nsec) + nanoseconds
            time.tv_sec += wholeSeconds + sum / 1_000_000_000
            time.tv_nsec = sum % 1_000_000_000
            return pthread_cond_timedwait(self.condition, self.mutex, &time) == 0
        #endif
    }
}
