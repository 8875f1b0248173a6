import CReplicaPager
import DqliteEngine
import DqliteLog
import DqliteRaft

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The engine's file operations. They also change the simulated disk, which tracks what survives a crash.
extension EngineDatabase {
    /// The functions that the engine calls to change its file. They hold an unretained reference to this object.
    var fileCalls: FileCalls {
        func database(_ context: UnsafeMutableRawPointer?) -> EngineDatabase {
            Unmanaged<EngineDatabase>.fromOpaque(context!).takeUnretainedValue()
        }
        return FileCalls(
            calls: rp_file_calls(
                context: Unmanaged.passUnretained(self).toOpaque(),
                pwrite: { database($0).write($1, UnsafeRawBufferPointer(start: $2, count: $3), at: Int($4)) },
                ftruncate: { database($0).truncate($1, to: Int($2)) },
                fdatasync: { context, _ in database(context).sync() },
                fsync: { context, _ in database(context).syncNames() }))
    }

    private func write(_ descriptor: CInt, _ bytes: UnsafeRawBufferPointer, at offset: Int) -> Int {
        let files = self.host.files
        let copy = Array(bytes)
        guard self.change({ () throws(LogFileError) in try files.put(copy, at: offset) }) else { return -1 }
        return pwrite(descriptor, bytes.baseAddress, bytes.count, off_t(offset))
    }

    private func truncate(_ descriptor: CInt, to size: Int) -> CInt {
        let files = self.host.files
        guard self.change({ () throws(LogFileError) in try files.resize(to: size) }) else { return -1 }
        return ftruncate(descriptor, off_t(size))
    }

    private func sync() -> CInt {
        if self.cluster.defect == .doneBeforeSync { return 0 }
        let files = self.host.files
        return self.change({ () throws(LogFileError) in try files.sync() }) ? 0 : -1
    }

    private func syncNames() -> CInt {
        let files = self.host.files
        return self.change({ () throws(LogFileError) in try files.syncNames() }) ? 0 : -1
    }

    /// Changes the simulated disk. During a checkpoint, the change takes simulated time.
    ///
    /// - Returns: `true` on success. Otherwise, `errno` has the reason.
    private func change(_ effect: @escaping () throws(LogFileError) -> Void) -> Bool {
        guard !self.isClosed else {
            errno = EIO
            return false
        }
        let effect = { Result { () throws(LogFileError) in try effect() } }
        var result: Result<Void, LogFileError>?
        if let fiber = self.fiber, fiber.isRunning {
            result = fiber.wait { done in self.node.work(on: .file, effect, then: done) }
        } else {
            result = effect()
        }
        switch result {
        case .success: return true
        case .failure(let error): errno = error.code == 0 ? EIO : error.code
        case nil: errno = EIO
        }
        return false
    }

    // MARK: Snapshots

    func beginSnapshot() -> (any SnapshotReader)? {
        guard let engine = self.engine, self.isOpen else { return nil }
        // The closure does not need to keep log entries, because the node registers the snapshot in the same event.
        return (try? engine.beginCopy { _ in }).map { EngineSnapshotSource($0, of: self) }
    }
}

/// Reads the engine's file for a snapshot.
private final class EngineSnapshotSource: SnapshotReader {
    private let copy: EngineCopy
    private unowned let database: EngineDatabase
    private(set) var isComplete = false
    private var isBegun = false
    private(set) var digest: UInt64 = 0

    init(_ copy: EngineCopy, of database: EngineDatabase) {
        self.copy = copy
        self.database = database
    }

    var start: LogIndex { self.copy.start }

    func read() throws -> [UInt8] {
        if !self.isBegun {
            self.isBegun = true
            // If there is no file yet, the log contains the whole database.
            guard try self.copy.nextFile() != nil else {
                self.isComplete = true
                return []
            }
        }
        let size = self.database.chunkSize
        var result: Result<Int, EngineError> = .success(0)
        let piece = [UInt8](unsafeUninitializedCapacity: size) { memory, count in
            result = Result { () throws(EngineError) in try self.copy.read(into: UnsafeMutableRawBufferPointer(memory))
            }
            count = (try? result.get()) ?? 0
        }
        if try result.get() < size {
            self.digest = try self.copy.endFile().digest
            guard try self.copy.nextFile() == nil else { preconditionFailure("the engine has more than one database") }
            self.isComplete = true
        }
        return piece
    }

    func end() -> LogIndex {
        let intent = self.copy.finish()
        return self.database.cluster.defect == .snapshotWithoutIntent ? self.start : intent
    }
}
