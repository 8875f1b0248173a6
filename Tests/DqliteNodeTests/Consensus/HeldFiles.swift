import DqliteFiles
import DqliteLog
import DqliteThreads

/// A log directory that can block or reject the creation of files, like a slow or full disk.
final class HeldFiles: LogFileSystem {
    enum Mode {
        case open
        /// Creating a file blocks.
        case held
        /// Creating a file fails.
        case full
    }

    private struct State {
        var mode = Mode.open
        var waiting = 0
    }

    private let directory: LogDirectory
    private let state = Monitor(State())

    init(_ path: String) throws { self.directory = try LogDirectory(path) }

    func set(_ mode: Mode) {
        self.state.withLock { $0.mode = mode }
        self.state.wake()
    }

    /// Waits until a thread tries to create a file.
    func awaitWaiting() {
        self.state.wait { $0.waiting > 0 ? () : nil }
    }

    func create(_ name: String, size: Int) throws(FileError) -> any LogFile {
        self.state.withLock { $0.waiting += 1 }
        self.state.wake()
        let isFull = self.state.wait { state -> Bool? in
            guard state.mode != .held else { return nil }
            state.waiting -= 1
            return state.mode == .full
        }
        if isFull { throw FileError(.create, file: name, code: 28, reason: "no space is left") }
        return try self.directory.create(name, size: size)
    }

    func names() throws(FileError) -> [String] { try self.directory.names() }
    func open(_ name: String) throws(FileError) -> any LogFile { try self.directory.open(name) }
    func rename(_ name: String, to newName: String) throws(FileError) {
        try self.directory.rename(name, to: newName)
    }
    func remove(_ name: String) throws(FileError) { try self.directory.remove(name) }
    func sync() throws(FileError) { try self.directory.sync() }
}
