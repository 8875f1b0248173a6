import DqliteClient
import DqliteFiles

/// A file or a pipe that a command of the shell reads from start to end.
final class InputFile: Sendable {
    private let file: OpenFile

    init(path: String) async throws(ScriptFailure) {
        // Opening a pipe waits for its writer.
        let result = await StandardStreams.blocking { Result { () throws(FileError) in try OpenFile(path) } }
        do { self.file = try result.get() } catch { throw ScriptFailure("cannot open the file: \(error.reason)") }
    }

    /// Returns the next bytes, or none at the end.
    func read() async throws(ScriptFailure) -> [UInt8] {
        if Task.isCancelled { throw ScriptFailure(DqliteError(.cancelled), at: nil) }
        return try await StandardStreams.input(from: self.file.descriptor)
    }
}
