/// A text file with SQL or configuration.
package struct SourceFile: Sendable {
    /// The path, as it appears in messages.
    package let path: String
    /// The text in UTF-8, without byte order marks. Each line ends with a line feed, whatever it ends with in the file.
    package let bytes: [UInt8]
    /// The text in UTF-8, with the line ends of the file.
    let original: [UInt8]
    /// The folders between `Migrations` or `Queries` and the file.
    var subfolders: [String] = []
    /// Whether the path is exactly `Migrations/*.sql` or `Queries/*.sql`. Earlier versions read only such files.
    var hasStandardPath = true
    /// For settings from Git, their path in the working tree, which has the extensions that Git does not track.
    var workingPath: String?

    package init(path: String, bytes: [UInt8]) {
        self.path = path
        self.original = bytes
        self.bytes = TextEncoding.normalized(bytes)
    }

    package init(path: String, text: String) { self.init(path: path, bytes: Array(text.utf8)) }

    /// The name of the file, without its folders and its extension.
    package var name: String {
        let file = self.path.split(separator: "/").last ?? ""
        guard let dot = file.lastIndex(of: "."), dot != file.startIndex else { return String(file) }
        return String(file[..<dot])
    }

    /// The name of the file after those of its subfolders, which is unique among the query files.
    var qualifiedName: String { FolderListing.qualifiedName(self.name, in: self.subfolders) }

    /// Reports the first byte that is not text.
    ///
    /// - Parameter advice: A further step after converting a file with invalid bytes, which changes its characters.
    func checkEncoding(_ diagnostics: inout Diagnostics, advice: String = "") {
        if let offset = self.bytes.firstIndex(of: 0) {
            diagnostics.error(
                self, offset,
                "this file contains a zero byte, so it may be UTF-16 without a byte order mark, UTF-32, or no text; "
                    + "save it as UTF-8")
        } else if let offset = TextEncoding.firstInvalidOffset(in: self.bytes) {
            diagnostics.error(
                self, offset,
                "this file is not UTF-8: the byte 0x\(String(self.bytes[offset], radix: 16, uppercase: true)) "
                    + "may be Windows-1252, Latin-1, or another encoding; save the file as UTF-8\(advice)")
        }
    }

    /// The lines, without line breaks.
    var lines: [Range<Int>] {
        var (lines, start) = ([Range<Int>](), 0)
        while start < self.bytes.count {
            let end = self.bytes[start...].firstIndex(of: UInt8(ascii: "\n")) ?? self.bytes.count
            lines.append(start..<end)
            start = end + 1
        }
        return lines
    }

    /// A word in a line, delimited by whitespace.
    struct Word {
        var text: String
        var offset: Int
    }

    func words(in range: Range<Int>) -> [Word] {
        var (words, start) = ([Word](), range.lowerBound)
        while start < range.upperBound {
            let end: Int = self.bytes[start..<range.upperBound].firstIndex(where: { $0 <= 32 }) ?? range.upperBound
            if end > start { words.append(Word(text: self.text(start..<end), offset: start)) }
            start = end + 1
        }
        return words
    }

    func text(_ range: Range<Int>) -> String { String(decoding: self.bytes[range], as: UTF8.self) }

    /// Returns the line and the column of a byte, both starting at one. Columns count Unicode scalars.
    func position(of offset: Int) -> (line: Int, column: Int) {
        var (line, column) = (1, 1)
        for byte in self.bytes.prefix(offset) {
            if byte == UInt8(ascii: "\n") {
                line += 1
                column = 1
            } else if byte & 0xc0 != 0x80 {
                column += 1
            }
        }
        return (line, column)
    }
}
