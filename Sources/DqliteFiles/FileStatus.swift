#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The kind, the size, and the identity of a file.
package struct FileStatus: Sendable {
    package enum Kind: Sendable { case regular, directory, symbolicLink, pipe, other }

    package let kind: Kind
    /// The size in bytes.
    package let size: Int
    /// Whether the file belongs to the user of this process.
    package var isOwn: Bool { self.owner == geteuid() }
    /// Values that change when the file is written.
    package var version: [Int] { [self.size, self.modified.seconds, self.modified.nanoseconds] }

    let owner: uid_t
    let group: gid_t
    private let device: dev_t
    private let inode: ino_t
    private let modified: (seconds: Int, nanoseconds: Int)

    /// Examines a file. A symbolic link counts as its target, unless `followsLink` is `false`.
    package init(of path: String, followsLink: Bool = true) throws(FileError) {
        var status = stat()
        guard (followsLink ? stat(path, &status) : lstat(path, &status)) == 0 else { throw FileError(.read, path) }
        self.init(status)
    }

    package init(of file: OpenFile) throws(FileError) {
        var status = stat()
        guard fstat(file.descriptor, &status) == 0 else { throw FileError(.read, file.path) }
        self.init(status)
    }

    private init(_ status: stat) {
        self.kind =
            switch status.st_mode & S_IFMT {
            case S_IFREG: .regular
            case S_IFDIR: .directory
            case S_IFLNK: .symbolicLink
            case S_IFIFO: .pipe
            default: .other
            }
        #if canImport(Darwin)
            let time = status.st_mtimespec
        #else
            let time = status.st_mtim
        #endif
        self.size = Int(status.st_size)
        self.modified = (time.tv_sec, time.tv_nsec)
        self.device = status.st_dev
        self.inode = status.st_ino
        self.owner = status.st_uid
        self.group = status.st_gid
    }

    package func isOnSameDisk(as other: FileStatus) -> Bool { self.device == other.device }

    package func isSameFile(as other: FileStatus) -> Bool { self.device == other.device && self.inode == other.inode }
}
