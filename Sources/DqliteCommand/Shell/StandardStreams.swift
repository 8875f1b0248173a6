import ArgumentParser
import Dispatch

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// Reads and writes the standard streams. Unlike `readLine` and `print`, it keeps all bytes and reports errors.
enum StandardStreams {
    /// Returns the next bytes of standard input or of another file, or none at its end.
    static func input(from descriptor: CInt = STDIN_FILENO) async throws(ScriptFailure) -> [UInt8] {
        let result = await self.blocking { () -> Result<[UInt8], ScriptFailure> in
            var bytes = [UInt8](repeating: 0, count: 256 << 10)
            while true {
                let count = read(descriptor, &bytes, 256 << 10)
                if count >= 0 { return .success(Array(bytes[..<count])) }
                if let reason = self.failure(of: descriptor, awaiting: POLLIN) {
                    return .failure(ScriptFailure("cannot read the input: \(reason)"))
                }
            }
        }
        return try result.get()
    }

    /// Writes to standard output.
    ///
    /// - Returns: `false` if the reader has closed its pipe, as `head` does. This is no error, so a script continues.
    @discardableResult
    static func output(_ bytes: [UInt8], to descriptor: CInt = STDOUT_FILENO) throws(ScriptFailure) -> Bool {
        try ProgressLine.makingRoom(for: bytes, on: descriptor) { () throws(ScriptFailure) in
            try self.writeAll(bytes, to: descriptor)
        }
    }

    private static func writeAll(_ bytes: [UInt8], to descriptor: CInt) throws(ScriptFailure) -> Bool {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { write(descriptor, $0.baseAddress, $0.count) }
            if count >= 0 {
                rest.removeFirst(count)
            } else if errno == EPIPE {
                return false
            } else if let reason = self.failure(of: descriptor, awaiting: POLLOUT) {
                throw ScriptFailure("cannot write the output: \(reason)")
            }
        }
        return true
    }

    /// Whether the reader of standard output has closed its pipe or its terminal.
    static var isOutputClosed: Bool {
        var request = pollfd(fd: STDOUT_FILENO, events: Int16(POLLOUT), revents: 0)
        return poll(&request, 1, 0) > 0 && request.revents & Int16(POLLERR | POLLHUP) != 0
    }

    /// Writes a line to standard error.
    static func report(_ line: String) { _ = try? self.output(Array((line + "\n").utf8), to: STDERR_FILENO) }

    /// Runs `body` on another thread, so that the client's tasks continue while it waits.
    static func blocking<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async -> Value {
        await withCheckedContinuation { continuation in
            DispatchQueue.global().async { continuation.resume(returning: body()) }
        }
    }

    /// Returns the description of `errno`, or `nil` as soon as the call can be repeated.
    private static func failure(of descriptor: CInt, awaiting event: CInt) -> String? {
        guard errno == EINTR || errno == EAGAIN else { return String(cString: strerror(errno)) }
        var request = pollfd(fd: descriptor, events: Int16(event), revents: 0)
        _ = poll(&request, 1, -1)
        return nil
    }
}

/// Writes text to standard output immediately. Ends the command successfully if the reader has closed its pipe.
func show(_ text: String) throws {
    guard try StandardStreams.output(Array(text.utf8)) else { throw ExitCode.success }
}
