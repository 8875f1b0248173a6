import CReplicaPager
import DqliteRaft
import Foundation
import LogSimulation
import Synchronization
import TestSupport

@testable import DqliteEngine

/// Database files on the same simulated disk as the log. A crash keeps all synced changes and a random part of the
/// others.
///
/// The engine uses real files, which contain all changes. After a crash, the test replaces them with the content that
/// the simulated disk kept.
final class SimulatedDatabaseFiles: Sendable {
    private enum Change {
        case write(offset: Int, bytes: [UInt8])
        case truncate(size: Int)
    }

    private struct File {
        let name: String
        /// The content that survives a crash.
        var durable: [UInt8] = []
        var pending: [Change] = []
        /// Whether the file's name survives a crash.
        var isNamed = false
    }

    /// Planned faults.
    struct Faults {
        /// The number of writes that succeed before all later ones fail, or `nil` for no failure.
        var writesToFailure: Int?
        var codeOfWrites = ENOSPC
        /// The number of file syncs that succeed before one fails, or `nil` for no failure.
        var syncsToFailure: Int?
        /// The number of directory syncs that succeed before one fails, or `nil` for no failure.
        var directorySyncsToFailure: Int?
    }

    struct Counts: Sendable {
        var writes = 0
        var syncs = 0
    }

    private struct State {
        var random: SeededRandom
        var directory: String
        /// The files, by inode number.
        var files: [UInt64: File] = [:]
        var faults = Faults()
        var counts = Counts()
        /// The index of the last done record of each database.
        var done: [String: LogIndex] = [:]
        var violations: [String] = []
    }

    private let disk: SimulatedDisk
    private let state: Mutex<State>
    private let ended = DispatchSemaphore(value: 0)
    private let failedWrites = DispatchSemaphore(value: 0)

    /// - Parameter directory: The directory for the files. It must not contain any files yet.
    init(on disk: SimulatedDisk, seed: UInt64, directory: String) {
        self.disk = disk
        self.state = Mutex(State(random: SeededRandom(seed: seed), directory: directory))
    }

    var directory: String { self.state.withLock { $0.directory } }
    var counts: Counts { self.state.withLock { $0.counts } }
    var faults: Faults {
        get { self.state.withLock { $0.faults } }
        set { self.state.withLock { $0.faults = newValue } }
    }

    /// Returns the content of all files, as the engine sees it.
    func contents() throws -> [String: Data] {
        let directory = self.directory
        var contents: [String: Data] = [:]
        for name in try FileManager.default.contentsOfDirectory(atPath: directory) {
            contents[name] = FileManager.default.contents(atPath: "\(directory)/\(name)")
        }
        return contents
    }

    // MARK: Checkpoints

    /// Checks that a database file is durable when its done record is written.
    func checkpointEnded(of database: String, at index: LogIndex) {
        self.state.withLock { state in
            state.done[database] = index
            let isDurable = state.files.values.contains { $0.name == database && $0.isNamed && $0.pending.isEmpty }
            if !isDurable { state.violations.append("\(database) has a done record but is not durable") }
        }
        self.ended.signal()
    }

    /// Descriptions of done records that were written for files that were not durable.
    var violations: [String] { self.state.withLock { $0.violations } }

    /// Waits until the file of a database has all entries up to `index`.
    ///
    /// - Returns: `false` if no checkpoint ended for 30 seconds.
    func waitForCheckpoint(of database: String, at index: LogIndex) -> Bool {
        while self.state.withLock({ $0.done[database] ?? .zero }) < index {
            guard self.ended.wait(timeout: .now() + 30) == .success else { return false }
        }
        return true
    }

    /// Waits until `count` more writes have failed.
    ///
    /// - Returns: `false` if no write failed for 30 seconds.
    func waitForFailedWrites(_ count: Int) -> Bool {
        (0..<count).allSatisfy { _ in self.failedWrites.wait(timeout: .now() + 30) == .success }
    }

    // MARK: Crashes

    /// Decides which changes survive a power failure, and creates the resulting files in `directory`.
    func restart(in directory: String) throws {
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        try self.state.withLock { state in
            state.directory = directory
            let files = state.files.values.sorted { $0.name < $1.name }
            state.files = [:]
            for file in files where file.isNamed || state.random.once(in: 2) {
                let image = Self.image(of: file, &state.random)
                let path = "\(directory)/\(file.name)"
                guard FileManager.default.createFile(atPath: path, contents: Data(image)) else {
                    throw CocoaError(.fileWriteUnknown)
                }
                guard let number = inode(at: path) else { throw CocoaError(.fileReadUnknown) }
                state.files[number] = File(name: file.name, durable: image, isNamed: true)
            }
        }
    }

    private static func image(of file: File, _ random: inout SeededRandom) -> [UInt8] {
        var image = file.durable
        // Keep all changes, none, or some.
        let share = Int.random(in: 0...6, using: &random)
        for change in file.pending {
            let isKept = Int.random(in: 0..<6, using: &random) < share
            switch change {
            case .truncate(let size) where isKept: Self.resize(&image, to: size)
            case .truncate: break
            case .write(let offset, let bytes) where isKept: Self.write(bytes[...], at: offset, to: &image)
            case .write(let offset, let bytes):
                let isTorn = random.once(in: 2)
                // The file may have its new size without the new data.
                if random.once(in: 4) { Self.resize(&image, to: max(image.count, offset + bytes.count)) }
                guard isTorn else { continue }
                for start in stride(from: 0, to: bytes.count, by: SimulatedDisk.sector) where random.once(in: 2) {
                    let end = min(start + SimulatedDisk.sector, bytes.count)
                    Self.write(bytes[start..<end], at: offset + start, to: &image)
                }
            }
        }
        return image
    }

    private static func resize(_ image: inout [UInt8], to size: Int) {
        if image.count > size {
            image.removeSubrange(size...)
        } else {
            image += [UInt8](repeating: 0, count: size - image.count)
        }
    }

    private static func write(_ bytes: ArraySlice<UInt8>, at offset: Int, to image: inout [UInt8]) {
        Self.resize(&image, to: max(image.count, offset + bytes.count))
        image.replaceSubrange(offset..<offset + bytes.count, with: bytes)
    }

    // MARK: File calls of the engine

    /// The functions that the engine calls to change files. They do not retain this object.
    var calls: FileCalls {
        func files(_ context: UnsafeMutableRawPointer?) -> SimulatedDatabaseFiles {
            Unmanaged<SimulatedDatabaseFiles>.fromOpaque(context!).takeUnretainedValue()
        }
        return FileCalls(
            calls: rp_file_calls(
                context: Unmanaged.passUnretained(self).toOpaque(),
                pwrite: { files($0).write($1, UnsafeRawBufferPointer(start: $2, count: $3), at: Int($4)) },
                ftruncate: { files($0).truncate($1, to: Int($2)) },
                fdatasync: { files($0).sync($1) },
                fsync: { context, _ in files(context).syncDirectory() }))
    }

    /// Changes a file unless the power has failed.
    ///
    /// - Returns: -1 with `errno` if the change failed or its outcome is unknown.
    private func step(_ descriptor: CInt, _ body: (inout State, UInt64) -> Int) -> Int {
        self.state.withLock { state in
            let step = self.disk.takeStep()
            guard step != .failed else {
                errno = EIO
                return -1
            }
            guard let number = inode(of: descriptor) else { return -1 }
            if state.files[number] == nil {
                guard let name = Self.name(of: number, in: state.directory) else {
                    preconditionFailure("the changed file is not in the directory")
                }
                state.files[number] = File(name: name)
            }
            let result = body(&state, number)
            guard step == .interrupted else { return result }
            errno = EIO
            return -1
        }
    }

    private static func name(of file: UInt64, in directory: String) -> String? {
        let names = try? FileManager.default.contentsOfDirectory(atPath: directory)
        return names?.first { inode(at: "\(directory)/\($0)") == file }
    }

    private func write(_ descriptor: CInt, _ bytes: UnsafeRawBufferPointer, at offset: Int) -> Int {
        self.step(descriptor) { state, number in
            if let left = state.faults.writesToFailure {
                state.faults.writesToFailure = max(0, left - 1)
                if left == 0 {
                    self.failedWrites.signal()
                    errno = state.faults.codeOfWrites
                    return -1
                }
            }
            state.counts.writes += 1
            state.files[number]!.pending.append(.write(offset: offset, bytes: Array(bytes)))
            return pwrite(descriptor, bytes.baseAddress, bytes.count, off_t(offset))
        }
    }

    private func truncate(_ descriptor: CInt, to size: Int) -> CInt {
        CInt(
            self.step(descriptor) { state, number in
                state.files[number]!.pending.append(.truncate(size: size))
                return Int(ftruncate(descriptor, off_t(size)))
            })
    }

    private func sync(_ descriptor: CInt) -> CInt {
        CInt(
            self.step(descriptor) { state, number in
                state.counts.syncs += 1
                let isBroken = state.faults.syncsToFailure == 0
                state.faults.syncsToFailure? -= 1
                if isBroken {
                    // As on Linux, all changes stay visible to readers after a failed sync, but the disk has only some
                    // of them, and the next sync does not write the others.
                    let image = Self.image(of: state.files[number]!, &state.random)
                    state.files[number]!.durable = image
                    state.files[number]!.pending = []
                    errno = EIO
                    return -1
                }
                var image = state.files[number]!.durable
                for change in state.files[number]!.pending {
                    switch change {
                    case .truncate(let size): Self.resize(&image, to: size)
                    case .write(let offset, let bytes): Self.write(bytes[...], at: offset, to: &image)
                    }
                }
                state.files[number]!.durable = image
                state.files[number]!.pending = []
                return 0
            })
    }

    private func syncDirectory() -> CInt {
        self.state.withLock { state in
            let step = self.disk.takeStep()
            let isBroken = state.faults.directorySyncsToFailure == 0
            state.faults.directorySyncsToFailure? -= 1
            guard step != .failed, !isBroken else {
                errno = EIO
                return -1
            }
            for number in state.files.keys { state.files[number]!.isNamed = true }
            errno = EIO
            return step == .done ? 0 : -1
        }
    }
}
