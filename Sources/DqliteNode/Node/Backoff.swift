/// The pauses between attempts, which double up to a limit.
struct Backoff: Sendable {
    var first = Duration.milliseconds(50)
    var longest = Duration.seconds(1)

    /// Returns the pause that follows `last`, or the first one if `last` is `nil`.
    func pause(after last: Duration?) -> Duration { min(last.map { $0 * 2 } ?? self.first, self.longest) }

    /// Repeats an attempt until it returns `true` or throws, or the task is canceled.
    func retry(_ attempt: () async throws -> Bool) async throws {
        var pause = self.pause(after: nil)
        try Task.checkCancellation()
        while try await !attempt() {
            try await Task.sleep(for: pause)
            pause = self.pause(after: pause)
        }
    }
}
