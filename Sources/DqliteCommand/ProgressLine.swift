import Dispatch
import DqliteNode
import Synchronization

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// A line on standard error that shows the progress of a command until ``end()``. It appears only on a terminal.
final class ProgressLine: Sendable {
    private static let erase = "\r\u{1b}[K"

    let work: WorkProgress
    private let start = ContinuousClock.now
    /// Whether the line is in use. The mutex also keeps it apart from other output.
    private let isActive: Mutex<Bool>

    /// - Parameter title: The title of the first step.
    init(_ title: String) {
        self.work = WorkProgress(title)
        let terminal = getenv("TERM").map { String(cString: $0) }
        self.isActive = Mutex(isatty(STDERR_FILENO) == 1 && terminal != "dumb")
        self.draw()
    }

    /// Prints a line to standard output, which may be the same terminal.
    func print(_ line: String) {
        self.isActive.withLock { isActive in
            if isActive { Self.send(Self.erase) }
            Swift.print(line)
            // The line must survive if the command is killed.
            fflush(nil)
        }
    }

    /// Removes the line. Call this before the command prints its result or an error.
    func end() {
        self.isActive.withLock { isActive in
            if isActive { Self.send(Self.erase) }
            isActive = false
        }
    }

    private func draw() {
        self.isActive.withLock { isActive in
            guard isActive else { return }
            let seconds = (ContinuousClock.now - self.start).components.seconds
            // Turn off wrapping, because only the last row of a wrapped line could be erased.
            Self.send("\(Self.erase)\u{1b}[?7l[\(seconds) s] \(self.work.step)\u{1b}[?7h")
            DispatchQueue.global().asyncAfter(deadline: .now() + .milliseconds(200)) { self.draw() }
        }
    }

    private static func send(_ text: String) {
        // A job in the background must not overwrite the prompt of the shell.
        let foreground = tcgetpgrp(STDERR_FILENO)
        guard foreground <= 0 || foreground == getpgrp() else { return }
        _ = write(STDERR_FILENO, text, text.utf8.count)
    }
}
