import DqliteClient
import DqliteFiles
import DqliteNode
import Synchronization

/// A file or a pipe that a command of the shell reads from start to end.
final class InputFile: Sendable {
    private let file: OpenFile
    /// The size of the file, or zero for a pipe.
    private let size: Int
    private let offset = Atomic(0)
    private let work: WorkProgress

    /// - Parameter work: Learns how much of the file was read.
    init(path: String, work: WorkProgress) async throws(ScriptFailure) {
        // Opening a pipe waits for its writer.
        let result = await StandardStreams.blocking { Result { () throws(FileError) in try OpenFile(path) } }
        do { self.file = try result.get() } catch { throw ScriptFailure("cannot open the file: \(error.reason)") }
        let status = try? FileStatus(of: self.file)
        self.size = status?.kind == .regular ? status?.size ?? 0 : 0
        self.work = work
    }

    /// Returns the next bytes, or none at the end.
    func read() async throws(ScriptFailure) -> [UInt8] {
        if Task.isCancelled { throw ScriptFailure(DqliteError(.cancelled), at: nil) }
        let bytes: [UInt8] = try await StandardStreams.input(from: self.file.descriptor)
        // The command has finished with the earlier bytes.
        let done: Int = self.offset.add(bytes.count, ordering: .relaxed).oldValue
        self.work.report("Reading \(self.file.path)", done: done, of: self.size)
        return bytes
    }
}
