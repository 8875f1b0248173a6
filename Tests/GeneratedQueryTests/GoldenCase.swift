import Foundation

/// A folder in `Tests/GoldenQueries/Golden` with expected code for queries.
struct GoldenCase {
    static let folder = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        .appending(path: "GoldenQueries")

    static func all() throws -> [GoldenCase] {
        try self.names(in: "Golden").map(GoldenCase.init).filter { self.text("Golden/\($0.name)/query.swift") != nil }
    }

    let name: String

    private static func names(in path: String) throws -> [String] {
        try FileManager.default.contentsOfDirectory(
            atPath: self.folder.appending(path: path).path(percentEncoded: false)
        )
        .sorted()
    }

    private static func text(_ path: String) -> String? {
        try? String(contentsOf: self.folder.appending(path: path), encoding: .utf8)
    }

    /// Returns the scripts that create and fill the tables. The rows are in the files named `rows.txt`.
    func scripts() throws -> [String] {
        let own = "Golden/\(self.name)"
        let hasMigrations = try Self.names(in: own).contains { $0.hasSuffix(".sql") && $0 != "query.sql" }
        return try ((hasMigrations ? [] : ["Migrations"]) + [own]).flatMap { folder in
            let migrations = try Self.names(in: folder).filter { $0.hasSuffix(".sql") && $0 != "query.sql" }
            return (migrations + ["rows.txt"]).compactMap { Self.text("\(folder)/\($0)") }
        }
    }

    /// Returns the command and the original text of a statement.
    func statement(_ function: String) -> (command: String, sql: String)? {
        let text = Self.text("Golden/\(self.name)/query.sql") ?? ""
        let headers = text.matches(of: /(?:--|\/\*) name: ?(\w+) :(\w+).*/)
        guard let index = headers.firstIndex(where: { $0.1 == function }) else { return nil }
        let end = index + 1 < headers.count ? headers[index + 1].range.lowerBound : text.endIndex
        return (String(headers[index].2), String(text[headers[index].range.upperBound..<end]))
    }

    /// Returns Swift code that calls each function of the expected code with sample arguments.
    func calls() -> String {
        let code = Self.text("Golden/\(self.name)/query.swift") ?? ""
        let function = /func (\w+)\(([^{]*?)options \w+: DqliteCall/
        func arguments(_ parameters: Substring) -> [String] {
            parameters.matches(of: /`?(\w+)`?: ([^\s,]+)/).map { match in
                let isList = match.2.hasPrefix("[") && !match.2.hasPrefix("[UInt8]")
                return "\(match.1): arguments.\(isList ? "list" : "value")(\"\(match.1)\") as \(match.2)"
            }
        }
        return code.matches(of: function).map { match in
            var list = arguments(match.2)
            if let rows = match.2.firstMatch(of: /_ rows: \[\(?([^\]]*?)\)?\],/) {
                let row = rows.1.contains(":") ? arguments(rows.1) : ["arguments.value(\"\") as \(rows.1)"]
                list =
                    ["arguments.rows { (\(row.joined(separator: ", "))) }"]
                    + arguments(match.2[rows.range.upperBound...])
            }
            let head = "calls.add(\"\(self.name)\", \"\(match.1)\")"
            return """
                        \(head) { database, arguments in
                            try await database.\(match.1)(\(list.joined(separator: ", ")))
                        }

                """
        }.joined()
    }
}
