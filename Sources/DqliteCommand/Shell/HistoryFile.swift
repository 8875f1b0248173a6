#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The lines of earlier shells, in `~/.dqlite_history`. They can contain secrets, so only the owner can read them.
struct HistoryFile {
    /// When a shell starts, the file keeps only its newest lines, up to this number of bytes.
    private static let maximumSize = 256 << 10

    private let descriptor: CInt

    /// Opens the file. Returns `nil` if it cannot be both writable and private.
    init?() {
        guard let home = getenv("HOME") else { return nil }
        let path = String(cString: home) + "/.dqlite_history"
        let descriptor = open(path, O_RDWR | O_CREAT | O_APPEND | O_NOFOLLOW | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { return nil }
        var status = stat()
        guard fstat(descriptor, &status) == 0, status.st_mode & S_IFMT == S_IFREG, status.st_uid == geteuid(),
            fchmod(descriptor, 0o600) == 0
        else {
            close(descriptor)
            return nil
        }
        self.descriptor = descriptor
    }

    /// Returns the lines, beginning with the oldest one.
    func load() -> [String] {
        let start = max(0, lseek(self.descriptor, 0, SEEK_END) - off_t(Self.maximumSize))
        var bytes = [UInt8](repeating: 0, count: Self.maximumSize)
        let count = max(0, pread(self.descriptor, &bytes, Self.maximumSize, start))
        let lines = bytes[..<count].split(separator: UInt8(ascii: "\n")).dropFirst(start > 0 ? 1 : 0)
            .map { String(decoding: $0, as: UTF8.self) }
        if start > 0, ftruncate(self.descriptor, 0) == 0 { self.append(lines.joined(separator: "\n")) }
        return lines
    }

    /// Adds a line immediately, so that shells that run at the same time keep each other's lines.
    func append(_ line: String) { _ = try? StandardStreams.output(Array((line + "\n").utf8), to: self.descriptor) }
}
