import Dispatch
import DqliteClient
import DqliteNode
import Synchronization

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// Shows the step of a long command on standard error, with its rate and the time left, until ``end()``.
///
/// A terminal gets one line that changes. Anything else, such as the log of a job, gets a line every 10 seconds.
final class ProgressLine: Sendable {
    private struct State {
        var isActive = true
        /// When a line is next due. Until then, there is none on a terminal either.
        var due: ContinuousClock.Instant
        /// The current step, as it was first seen.
        var first: (step: WorkProgress.Step, time: ContinuousClock.Instant)?
    }

    /// The text before the cursor of the terminal.
    private enum Cursor { case lineBreak, progress, partOfLine }

    private static let erase = "\r\u{1b}[K"
    private static let interval = Duration.seconds(10)
    private static let isTerminal: Bool = isatty(STDERR_FILENO) == 1 && NodeCommand.environment["TERM"] != "dumb"
    /// The mutex also keeps the line apart from other output.
    private static let cursor = Mutex(Cursor.lineBreak)

    let work: WorkProgress
    private let start = ContinuousClock.now
    private let state: Mutex<State>

    /// - Parameters:
    ///   - title: The title of the first step.
    ///   - delay: How long a terminal shows nothing, for work that usually ends at once.
    init(_ title: String, after delay: Duration = .zero) {
        self.work = WorkProgress(title)
        self.state = Mutex(State(due: self.start + (Self.isTerminal ? delay : Self.interval)))
        self.draw()
    }

    /// Runs a closure that writes bytes to a stream. The line makes room for them, because even a pipe can lead to the
    /// terminal. It stays for large writes to a pipe or a file, since it would never be seen during a dump otherwise.
    static func makingRoom<Failure>(
        for bytes: [UInt8], on descriptor: CInt, _ write: () throws(Failure) -> Bool
    ) throws(Failure) -> Bool {
        guard self.isTerminal, let last = bytes.last else { return try write() }
        guard isatty(descriptor) == 1 else {
            // The reader of a pipe can pause for any time, so this write must not hold the lock.
            if bytes.count < 64 << 10 { self.removeLine() }
            return try write()
        }
        return try self.cursor.withLock { cursor throws(Failure) in
            if cursor == .progress { self.send(self.erase) }
            cursor = last == UInt8(ascii: "\n") ? .lineBreak : .partOfLine
            return try write()
        }
    }

    /// Prints a line to standard output.
    func print(_ line: String) { _ = try? StandardStreams.output(Array((line + "\n").utf8)) }

    /// Removes the line. Call this before the command prints its result or an error.
    func end() {
        if self.state.withLock({ exchange(&$0.isActive, with: false) }) { Self.removeLine() }
    }

    private static func removeLine() {
        self.cursor.withLock { cursor in
            guard cursor == .progress else { return }
            self.send(self.erase)
            cursor = .lineBreak
        }
    }

    /// Runs `body`, and meanwhile shows the work that it causes in a cluster.
    ///
    /// - Parameter step: Returns the title and the measure of that work, or `nil` to keep the current step.
    func following<Value, Members>(
        _ cluster: ClusterFlags<Members>, step: @escaping @Sendable (DqliteClusterStatus) -> (String, WorkMeasure?)?,
        during body: () async throws -> Value
    ) async rethrows -> Value {
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask {
                while true {
                    try await Task.sleep(for: .seconds(1))
                    // The work does not depend on this, and its client may lack the right to see the status.
                    let status = try? await cluster.withCluster { try await $0.briefStatus() }
                    guard let (title, measure) = status.flatMap(step) else { continue }
                    self.work.report(title, done: measure?.done ?? 0, of: measure?.total ?? 0)
                }
            }
            defer { group.cancelAll() }
            return try await body()
        }
    }

    /// Returns a step as one line, with its progress since an earlier time.
    static func text(of step: WorkProgress.Step, since earlier: WorkProgress.Step, _ time: Duration) -> String {
        let measure = WorkMeasure(done: step.done, total: step.total, gain: step.done - earlier.done, in: time)
        let rate: String? = measure.rate.map { step.amount(Int($0)) + "/s" }
        return ["\(step)", rate, measure.timeLeft].compactMap(\.self).joined(separator: ", ")
    }

    private func draw() {
        let (step, now) = (self.work.step, ContinuousClock.now)
        self.state.withLock { state in
            guard state.isActive else { return }
            DispatchQueue.global().asyncAfter(deadline: .now() + .milliseconds(200)) { self.draw() }
            if state.first?.step.title != step.title || state.first?.step.done ?? 0 > step.done {
                state.first = (step, now)
            }
            guard now >= state.due, let first = state.first else { return }
            let seconds: Int64 = (now - self.start).components.seconds
            let line = "[\(seconds) s] " + Self.text(of: step, since: first.step, now - first.time)
            guard Self.isTerminal else {
                state.due = now + Self.interval
                return StandardStreams.report(line)
            }
            Self.cursor.withLock { cursor in
                // Turn off wrapping, because only the last row of a wrapped line could be erased.
                if cursor != .partOfLine, Self.send("\(Self.erase)\u{1b}[?7l\(line)\u{1b}[?7h") { cursor = .progress }
            }
        }
    }

    @discardableResult private static func send(_ text: String) -> Bool {
        // A job in the background must not overwrite the prompt of the shell.
        let foreground = tcgetpgrp(STDERR_FILENO)
        return (foreground <= 0 || foreground == getpgrp()) && write(STDERR_FILENO, text, text.utf8.count) > 0
    }
}
