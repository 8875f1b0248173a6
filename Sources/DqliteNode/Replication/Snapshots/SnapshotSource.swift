package import DqliteEngine
package import DqliteRaft
package import NIOCore
import Synchronization

/// Returns the files of a snapshot in pieces.
package protocol SnapshotSource: Sendable {
    /// The total size of all files, in bytes.
    var size: Int { get }

    /// Returns the next piece, with at most `maximumSize` bytes. May block on disk I/O. Do not call this after
    /// ``SnapshotPiece/end(newestIntent:)``.
    func next(maximumSize: Int) throws(SnapshotError) -> SnapshotPiece
}

/// A piece of a snapshot.
package enum SnapshotPiece: Hashable, Sendable {
    /// The start of a file. See ``RaftSnapshot/File``.
    case file(name: String, size: Int, oldestUsableCopy: LogIndex? = nil)
    case bytes(ByteBuffer)
    /// The end of a file, which may contain pages of entries up to `intent`. See ``RaftSnapshot/FileEnd``.
    case fileEnd(intent: LogIndex, digest: UInt64 = 0, definitions: [UInt8] = [])
    /// The end of the snapshot.
    case end(newestIntent: LogIndex)
}

/// Returns the database files of an engine in pieces.
package final class EngineSnapshotSource: SnapshotSource {
    private let copy: RaftSnapshot
    private let isInFile = Mutex(false)

    package init(_ copy: RaftSnapshot) { self.copy = copy }

    package var size: Int { self.copy.size }

    package func next(maximumSize: Int) throws(SnapshotError) -> SnapshotPiece {
        do throws(EngineError) {
            return try self.isInFile.withLock { isInFile throws(EngineError) in
                guard isInFile else {
                    guard let file = try self.copy.nextFile() else {
                        return .end(newestIntent: self.copy.finish())
                    }
                    isInFile = true
                    return .file(name: file.name, size: file.size, oldestUsableCopy: file.oldestUsableCopy)
                }
                let bytes = try self.read(maximumSize)
                if bytes.readableBytes > 0 { return .bytes(bytes) }
                isInFile = false
                let end = try self.copy.endFile()
                return .fileEnd(intent: end.intent, digest: end.digest, definitions: end.definitions)
            }
        } catch {
            throw SnapshotError(.engine, error.message)
        }
    }

    private func read(_ maximumSize: Int) throws(EngineError) -> ByteBuffer {
        var buffer = ByteBufferAllocator().buffer(capacity: maximumSize)
        var failure: EngineError?
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: maximumSize) { memory in
            do throws(EngineError) {
                return try self.copy.read(into: UnsafeMutableRawBufferPointer(rebasing: memory[..<maximumSize]))
            } catch {
                failure = error
                return 0
            }
        }
        if let failure { throw failure }
        return buffer
    }
}
