import Foundation
import TestTraits
import Testing

/// Checks the layout of the manual, and its links.
@Suite(.exclusive) struct ManualTests {
    private static let forContributors = ["architecture", "invariants", "testing", "changing-the-protocol"]

    private static func pages() throws -> [String] {
        try FileManager.default.contentsOfDirectory(atPath: Repository.root + "/docs").sorted()
            .filter { $0.hasSuffix(".md") }.map { "docs/" + $0 }
    }

    /// Returns the lines of a page that are not code.
    private static func prose(of page: String) throws -> [Substring] {
        var isCode = false
        return try Repository.text(of: page).split(separator: "\n").filter { line in
            if line.drop(while: { $0 == " " }).hasPrefix("```") { isCode.toggle() }
            return !isCode
        }
    }

    /// Returns the names that GitHub gives to the headings of a page.
    private static func anchors(of page: String) throws -> [String] {
        try self.prose(of: page).filter { $0.hasPrefix("#") }.map { heading in
            heading.drop { $0 == "#" }.dropFirst().lowercased().filter {
                $0.isLetter || $0.isNumber || " -_".contains($0)
            }
            .replacing(" ", with: "-")
        }
    }

    @Test func linksLeadToFilesAndHeadings() throws {
        let others = ["README.md", "CONTRIBUTING.md", "CHANGELOG.md", ".github/SECURITY.md"]
        let pattern = /\]\((?!https?:)([^)#\s]*)#?([^)\s]*)\)/
        var anchors: [String: [String]] = [:]
        for page in try Self.pages() + others {
            for line in try Self.prose(of: page) where line.contains("](") {
                for link in line.matches(of: pattern) {
                    let folder = URL(filePath: Repository.root + "/" + page).deletingLastPathComponent()
                    let path = folder.appending(path: link.1).standardized.path
                    let target = link.1.isEmpty ? page : String(path.dropFirst(Repository.root.count + 1))
                    #expect(FileManager.default.fileExists(atPath: path), "\(page) links to \(link.1)")
                    guard !link.2.isEmpty else { continue }
                    anchors[target] = try anchors[target] ?? Self.anchors(of: target)
                    #expect(anchors[target]?.contains(String(link.2)) == true, "\(page) links to \(link.0)")
                }
            }
        }
    }

    @Test func sourcesNamePagesAndHeadingsThatExist() throws {
        let pages = try Self.pages()
        for file in try Repository.swiftFiles(under: "Sources") {
            for line in try Repository.text(of: file).split(separator: "\n") where line.contains("docs/") {
                for name in line.matches(of: /(?:"([A-Z][\w ]+)" in )?(docs\/[\w-]+\.md)/) {
                    try #require(pages.contains(String(name.2)), "\(file) names \(name.2)")
                    guard let heading = name.1 else { continue }
                    #expect(
                        try Self.prose(of: String(name.2)).contains { $0.hasSuffix("## " + heading) },
                        "\(file) names \(name.0)")
                }
            }
        }
    }

    @Test func referencesToDocCommentsAreLinks() throws {
        for page in try Self.pages() + ["README.md"] {
            let paragraphs: [String] = try Repository.text(of: page).components(separatedBy: "\n\n")
            for paragraph in paragraphs where paragraph.contains("doc comment") || paragraph.contains("doc\ncomment") {
                #expect(paragraph.contains("Sources/"), "\(page): \(paragraph)")
            }
        }
    }

    @Test func readmeRepeatsOnlyFiguresOfThePageOnPerformance() throws {
        func figures(in text: String) -> Set<Substring> { Set(text.matches(of: /\d+(?:[.,]\d+)*/).map(\.output)) }
        let sections = try Repository.text(of: "README.md").components(separatedBy: "\n## ")
        let headlines = figures(in: try #require(sections.first { $0.hasPrefix("Speed") }))
        #expect(headlines.subtracting(figures(in: try Repository.text(of: "docs/performance.md"))) == [])
    }

    @Test func indexListsAllPages() throws {
        let index = try Repository.text(of: "docs/README.md")
        #expect(try Self.pages().filter { !index.contains("](\($0.dropFirst(5)))") } == ["docs/README.md"])
    }

    @Test func onlyThePagesAboutCompatibilityNameARelease() throws {
        let allowed = (["upgrading", "protocol"] + Self.forContributors).map { "docs/\($0).md" }
        for page in try Self.pages() + ["README.md"] where !allowed.contains(page) {
            let lines = try Self.prose(of: page).filter { $0.contains(".0") && $0.contains(/\b0\.[1-7]\.0\b/) }
            #expect(lines == [], "\(page)")
        }
    }
}
