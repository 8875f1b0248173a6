import Foundation

/// A file to which a process appends lines of JSON, which survive the process.
final class Journal: Sendable {
    private let file: FileHandle

    init(path: String) throws {
        try Data().write(to: URL(filePath: path))
        self.file = try FileHandle(forWritingTo: URL(filePath: path))
    }

    func append(_ entry: some Encodable) {
        do {
            try self.file.write(contentsOf: JSONEncoder().encode(entry) + [UInt8(ascii: "\n")])
        } catch {
            fatalError("cannot write to the journal: \(error)")
        }
    }

    /// Returns the entries of a journal. Ignores the last line if the process was killed while it wrote that line.
    static func entries<Entry: Decodable>(_ type: Entry.Type, path: String) throws -> [Entry] {
        try Data(contentsOf: URL(filePath: path)).split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
            .dropLast().map { try JSONDecoder().decode(type, from: $0) }
    }

    /// Returns the last complete entry of a journal, or `nil` if there is none or it is longer than 1 KiB.
    static func lastEntry<Entry: Decodable>(_ type: Entry.Type, path: String) -> Entry? {
        guard let file = FileHandle(forReadingAtPath: path) else { return nil }
        defer { try? file.close() }
        guard let size = try? file.seekToEnd(), (try? file.seek(toOffset: size - min(size, 1024))) != nil,
            let lines = try? file.readToEnd()?.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        else { return nil }
        return lines.dropLast().last.flatMap { try? JSONDecoder().decode(type, from: $0) }
    }
}
