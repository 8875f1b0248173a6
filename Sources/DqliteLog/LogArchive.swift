internal import DqliteFiles
internal import DqliteProtocol
internal import DqliteWire
internal import Synchronization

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
    init(_ path: String) throws(FileError) {
        _ = try LogDirectory.openDirectory(path)
        self.path = path
    }

    /// Durably moves a segment into the archive.
    func add(_ name: String, from directory: OpenFile) throws(FileError) {
        let folder = try self.folder.withLock { (folder) throws(FileError) -> String in
            if let folder { return folder }
            let chosen = try self.chooseFolder(for: directory.path + "/" + name)
            folder = chosen
            return chosen
        }
        let archive = try LogDirectory.openDirectory(folder)
        var (free, count) = (name, 1)
        while Files.obstacle(free, in: archive) == nil {
            count += 1
            free = "\(name).\(count)"
        }
        try Files.rename(name, in: directory, to: free, in: archive)
        try archive.sync()
    }

    private func chooseFolder(for segment: String) throws(FileError) -> String {
        guard let logID = Self.logID(ofSegment: segment) else { return self.path }
        // The ID itself must stay secret.
        let name = "log-" + String(withUnsafeBytes(of: logID.littleEndian) { CRC32C($0).value }, radix: 16)
        let names = try Files.names(in: self.path)
        let owner = names.filter { Segment.number($0) != nil }.max().map { Self.logID(ofSegment: self.path + "/" + $0) }
        return names.contains(name) || (owner != nil && owner != .some(logID)) ? self.path + "/" + name : self.path
    }

    private static func logID(ofSegment path: String) -> UInt64? {
        let header = try? OpenFile(path, .noWait).bytes(0..<Segment.headerSize)
        guard header?.count == Segment.headerSize else { return nil }
        return header?.withUnsafeBytes { SegmentHeader(sealed: $0) }?.logID
    }
}
