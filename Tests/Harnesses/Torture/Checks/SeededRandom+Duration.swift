package import TestSupport

extension SeededRandom {
    /// Returns a duration up to a limit. Short ones are more likely.
    package mutating func duration(upTo limit: Duration) -> Duration {
        limit / self.pick([1, 1, 4, 30]) * Double.random(in: 0...1, using: &self)
    }
}
