#if canImport(Darwin)
    internal import Darwin
#elseif canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#endif

/// The standard error of a program that runs the generator.
package enum ErrorOutput {
    // These are safe because only a program with a single generation calls `reportCrashes`. Otherwise, they are never
    // written.
    nonisolated(unsafe) private static var reportsCrashes = false
    nonisolated(unsafe) private static var place: (file: SourceFile, offset: Int)?

    package static func report(_ message: some CustomStringConvertible) {
        var rest = Array("\(message)\n".utf8)[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { write(STDERR_FILENO, $0.baseAddress, $0.count) }
            guard count > 0 || errno == EINTR else { return }
            rest = rest.dropFirst(max(0, count))
        }
    }

    /// Turns a crash of the generator or of SQLite into an error at the statement that caused it. Call this on the
    /// thread that runs the generator.
    package static func reportCrashes() {
        self.reportsCrashes = true
        // The handler needs a stack of its own, because the crash can be a stack overflow.
        let size = 1 << 18
        var stack = stack_t()
        stack.ss_sp = .allocate(byteCount: size, alignment: 16)
        stack.ss_size = size
        sigaltstack(&stack, nil)
        for number in [SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGTRAP] {
            signal(number) { ErrorOutput.exitAfterCrash($0) }
            var action = sigaction()
            sigaction(number, nil, &action)
            action.sa_flags |= SA_ONSTACK
            sigaction(number, &action, nil)
        }
    }

    /// Records the statement that the generator is working on.
    static func begin(_ file: SourceFile, at offset: Int) {
        if self.reportsCrashes { self.place = (file, offset) }
    }

    private static func exitAfterCrash(_ signal: Int32) {
        // The message needs memory. If the crash has left the allocator locked, the alarm ends the program.
        alarm(10)
        let message = "the generator crashed with signal \(signal); please report this as a bug of swift-dqlite"
        var log = Diagnostics()
        if let place = self.place { log.error(place.file, place.offset, message + ", with this statement") }
        self.report(log.list.first?.description ?? "error: " + message)
        _exit(1)
    }
}
