import CReplicaPager
import DqliteEngine
import DqliteFiles
import DqliteLog
import DqliteNode
import DqliteRaft
import LogSimulation

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The engine's file operations. They also change the simulated disk, which tracks what survives a crash.
extension EngineDatabase {
    /// The functions that the engine calls to change its files. They hold an unretained reference to this object.
    var fileCalls: FileCalls {
        func database(_ context: UnsafeMutableRawPointer?) -> EngineDatabase {
            Unmanaged<EngineDatabase>.fromOpaque(context!).takeUnretainedValue()
        }
        return FileCalls(
            calls: rp_file_calls(
                context: Unmanaged.passUnretained(self).toOpaque(),
                pwrite: { database($0).write($1, UnsafeRawBufferPointer(start: $2, count: $3), at: Int($4)) },
                ftruncate: { database($0).truncate($1, to: Int($2)) },
                fdatasync: { database($0).sync($1) },
                fsync: { context, _ in database(context).syncNames() }))
    }

    private func write(_ descriptor: CInt, _ bytes: UnsafeRawBufferPointer, at offset: Int) -> Int {
        let (files, copy) = (self.host.files, Array(bytes))
        guard self.change(descriptor, { name throws(FileError) in try files.put(copy, into: name, at: offset) })
        else { return -1 }
        return pwrite(descriptor, bytes.baseAddress, bytes.count, off_t(offset))
    }

    private func truncate(_ descriptor: CInt, to size: Int) -> CInt {
        let disk = self.host.files.disk
        guard self.change(descriptor, { name throws(FileError) in try disk.resize(name, to: size) })
        else { return -1 }
        return ftruncate(descriptor, off_t(size))
    }

    private func sync(_ descriptor: CInt) -> CInt {
        if self.cluster.defect == .doneBeforeSync { return 0 }
        let files = self.host.files
        return self.change(descriptor, { name throws(FileError) in try files.sync(name) }) ? 0 : -1
    }

    private func syncNames() -> CInt {
        let disk = self.host.files.disk
        return self.change({ () throws(FileError) in try disk.sync() }) ? 0 : -1
    }

    /// Changes an open file on the simulated disk, unless the file has lost its name.
    private func change(_ descriptor: CInt, _ effect: @escaping (String) throws(FileError) -> Void) -> Bool {
        let name = self.host.directory.name(of: descriptor)
        return self.change { () throws(FileError) in if let name { try effect(name) } }
    }

    /// Changes the simulated disk. During a checkpoint, the change takes simulated time.
    ///
    /// - Returns: `true` on success. Otherwise, `errno` has the reason.
    private func change(_ effect: @escaping () throws(FileError) -> Void) -> Bool {
        guard !self.isClosed else {
            errno = EIO
            return false
        }
        let effect = { Result { () throws(FileError) in try effect() } }
        var result: Result<Void, FileError>?
        if let fiber = Fiber.current, fiber !== self.node.installer {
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

    /// Removes a file that the engine has removed from the real directory.
    ///
    /// - Returns: `false` if the engine must no longer change the disks.
    func removeFile(_ name: String) -> Bool {
        guard !self.isClosed else { return false }
        self.cluster.checks.count("files removed")
        try? self.host.files.disk.remove(name)
        return true
    }

    // MARK: Snapshots

    func beginSnapshot() -> (start: LogIndex, source: any SnapshotSource)? {
        guard let engine = self.engine, self.isOpen else { return nil }
        // The closure does not need to keep log entries, because the node registers the snapshot in the same event.
        return (try? engine.beginRaftSnapshot { _ in }).map { ($0.start, EngineSnapshotSource($0)) }
    }
}
