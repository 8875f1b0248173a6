import DqliteClient

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// A file or a pipe that a command of the shell reads from start to end.
final class InputFile: Sendable {
    private let descriptor: CInt

    init(path: String) async throws(ScriptFailure) {
        // Opening a pipe waits for its writer.
        let (descriptor, number) = await StandardStreams.blocking { (open(path, O_RDONLY | O_CLOEXEC), errno) }
        guard descriptor >= 0 else { throw ScriptFailure("cannot open the file: \(String(cString: strerror(number)))") }
        self.descriptor = descriptor
    }

    deinit { close(self.descriptor) }

    /// Returns the next bytes, or none at the end.
    func read() async throws(ScriptFailure) -> [UInt8] {
        if Task.isCancelled { throw ScriptFailure(DqliteError(.cancelled), at: nil) }
        return try await StandardStreams.input(from: self.descriptor)
    }
}
