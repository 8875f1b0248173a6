import DqliteFiles

/// Keeps the text that an import has read ahead in a temporary file, because a pipe cannot be read twice.
struct CSVSpool {
    private static let maximumSize: Int = 1 << 30

    private var file: OpenFile?
    /// The part of the file that was written, but not read.
    private var unread: Range<Int> = 0..<0

    var isEmpty: Bool { self.unread.isEmpty }
    var isFull: Bool { self.unread.upperBound >= Self.maximumSize }

    mutating func append(_ text: [UInt8]) throws(ScriptFailure) {
        do throws(FileError) {
            if self.file == nil {
                let directory: String = NodeCommand.environment["TMPDIR"].flatMap { $0.isEmpty ? nil : $0 } ?? "/tmp"
                self.file = try OpenFile.temporary("\(directory)/dqlite-import-\(UInt64.random(in: 0 ... .max))")
            }
            try self.file?.write(text, at: self.unread.upperBound)
        } catch {
            throw Self.failure(error)
        }
        self.unread = self.unread.lowerBound..<self.unread.upperBound + text.count
    }

    /// Returns the next part of the text.
    mutating func next() throws(ScriptFailure) -> [UInt8] {
        let part: Range<Int> = self.unread.prefix(256 << 10)
        self.unread = self.unread.dropFirst(part.count)
        do throws(FileError) { return try self.file?.bytes(part) ?? [] } catch { throw Self.failure(error) }
    }

    private static func failure(_ error: FileError) -> ScriptFailure {
        ScriptFailure(
            "cannot use a temporary file to look for the notation of numbers: \(error.reason); set TMPDIR, or add "
                + "--decimal-point or --decimal-comma")
    }
}
