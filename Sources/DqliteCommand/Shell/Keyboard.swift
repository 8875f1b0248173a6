#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The keys that the user of the shell presses.
enum Keyboard {
    enum Key {
        case byte(UInt8)
        case interrupt
        case end
    }

    /// Contains a byte for each SIGINT, because a signal handler can safely do little more than write.
    private static let interrupts: (read: CInt, write: CInt) = {
        var ends: [CInt] = [-1, -1]
        if pipe(&ends) == 0 { for end in ends { _ = fcntl(end, F_SETFL, O_NONBLOCK) } }
        return (ends[0], ends[1])
    }()

    /// Whether standard input is a terminal.
    static var isPresent: Bool { isatty(STDIN_FILENO) == 1 }

    /// Keeps Ctrl-C from ending the program.
    static func trapInterrupts() {
        guard self.interrupts.write >= 0 else { return }
        signal(SIGINT) { _ in
            let saved = errno
            var byte: UInt8 = 0
            _ = write(Keyboard.interrupts.write, &byte, 1)
            errno = saved
        }
    }

    /// Returns `true` if the user has pressed Ctrl-C since the last call.
    static func takeInterrupt() -> Bool {
        var bytes = [UInt8](repeating: 0, count: 256)
        return read(self.interrupts.read, &bytes, 256) > 0
    }

    /// Returns input that the shell has not read yet, such as the rest of a pasted text. When the input pauses, drops
    /// its unfinished line, and returns `nil`.
    static func takePending() -> [UInt8]? {
        var input = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
        var bytes = [UInt8](repeating: 0, count: 4096)
        let count = poll(&input, 1, 100) > 0 && input.revents == Int16(POLLIN) ? read(STDIN_FILENO, &bytes, 4096) : 0
        if count > 0 { return Array(bytes[..<count]) }
        tcflush(STDIN_FILENO, TCIFLUSH)
        return nil
    }

    /// Waits for the next byte of standard input, or for Ctrl-C.
    static func next() -> Key {
        while true {
            var requests = [self.interrupts.read, STDIN_FILENO].map {
                pollfd(fd: $0, events: Int16(POLLIN), revents: 0)
            }
            _ = poll(&requests, 2, -1)
            if self.takeInterrupt() { return .interrupt }
            guard requests[1].revents != 0 else { continue }
            var byte: UInt8 = 0
            let count = read(STDIN_FILENO, &byte, 1)
            if count == 1 { return .byte(byte) }
            if count == 0 || (errno != EINTR && errno != EAGAIN) { return .end }
        }
    }

    /// Runs `body`, and cancels it if the user presses Ctrl-C.
    static func interruptible(_ body: @escaping @Sendable () async throws -> Void) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await body() }
            group.addTask {
                while !self.takeInterrupt(), (try? await Task.sleep(for: .milliseconds(20))) != nil {}
            }
            try await group.next()
            group.cancelAll()
            try await group.next()
        }
    }
}
