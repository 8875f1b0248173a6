import DqliteFiles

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

    private let file: OpenFile

    /// Opens the file. Returns `nil` if it cannot be both writable and private.
    init?() {
        guard let home = getenv("HOME") else { return nil }
        let path = String(cString: home) + "/.dqlite_history"
        guard let file = try? OpenFile(path, [.create, .append, .noLink]), let status = try? FileStatus(of: file),
            status.kind == .regular, status.isOwn, (try? file.setPermissions(0o600)) != nil
        else { return nil }
        self.file = file
    }

    /// Returns the lines, beginning with the oldest one.
    func load() -> [String] {
        let start = max(0, ((try? FileStatus(of: self.file).size) ?? 0) - Self.maximumSize)
        let bytes = (try? self.file.bytes(start..<start + Self.maximumSize)) ?? []
        let lines = bytes.split(separator: UInt8(ascii: "\n")).dropFirst(start > 0 ? 1 : 0)
            .map { String(decoding: $0, as: UTF8.self) }
        if start > 0, (try? self.file.resize(to: 0)) != nil { self.append(lines.joined(separator: "\n")) }
        return lines
    }

    /// Adds a line immediately, so that shells that run at the same time keep each other's lines.
    func append(_ line: String) { try? self.file.append(Array((line + "\n").utf8)) }
}
