import Synchronization

/// The current step of a long operation, which another thread can show.
package final class WorkProgress: Sendable {
    package struct Step: Hashable, Sendable, CustomStringConvertible {
        var title: String
        /// The number of bytes that are done.
        var done = 0
        /// The expected number of bytes, or zero if the step has no measure.
        var total = 0

        /// One line without control characters, such as `Reading "shop": 45% of 120 MiB`.
        package var description: String {
            guard self.total > 0 else { return self.title.printable }
            let size = self.total < 10 << 20 ? "\((self.total + 1023) >> 10) KiB" : "\(self.total >> 20) MiB"
            return "\(self.title.printable): \(min(100, self.done * 100 / self.total))% of \(size)"
        }
    }

    private struct Source { var step: @Sendable () -> Step }

    private let source: Mutex<Source>

    /// - Parameter title: The title of the first step.
    package init(_ title: String = "") { self.source = Mutex(Source { Step(title: title) }) }

    /// The current step. This may block on disk I/O.
    package var step: Step { self.source.withLock { $0 }.step() }

    package func report(_ title: String, done: Int = 0, of total: Int = 0) {
        self.follow { Step(title: title, done: done, total: total) }
    }

    /// Lets a closure find out the current step, for work that cannot report it.
    func follow(_ step: @escaping @Sendable () -> Step) { self.source.withLock { $0 = Source(step: step) } }
}
