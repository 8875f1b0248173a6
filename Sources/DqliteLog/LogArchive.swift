internal import DqliteProtocol
internal import DqliteWire
internal import Synchronization

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Darwin
#endif

/// The directory to which a log moves the segments that it no longer needs.
///
/// Each log numbers its segments from 1. If the archive contains the segments of an earlier log, a later log therefore
/// gets a subdirectory, such as `log-5f0e21ab`. A file is never replaced. If its name is taken, for example because the
/// log was restored from a backup, the new file gets a suffix such as `.2`.
final class LogArchive: Sendable {
    private let path: String
    /// The directory for the segments of this log, or `nil` if it is not chosen yet.
    private let folder = Mutex<String?>(nil)

    /// Creates the directory if it is missing.
    init(_ path: String) throws(LogFileError) {
        close(try LogDirectory.openDirectory(path))
        self.path = path
    }

    /// Durably moves a segment into the archive.
    func add(_ name: String, from directory: CInt, path: String) throws(LogFileError) {
        let folder = try self.folder.withLock { (folder) throws(LogFileError) -> String in
            if let folder { return folder }
            let chosen = try self.chooseFolder(for: path)
            folder = chosen
            return chosen
        }
        let archive = try LogDirectory.openDirectory(folder)
        defer { close(archive) }
        var (free, count) = (name, 1)
        while faccessat(archive, free, F_OK, 0) == 0 {
            count += 1
            free = "\(name).\(count)"
        }
        guard renameat(directory, name, archive, free) == 0 else {
            throw LogFileError(.rename, file: path, code: errno)
        }
        guard fsync(archive) == 0 else { throw LogFileError(.sync, file: folder, code: errno) }
    }

    private func chooseFolder(for segment: String) throws(LogFileError) -> String {
        guard let logID = Self.logID(ofSegment: segment) else { return self.path }
        // The ID itself must stay secret.
        let name = "log-" + String(withUnsafeBytes(of: logID.littleEndian) { CRC32C.checksum($0) }, radix: 16)
        let names = try LogDirectory.names(in: self.path)
        let owner = names.filter { Segment.number($0) != nil }.max().map { Self.logID(ofSegment: self.path + "/" + $0) }
        return names.contains(name) || (owner != nil && owner != .some(logID)) ? self.path + "/" + name : self.path
    }

    private static func logID(ofSegment path: String) -> UInt64? {
        let descriptor = platformOpen(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        let file = RealLogFile(descriptor: descriptor, path: path, absolutePath: path, size: Segment.headerSize)
        return (try? file.bytes(0..<Segment.headerSize))?.withUnsafeBytes { SegmentHeader(sealed: $0) }?.logID
    }
}
