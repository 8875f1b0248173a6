import DqliteThreads
public import Logging

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// Writes log lines to standard error on a thread of its own, so that a reader that stalls cannot block a node.
///
/// A node logs on its event loops and on the threads of Raft, and the default handler of swift-log waits until it has
/// written a line. `DqliteDatabase.prepareProcess` installs this one.
///
/// Up to 1 MiB of lines can wait. Further lines are dropped, and a later line says how many. When the process exits, it
/// waits at most a second for the remaining lines.
public final class DqliteLogOutput: Sendable {
    /// Makes ``handler(label:)`` the handler of all loggers. A process can bootstrap swift-log only once.
    public static func bootstrap() { LoggingSystem.bootstrap { Self.handler(label: $0) } }

    /// Returns a handler with the format of `StreamLogHandler` that never waits for standard error.
    public static func handler(label: String) -> any LogHandler {
        StreamLogHandler(label: label, stream: Stream { Self.standardError.write($0) })
    }

    package static let standardError: DqliteLogOutput = {
        atexit { DqliteLogOutput.standardError.flush() }
        return DqliteLogOutput(descriptor: STDERR_FILENO)
    }()

    private struct Stream: TextOutputStream, Sendable {
        let receive: @Sendable (String) -> Void

        func write(_ text: String) { self.receive(text) }
    }

    private struct State {
        var lines: [String] = []
        /// The size of the lines that wait or are being written, in bytes.
        var size = 0
        /// The number of lines that were dropped after the ones that wait.
        var dropped = 0
        var isWriting = false
        var hasThread = false

        var hasWork: Bool { !self.lines.isEmpty || self.dropped > 0 }
    }

    private let state = Monitor(State())
    private let limit: Int
    private let output: @Sendable (String) -> Bool

    /// - Parameters:
    ///   - limit: The maximum size of the lines that are not written yet, in bytes.
    ///   - output: Writes a line, and returns `false` if that fails. It may block.
    init(limit: Int, output: @escaping @Sendable (String) -> Bool) {
        self.limit = limit
        self.output = output
    }

    package convenience init(descriptor: CInt) { self.init(limit: 1 << 20) { Self.write($0, to: descriptor) } }

    /// Queues a line, which includes its line break, or drops it if the queue is full.
    package func write(_ line: String) {
        self.state.withLock { state in
            // After one line is dropped, so are the next ones, so that the report stands in place of all of them.
            if state.dropped > 0 || state.size + line.utf8.count > self.limit {
                state.dropped += 1
            } else {
                state.lines.append(line)
                state.size += line.utf8.count
            }
            if !state.hasThread { state.hasThread = startThread(stackSize: 512 << 10) { self.run() } }
        }
        self.state.wake()
    }

    /// Waits until all lines are written, but no longer than `limit`.
    package func flush(atMost limit: Duration = .seconds(1)) {
        _ = self.state.wait(atMost: limit) { $0.hasWork || $0.isWriting ? nil : true }
    }

    /// Writes lines until the process ends.
    private func run() {
        var lost = 0
        while true {
            let (lines, dropped) = self.state.wait { state -> ([String], Int)? in
                guard state.hasWork else { return nil }
                state.isWriting = true
                return (exchange(&state.lines, with: []), exchange(&state.dropped, with: 0))
            }
            for line in lines {
                // A write fails, for example, while the disk of a log file is full.
                if !self.output(line) { lost += 1 }
                self.state.withLock { $0.size -= line.utf8.count }
            }
            lost += dropped
            if lost > 0, self.output(Self.report(lost)) { lost = 0 }
            self.state.withLock { $0.isWriting = false }
            self.state.wake()
        }
    }

    private static func report(_ count: Int) -> String {
        let line = Monitor("")
        let stream = Stream { text in line.withLock { $0 = text } }
        Logger(label: "dqlite") { StreamLogHandler(label: $0, stream: stream) }
            .warning("Dropped log lines that could not be written", metadata: ["dqlite.lines": "\(count)"])
        return line.withLock { $0 }
    }

    /// Does not use the streams of C, because `exit` would wait for their locks.
    private static func write(_ line: String, to descriptor: CInt) -> Bool {
        var bytes = Array(line.utf8)[...]
        while !bytes.isEmpty {
            let count = bytes.withUnsafeBytes { systemWrite(descriptor, $0.baseAddress, $0.count) }
            if count > 0 {
                bytes = bytes.dropFirst(count)
            } else if count < 0, errno == EAGAIN {
                var event = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
                poll(&event, 1, -1)
            } else if count == 0 || errno != EINTR {
                return false
            }
        }
        return true
    }
}

private let systemWrite: @Sendable (CInt, UnsafeRawPointer?, Int) -> Int = { write($0, $1, $2) }
