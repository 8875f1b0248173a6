/// A reading of a monotonic clock. Callers provide it, because this module does not read clocks.
@usableFromInline
package struct MonotonicInstant: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The time since the clock's origin.
    @usableFromInline package var sinceStart: Duration

    @inlinable package init(_ sinceStart: Duration) { self.sinceStart = sinceStart }

    @inlinable package static func < (one: Self, other: Self) -> Bool { one.sinceStart < other.sinceStart }
    @inlinable package static func + (instant: Self, duration: Duration) -> Self { Self(instant.sinceStart + duration) }
    @inlinable package static func - (one: Self, other: Self) -> Duration { one.sinceStart - other.sinceStart }

    @usableFromInline package var description: String { "\(self.sinceStart)" }
}
