import DqliteFiles

/// Reads a small file that a person has written, in UTF-8 with any line ends.
enum TextFile {
    /// A line without the spaces around it.
    struct Line {
        var text: Substring
        /// The path of the file and the number of the line.
        var place: String

        /// Errors never quote the line, because it can contain a secret.
        func error(_ message: String) -> DqliteNodeError {
            DqliteNodeError(.invalidConfiguration, "\(self.place): \(message)")
        }
    }

    private static let maximumSize = 1 << 20

    /// Returns the lines that are neither empty nor comments.
    ///
    /// - Parameter isRepeated: Whether to read the file again if `files` has already read it.
    static func lines(
        of path: String, from files: SmallFile.Cache, isRepeated: Bool = false
    ) throws(DqliteNodeError) -> [Line] {
        let bytes: [UInt8]
        do {
            let limit = self.maximumSize + 1
            bytes = try isRepeated ? files.reread(path, limit: limit) : files.read(path, limit: limit)
        } catch {
            throw DqliteNodeError(.invalidConfiguration, "cannot read \(path): \(error.reason)")
        }
        guard bytes.count <= self.maximumSize else {
            throw DqliteNodeError(.invalidConfiguration, "\(path) has more than 1 MiB, so it is not a settings file")
        }
        var lines: [Line] = []
        let texts: [Substring] = String(decoding: bytes, as: UTF8.self)
            .split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        for (index, text) in texts.enumerated() {
            // Files that were concatenated can have a byte order mark on any line.
            let line = Line(text: text.drop { $0 == "\u{FEFF}" }.trimmed, place: "\(path):\(index + 1)")
            if line.text.isEmpty || line.text.hasPrefix("#") || line.text.hasPrefix(";") { continue }
            guard !line.text.contains("\u{FFFD}"), !line.text.contains("\0") else {
                throw line.error("the line is not valid text; save the file as UTF-8")
            }
            lines.append(line)
        }
        return lines
    }
}
