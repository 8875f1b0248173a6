import Dispatch
import DqliteFiles
import Synchronization

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// A temporary folder that only its user can read, and that does not outlast its command.
///
/// The command locks the folder, and removes it at its end, or when a signal ends it. If it is killed, the lock ends,
/// and the next command removes the folder. A process has at most one.
struct PrivateFolder {
    private static let prefix = "dqlite-past-"
    /// The end of a pipe to which the handler of a signal writes its number.
    private static let signals = Atomic<CInt>(-1)

    let path: String
    private let lock: OpenFile

    init() throws {
        let parent: String = NodeCommand.environment["TMPDIR"].flatMap { $0.isEmpty ? nil : $0 } ?? "/tmp"
        Self.removeStaleFolders(in: parent)
        var lock: OpenFile?
        // Another command can take a new folder for stale before it is locked.
        for _ in 0..<10 where lock == nil {
            let path = "\(parent)/\(Self.prefix)\(String(UInt64.random(in: 1 << 44..<1 << 48), radix: 16))"
            do { try Files.makeDirectory(path) } catch { throw Refusal("\(error); set TMPDIR to another folder") }
            lock = Self.locked(path)
        }
        guard let lock else { throw Refusal("cannot lock a folder in \(parent); set TMPDIR to another folder") }
        self.path = lock.path
        self.lock = lock
        try Self.remove(self.path, onSignals: [SIGINT, SIGTERM, SIGHUP, SIGQUIT])
    }

    func remove() { withExtendedLifetime(self.lock) { Self.remove(self.path) } }

    private static func remove(_ path: String) {
        // After a signal, other threads can still create files.
        for _ in 0..<100 where Files.isReachable(path) { try? Files.removeTree(path) }
        if Files.isReachable(path) { StandardStreams.report("warning: cannot remove \(Terminal.safe(path))") }
    }

    /// Returns `nil` if another command uses the folder, or if it is another user's, or a link.
    private static func locked(_ path: String) -> OpenFile? {
        guard let folder = try? OpenFile(path, [.directory, .noLink]), (try? FileStatus(of: folder))?.isOwn == true,
            folder.lockIfPossible(), folder.isAt(path)
        else { return nil }
        return folder
    }

    private static func removeStaleFolders(in parent: String) {
        for name in (try? Files.names(in: parent)) ?? [] where name.wholeMatch(of: #/dqlite-past-[0-9a-f]{12}/#) != nil
        {
            if let folder = self.locked("\(parent)/\(name)") {
                withExtendedLifetime(folder) { self.remove(folder.path) }
            }
        }
    }

    /// Cancellation would not do, because a shell waits for its input. That shell later takes over SIGINT.
    private static func remove(_ path: String, onSignals numbers: [CInt]) throws {
        var ends: [CInt] = [-1, -1]
        guard pipe(&ends) == 0 else { throw Refusal("cannot create a pipe: \(String(cString: strerror(errno)))") }
        self.signals.store(ends[1], ordering: .releasing)
        DispatchQueue(label: "dqlite.signals").async { [end = ends[0]] in
            var number: CInt = 0
            while read(end, &number, 4) < 0 {}
            self.remove(path)
            _exit(128 + number)
        }
        for number in numbers {
            let earlier = signal(number) { number in
                var number = number
                _ = write(PrivateFolder.signals.load(ordering: .acquiring), &number, 4)
            }
            // A signal stays ignored, as with nohup.
            if unsafeBitCast(earlier, to: Int.self) == unsafeBitCast(SIG_IGN, to: Int.self) { signal(number, SIG_IGN) }
        }
    }
}
