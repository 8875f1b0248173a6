import Synchronization

/// The current step of a long operation, which another thread can show.
package final class WorkProgress: Sendable {
    package struct Step: Hashable, Sendable, CustomStringConvertible {
        package var title: String
        /// The number of bytes or rows that are done.
        package var done = 0
        /// The expected number, or zero if it is not known.
        package var total = 0
        package var countsRows = false

        /// One line without control characters, such as `Reading "shop": 45% of 120 MiB`.
        package var description: String {
            guard self.total > 0 || self.done > 0 else { return self.title.printable }
            guard self.total > 0 else { return "\(self.title.printable): \(self.amount(self.done))" }
            return "\(self.title.printable): \(min(100, self.done * 100 / self.total))% of \(self.amount(self.total))"
        }

        /// Returns a number with the unit of this step.
        package func amount(_ count: Int) -> String {
            if self.countsRows { return "\(count) rows" }
            return count < 10 << 20 ? "\((count + 1023) >> 10) KiB" : "\(count >> 20) MiB"
        }
    }

    private struct Source { var step: @Sendable () -> Step }

    private let source: Mutex<Source>

    /// - Parameter title: The title of the first step.
    package init(_ title: String = "") { self.source = Mutex(Source { Step(title: title) }) }

    /// The current step. This may block on disk I/O.
    package var step: Step { self.source.withLock { $0 }.step() }

    package func report(_ title: String, done: Int = 0, of total: Int = 0, countsRows: Bool = false) {
        self.follow { Step(title: title, done: done, total: total, countsRows: countsRows) }
    }

    /// Lets a closure find out the current step, for work that cannot report it.
    func follow(_ step: @escaping @Sendable () -> Step) { self.source.withLock { $0 = Source(step: step) } }
}
