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

    /// Creates a file from text in UTF-8, UTF-16, or UTF-32.
    package init(path: String, bytes: [UInt8]) {
        self.path = path
        self.original = TextEncoding.utf8(from: bytes)
        self.bytes = TextEncoding.normalized(self.original)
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

    /// Reports the first bytes that are not text. They cause only a warning if they are all in comments.
    ///
    /// - Parameters:
    ///   - advice: Text to append to the message.
    ///   - comments: The ranges of the comments, in order.
    func checkEncoding(_ diagnostics: inout Diagnostics, advice: String = "", comments: () -> [Range<Int>]) {
        if let offset = self.bytes.firstIndex(of: 0) {
            return diagnostics.error(
                self, offset, "this file contains a zero byte, so it is not text or is damaged UTF-16; save it as UTF-8"
            )
        }
        let invalid = TextEncoding.invalidOffsets(in: self.bytes)
        guard let first = invalid.first else { return }
        var comments = comments()[...]
        let inCode = invalid.first { offset in
            comments = comments.drop { $0.upperBound <= offset }
            return comments.first?.contains(offset) != true
        }
        let message =
            "this file is not UTF-8: the byte 0x\(String(self.bytes[inCode ?? first], radix: 16, uppercase: true)) "
            + "may be Windows-1252, Latin-1, or another encoding; save the file as UTF-8\(advice)"
        if let inCode { diagnostics.error(self, inCode, message) } else { diagnostics.warning(self, first, message) }
    }

    /// Returns the ranges of the comments, if the file contains SQL.
    func sqlComments() -> [Range<Int>] {
        Token.all(in: self.bytes, 0..<self.bytes.count).filter { $0.kind == .comment }.map(\.range)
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
