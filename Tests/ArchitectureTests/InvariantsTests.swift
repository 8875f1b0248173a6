import Foundation
import TestTraits
import Testing

/// Comments cite rules by number, and one page names the code and the tests of each rule. These tests fail if such a
/// reference becomes invalid.
@Suite(.exclusive) struct InvariantsTests {
    /// The page without the definitions of its links.
    private let text: String
    /// The names that the page links to, with the paths of their files.
    private let links: [(name: Substring, path: Substring)]
    private let numbers: [Int]

    init() throws {
        let page = try Repository.text(of: "docs/invariants.md")
        let definition = /(?m)^\[`(.+)`\]: \.\.\/(.+)$/
        self.links = page.matches(of: definition).map { ($0.1, $0.2) }
        self.text = page.replacing(definition, with: "")
        self.numbers = Self.rules(in: self.text[...]).compactMap(Self.number(of:))
    }

    private static func rules(in text: Substring) -> [Substring] { Array(text.split(separator: "\n### ").dropFirst()) }

    private static func number(of rule: Substring) -> Int? { Int(rule.prefix { $0 != "." }) }

    @Test func rulesAreNumberedAndNameTheirCodeAndTests() {
        let rules = Self.rules(in: self.text[...])
        #expect(rules.count >= 36 && Set(self.numbers).count == rules.count)
        var used: Set<Substring> = []
        for rule in rules {
            let text = rule.split(whereSeparator: \.isWhitespace).joined(separator: " ")
            #expect(text.contains("Enforced by [`") && text.contains("Tested by [`"), "\(text)")
            used.formUnion(rule.matches(of: /\[`([^`]+)`\]/).map(\.1))
        }
        #expect(used == Set(self.links.map(\.name)))
    }

    @Test func contentsListTheRulesOfEachSubsystem() throws {
        let sections: [Substring] = self.text.split(separator: "\n## ")
        let rows: [Substring] = sections[0].split(separator: "\n").filter { $0.hasPrefix("| [") }
        try #require(!rows.isEmpty && rows.count == sections.count - 1)
        for (row, section) in zip(rows, sections.dropFirst()) {
            let heading = section.prefix { $0 != "\n" }
            let numbers = Self.rules(in: section).compactMap(Self.number(of:))
            let list = numbers.map { "\($0)" }.joined(separator: ", ")
            #expect(numbers == numbers.sorted())
            #expect(row.hasPrefix("| [\(heading)]") && row.hasSuffix(" | \(list) |"), "\(heading): \(list)")
        }
    }

    @Test func citedRulesExist() throws {
        var citations = 0
        for file in try SourceRulesTests.handwrittenFiles() {
            let text = try Repository.lines(of: file).filter { $0.has("ule") }.joined(separator: "\n")
            for match in text.matches(of: /[Rr]ules? (\d+(?:(?:, | and | to )\d+)*)/) {
                for number in match.1.split(whereSeparator: { !$0.isNumber }).compactMap({ Int($0) }) {
                    #expect(self.numbers.contains(number), "\(file) cites rule \(number)")
                    citations += 1
                }
            }
        }
        #expect(citations > 0)
    }

    @Test func linkedFilesDeclareTheirNames() throws {
        for (name, path) in self.links {
            let text = try #require(try? Repository.text(of: String(path)), "\(name) links to \(path)")
            let parts = name.split { $0 == "." || $0 == "/" }
            let pattern =
                path.hasSuffix(".swift")
                ? #"\b(?:actor|case|class|enum|func|let|protocol|struct|var)\b[^(:={\n]*\b\#(parts.last!)\b"#
                : #"(?m)^[#\w][\w *]*\b\#(parts.last!)\b"#
            #expect(text.contains(try Regex(pattern)), "\(path) does not declare \(name)")
            if parts.count > 1 {
                let type = try Regex(#"\b(?:actor|class|enum|extension|protocol|struct) (?:\w+\.)*\#(parts[0])\b"#)
                #expect(text.contains(type), "\(path) does not declare \(name)")
            }
        }
    }

    /// Rule 19. The application may also use SQLite, so the sources must not change SQLite's global settings. The only
    /// exception is the memory limit, for which a program asks with `prepareProcess`.
    @Test func sourcesDoNotChangeSQLiteForTheProcess() throws {
        let functions = /sqlite3_(auto_extension|config|enable_shared_cache|(hard|soft)_heap_limit64|shutdown)\(/
        let files = try FileManager.default.subpathsOfDirectory(atPath: Repository.root + "/Sources")
            .filter { $0.hasSuffix(".swift") || $0.hasSuffix(".c") || $0.hasSuffix(".h") }
        #expect(files.contains { $0.hasPrefix("CReplicaPager/") })
        for file in files {
            let text = try Repository.text(of: "Sources/" + file)
            if file != "CReplicaPager/memory_limits.c" {
                let call = text.firstMatch(of: functions)
                #expect(call == nil, "\(file) calls \(call?.0 ?? "")")
            }
            #expect(!text.contains(".limitSQLiteMemory(to: ") || file.hasSuffix("/DqliteNode+Process.swift"))
            let callers = ["DqliteCommand/NodeCommand.swift", "Dqlite/DqliteDatabase+Program.swift"]
            #expect(!text.contains("DqliteNode.prepareProcess(") || callers.contains(file))
        }
    }
}
