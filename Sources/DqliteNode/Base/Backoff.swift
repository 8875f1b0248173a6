/// The pauses between attempts, which double up to a limit.
package struct Backoff: Sendable {
    var first = Duration.milliseconds(50)
    var longest = Duration.seconds(1)

    /// The pauses for most purposes.
    package static let usual = Backoff()

    /// Returns the pause that follows `last`, or the first one if `last` is `nil`.
    func pause(after last: Duration?) -> Duration { min(last.map { $0 * 2 } ?? self.first, self.longest) }

    /// Repeats an attempt until it returns `true` or throws, or the task is canceled. The first follows `delay`.
    package func retry(after delay: Duration? = nil, _ attempt: () async throws -> Bool) async throws {
        var pause = self.pause(after: nil)
        if let delay { try await Task.sleep(for: delay) } else { try Task.checkCancellation() }
        while try await !attempt() {
            try await Task.sleep(for: pause)
            pause = self.pause(after: pause)
        }
    }

    /// Repeats a request to a storage for about 8 seconds, so that a brief outage does not end longer work.
    static func outlast<Value>(
        where isBrief: (any Error) -> Bool = { _ in true }, _ request: () async throws -> Value
    ) async throws -> Value {
        var (value, attempts): (Value?, Int) = (nil, 0)
        try await Self(first: .milliseconds(250), longest: .seconds(4)).retry {
            attempts += 1
            do {
                value = try await request()
                return true
            } catch {
                guard attempts < 6, isBrief(error) else { throw error }
                return false
            }
        }
        return value!
    }
}
