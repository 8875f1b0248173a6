import Foundation

/// A Markdown page of the repository, whose examples must be part of files that the tests compile or run.
package struct DocumentationPage: Sendable {
    /// A fenced block of code.
    package struct Example: Hashable, Sendable, CustomStringConvertible {
        /// The word after the opening fence, such as `swift`.
        package var language: String
        /// The line of the opening fence, starting at 1.
        package var line: Int
        package var code: String

        package var description: String { "line \(self.line):\n\(self.code)" }
    }

    package private(set) var examples: [Example] = []

    /// Reads a page.
    ///
    /// - Parameter path: The path from the root of the repository.
    package init(_ path: String) throws { self.init(text: try Self.read(path)) }

    package init(text: String) {
        var open: Example?
        for (index, line) in text.split(separator: "\n", omittingEmptySubsequences: false).enumerated() {
            let start = line.drop { $0 == " " }
            if !start.hasPrefix("```") {
                open?.code += line + "\n"
            } else if let example = open {
                self.examples.append(example)
                open = nil
            } else {
                open = Example(language: String(start.dropFirst(3)), line: index + 1, code: "")
            }
        }
    }

    /// Returns the examples whose lines do not occur consecutively in one of the files, ignoring indentation.
    ///
    /// - Parameter paths: The paths from the root of the repository.
    package func examples(
        in languages: Set<String> = ["swift", "sql"], missingFrom paths: [String]
    ) throws -> [Example] {
        self.examples(in: languages, missingFromTexts: try paths.map(Self.read))
    }

    package func examples(in languages: Set<String> = ["swift", "sql"], missingFromTexts texts: [String]) -> [Example] {
        let files = texts.map(Self.lines)
        return self.examples.filter { example in
            let lines = Self.lines(example.code)
            return languages.contains(example.language) && !files.contains { $0.firstRange(of: lines) != nil }
        }
    }

    /// Returns the cells of the first table after a heading, without the table's header.
    package static func table(after heading: String, in path: String) throws -> [[String]] {
        let rows = try self.lines(self.read(path)).drop { $0 != heading }.drop { !$0.hasPrefix("|") }
        return rows.prefix { $0.hasPrefix("|") }.dropFirst(2).map { row in
            row.split(separator: "|").map { $0.trimmingCharacters(in: .whitespaces) }
        }
    }

    private static func lines(_ text: String) -> [Substring] {
        text.split(separator: "\n").map { $0.drop { $0 == " " } }.filter { !$0.isEmpty }
    }

    private struct Stale: Error, CustomStringConvertible { var description: String }

    /// Throws unless the generated part of a page is `text`. With `DQLITE_RECORD=1`, rewrites that part instead.
    package static func expect(_ text: String, in path: String) throws {
        let (start, end) = ("<!-- generated -->\n", "<!-- /generated -->")
        let page = try self.read(path)
        guard let from = page.range(of: start), let to = page.range(of: end) else {
            throw Stale(description: "\(path) has no generated part")
        }
        let expected = page.replacingCharacters(in: from.upperBound..<to.lowerBound, with: "\n" + text + "\n")
        if ProcessInfo.processInfo.environment["DQLITE_RECORD"] == "1" {
            return try expected.write(to: self.root.appending(path: path), atomically: true, encoding: .utf8)
        }
        if page != expected { throw Stale(description: "\(path) is stale; set DQLITE_RECORD=1 to rewrite it") }
    }

    private static let root = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        .deletingLastPathComponent()

    /// Returns the text of a file, whose path starts at the root of the repository.
    package static func read(_ path: String) throws -> String {
        try String(contentsOf: self.root.appending(path: path), encoding: .utf8)
    }
}
