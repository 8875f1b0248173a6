import Foundation
import TestTraits
import Testing

/// Checks that a file of the node uses only its own floor and those below. `scripts/check-floors` lets the compiler
/// confirm that, which also covers the members of extensions.
@Suite(.exclusive) struct FloorTests {
    /// The folders, from the bottom up.
    static let floors = ["Base", "Replication", "Serving", "Duties", "Program"]

    struct File {
        var path: String
        var floor: Int
        var code: String
    }

    private static func files() throws -> [File] {
        try Repository.swiftFiles(under: "Sources/DqliteNode").map { path in
            let floor = try #require(Self.floors.firstIndex(of: String(path.split(separator: "/")[2])), "\(path)")
            return File(path: path, floor: floor, code: try Repository.code(of: path))
        }
    }

    private static func matches(of pattern: String, in code: String) throws -> Set<String> {
        let found = try NSRegularExpression(pattern: pattern).matches(
            in: code, range: NSRange(code.startIndex..., in: code))
        let text = NSString(string: code)
        return Set(found.map { text.substring(with: $0.range(at: 1)) })
    }

    /// Describes each use of a type that only a higher floor declares.
    private static func violations(in files: [File]) throws -> [String] {
        let declaration = #"(?:@\w+ |[a-z]+ )*?(?:actor|class|enum|protocol|struct|typealias) ([A-Z]\w*)"#
        var floors: [String: Int] = [:]
        for file in files {
            for name in try Self.matches(of: "(?m)^" + declaration, in: file.code) { floors[name] = file.floor }
        }
        return try files.flatMap { file in
            let code = file.code.replacingOccurrences(of: #""[^"\n\\]*""#, with: "", options: .regularExpression)
            // Nested types and generic parameters hide the types of the module.
            let own = try Self.matches(of: "(?m)^ +" + declaration, in: file.code)
                .union(Self.matches(of: #"\b(?:class|func|struct) \w+<(\w+)"#, in: file.code))
            return try Self.matches(of: #"(?<![.\w])([A-Z]\w*)"#, in: code)
                .subtracting(own).filter { floors[$0] ?? 0 > file.floor }.map { "\(file.path) uses \($0)" }
        }
    }

    @Test func noFileUsesAHigherFloor() throws { #expect(try Self.violations(in: Self.files()) == []) }

    @Test func findsAnUpwardUse() throws {
        let planted = File(path: "New.swift", floor: 3, code: "struct New { let member: Member, log: RaftDriver }")
        #expect(try Self.violations(in: Self.files() + [planted]) == ["New.swift uses Member"])
    }

    @Test func memberIsOneShortFile() throws {
        let files = try Self.files().filter {
            try !Self.matches(of: #"(class|extension) Member\b"#, in: $0.code).isEmpty
        }
        try #require(files.map(\.path) == ["Sources/DqliteNode/Program/Member.swift"])
        #expect(
            try Repository.text(of: files[0].path).split(separator: "\n", omittingEmptySubsequences: false).count <= 400
        )
    }
}
