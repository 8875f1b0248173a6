/// Growing pauses with random jitter, so that clients that failed at the same time do not all retry at the same time.
struct Backoff: Sendable {
    /// The longest pause, so that no setting can cause an overflow.
    private static let longest = Duration.seconds(86_400)

    private let policy: DqliteClientConfiguration.RetryPolicy
    private var base: Duration

    init(_ policy: DqliteClientConfiguration.RetryPolicy) {
        self.policy = policy
        self.base = min(policy.initialBackoff, Self.longest)
    }

    /// Returns the next pause, which is 50 to 100 percent of the current backoff.
    mutating func next(using random: inout some RandomNumberGenerator) -> Duration {
        defer {
            let grown = self.base * min(self.policy.backoffMultiplier, 1e6)
            self.base = min(self.policy.maximumBackoff, grown, Self.longest)
        }
        return Self.jittered(self.base, using: &random)
    }

    /// Returns a random duration from 50 to 100 percent of `duration`.
    static func jittered(_ duration: Duration, using random: inout some RandomNumberGenerator) -> Duration {
        min(duration, Self.longest) * Double.random(in: 0.5...1, using: &random)
    }
}
