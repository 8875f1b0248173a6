import Foundation
import Synchronization

/// The source files that the tests were built from.
enum Repository {
    static let root: String = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        .deletingLastPathComponent().path(percentEncoded: false).trimmingSuffix("/")

    /// Returns the paths of all Swift files in a folder, relative to the root, or an empty array if the folder does not
    /// exist.
    static func swiftFiles(under folder: String) throws -> [String] {
        guard let enumerator = FileManager.default.enumerator(atPath: Self.root + "/" + folder) else { return [] }
        return enumerator.compactMap { $0 as? String }.filter { $0.hasSuffix(".swift") }.map { folder + "/" + $0 }
            .sorted()
    }

    static func text(of file: String) throws -> String {
        try String(contentsOfFile: Self.root + "/" + file, encoding: .utf8)
    }

    private static let cache = Mutex<[String: [String]]>([:])

    /// Returns the lines of a file. Each file is read once, and split as bytes, because many rules examine all files.
    static func lines(of file: String) throws -> [String] {
        try Self.cache.withLock { cache in
            if let lines = cache[file] { return lines }
            let lines = try Self.text(of: file).withCString { start in
                var (lines, rest) = ([String](), start)
                while let end = strchr(rest, 0x0a).map({ UnsafePointer($0) }) {
                    lines.append(
                        String(decoding: UnsafeRawBufferPointer(start: rest, count: end - rest), as: UTF8.self))
                    rest = end + 1
                }
                return lines + [String(cString: rest)]
            }
            cache[file] = lines
            return lines
        }
    }

    /// Returns a file without its lines of comments.
    static func code(of file: String) throws -> String {
        try Self.lines(of: file).filter { !$0.isEmpty && !$0.begins(with: "//") }.joined(separator: "\n")
    }

    /// Returns the modules that a file imports.
    static func imports(of file: String) throws -> [String] {
        try Self.lines(of: file).filter { $0.has("import ") }.compactMap { line in
            var words = line.split(separator: " ").drop { $0.hasPrefix("@") }
            if let first = words.first, ["public", "package", "internal", "private", "fileprivate"].contains(first) {
                words = words.dropFirst()
            }
            guard words.first == "import", let module = words.dropFirst().first else { return nil }
            let kinds: Set<Substring> = ["struct", "class", "enum", "protocol", "func", "var", "let", "typealias"]
            let name = kinds.contains(module) ? words.dropFirst(2).first ?? module : module
            return String(name.split(separator: ".")[0])
        }
    }
}

extension String {
    /// Like `contains`, which is many times slower because it compares characters.
    func has(_ part: String) -> Bool { strstr(self, part) != nil }

    /// Like `hasPrefix`, but ignores the indentation.
    func begins(with prefix: String) -> Bool {
        self.withCString { strncmp($0 + strspn($0, " "), prefix, prefix.utf8.count) == 0 }
    }

    fileprivate func trimmingSuffix(_ suffix: String) -> String {
        self.hasSuffix(suffix) ? String(self.dropLast(suffix.count)) : self
    }
}
