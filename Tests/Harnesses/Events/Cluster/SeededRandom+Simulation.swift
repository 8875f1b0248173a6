import TestSupport

extension SeededRandom {
    /// Returns a random time in a range.
    mutating func time(in range: ClosedRange<VirtualTime>) -> VirtualTime {
        VirtualTime(
            microseconds: Int.random(
                in: range.lowerBound.microseconds...range.upperBound.microseconds, using: &self))
    }

    /// Returns `true` once in `count` calls on average, or never if `count` is zero.
    mutating func happens(onceIn count: Int) -> Bool { count > 0 && self.once(in: count) }
}
