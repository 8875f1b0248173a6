import Foundation
import QueryGeneration
import TestTraits
import Testing

/// Compares the generator's output for SQL files with reviewed files.
///
/// Each folder in `Tests/GoldenQueries/Golden` is a case. It contains `query.sql`, and the expected Swift code or the
/// expected messages. A case without migrations uses those in `Tests/GoldenQueries/Migrations`. To update the expected
/// files, run the tests with the environment variable `DQLITE_RECORD=1`.
@Suite(.exclusive) struct GoldenQueryTests {
    static let folder = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        .appending(path: "GoldenQueries")
    static let records = ProcessInfo.processInfo.environment["DQLITE_RECORD"] == "1"
    static let cases = (try? FileManager.default.contentsOfDirectory(atPath: folder.appending(path: "Golden").path()))!
        .filter { !$0.hasPrefix(".") }.sorted()

    @Test(arguments: cases)
    func outputIsExpected(name: String) throws {
        let folder = Self.folder.appending(path: "Golden").appending(path: name)
        let files = try Self.sources(in: folder)
        let query = files.filter { $0.name == "query" }
        var migrations = files.filter { $0.name != "query" }
        let hasMigrations = !migrations.isEmpty
        if !hasMigrations { migrations = try Self.sources(in: Self.folder.appending(path: "Migrations")) }
        let configuration = try? String(contentsOf: folder.appending(path: "queries.conf"), encoding: .utf8)
        let result = QueryGeneration(
            migrations: migrations, queries: query,
            configuration: configuration.map { SourceFile(path: "queries.conf", text: $0) })

        let messages = result.diagnostics.map { "\($0)\n" }.joined()
        try Self.expect(messages, in: folder.appending(path: "messages.txt"))
        let code = result.files.first { $0.name == QueryGeneration.outputName("query") }?.text ?? ""
        var schema = result.files.first { $0.name == QueryGeneration.outputName("Migrations") }?.text ?? ""
        // All cases are compiled in one module, so their migrations and their tables' structs need unique names.
        let prefix = name.split(separator: "-").map(\.capitalized).joined()
        let tables = schema.matches(of: /(?:struct|typealias) (\w+Record)\b/.wordBoundaryKind(.simple)).map(\.1)
        func withUniqueNames(_ text: String) -> String {
            text.replacing("enum Migrations ", with: "enum \(prefix)Migrations ")
                .replacing(/\b(\w+Record)(?:Of)?\b/.wordBoundaryKind(.simple)) {
                    (tables.contains($0.1) ? prefix : "") + $0.0
                }
        }
        // The shared migrations would be the same in each case, so only the structs remain.
        if !hasMigrations {
            schema = tables.isEmpty ? "" : schema.replacing(/(?s)\n\/\/\/ The history.*?\n}\n/, with: "")
        }
        try Self.expect(withUniqueNames(code), in: folder.appending(path: "query.swift"), compiledAs: name)
        try Self.expect(
            withUniqueNames(schema), in: folder.appending(path: "migrations.swift"), compiledAs: name + "-migrations")
    }

    private static func sources(in folder: URL) throws -> [SourceFile] {
        try FileManager.default.contentsOfDirectory(atPath: folder.path()).filter { $0.hasSuffix(".sql") }.sorted()
            .map { SourceFile(path: $0, text: try String(contentsOf: folder.appending(path: $0), encoding: .utf8)) }
    }

    /// Compares output with the expected file, which does not exist if no output is expected. The folder `Compiled`
    /// contains a link to each file of expected code, so the tests build only if that code compiles.
    private static func expect(_ text: String, in file: URL, compiledAs name: String? = nil) throws {
        let link = name.map { self.folder.appending(path: "Compiled/\($0).swift") }
        if self.records {
            try? FileManager.default.removeItem(at: file)
            if let link { try? FileManager.default.removeItem(at: link) }
            if !text.isEmpty {
                try text.write(to: file, atomically: true, encoding: .utf8)
                let target = "../" + file.pathComponents.suffix(3).joined(separator: "/")
                if let link {
                    try FileManager.default.createSymbolicLink(atPath: link.path(), withDestinationPath: target)
                }
            }
        }
        if let link, !text.isEmpty {
            #expect(link.resolvingSymlinksInPath() == file.resolvingSymlinksInPath(), "\(link.path()) is missing")
        }
        let expected = (try? String(contentsOf: file, encoding: .utf8)) ?? ""
        // The words of a query plan differ between versions of SQLite.
        func withoutPlans(_ text: String) -> String {
            file.pathExtension == "txt" ? text.replacing(/Plan: .+/, with: "Plan: …") : text
        }
        #expect(withoutPlans(text) == withoutPlans(expected), "\(file.lastPathComponent) has changed")
    }
}
