import Foundation
import NodeProcess
import TestSupport
import TestTraits
import Testing

/// Exports tables as CSV, and imports them again.
@Suite(.exclusive, .timeLimit(.minutes(5)))
struct CSVRoundTripTests {
    private static let pieces = [
        "'", "'", "=", "+", "-", "@", "＝", " ", "\t", "\r", "\n", "\"", ",", ";", "|", "\\", "\0", "\u{1a}", "\u{a0}",
        "\u{feff}", "\u{301}", "a", "b", "1", "1.200", "é", "😀", "NULL",
    ]

    @Test func eachSideSaysOnceWhatItHasChanged() async throws {
        let rows = "('+49 30 1234'), ('@ada'), ('-12.50'), ('''=1'), ('''tis'), ('a')"
        let (schema, check) = ("CREATE TABLE t (a TEXT);", "SELECT group_concat(a, ' ') FROM t")
        let expected = try plainSQLite("\(schema) INSERT INTO t VALUES \(rows); \(check)") + "\n"
        try await Node.with { node in
            func load(_ text: String, _ option: String = "", flag: String = "--quote-text") async throws -> Node.Ended {
                let script = "BEGIN; DELETE FROM t;\n.import \(option) /dev/stdin t\n.mode list\n\(check); ROLLBACK"
                return try await node.sql("--no-header", flag, script, input: text.utf8)
            }
            _ = try await node.sql("\(schema) INSERT INTO t VALUES \(rows)")
            let marked = try await node.sql("--format", "csv", "SELECT * FROM t")
            #expect(marked.output == "a\n'+49 30 1234\n'@ada\n'-12.50\n''=1\n'tis\n\"a\"\n")
            let twice = try await node.sql("--format", "csv", "SELECT * FROM t; SELECT * FROM t")
            #expect(twice.errors.wholeMatch(of: /8 cells got an apostrophe.*\n/) != nil, "\(twice)")
            let loaded = try await load(marked.output)
            #expect(loaded.output == expected && loaded.errors.contains("\n4 cells lost the apostrophe"), "\(loaded)")

            let raw = try await node.sql("--format", "csv", "--raw", "SELECT * FROM t")
            #expect(raw == Node.Ended(output: "a\n+49 30 1234\n@ada\n-12.50\n'=1\n'tis\n\"a\"\n"))
            for kept in [try await load(raw.output, "--raw"), try await load(raw.output, flag: "--raw")] {
                #expect(kept.output == expected && !kept.errors.contains("apostrophe"), "\(kept)")
            }
            let bytes = try await node.sql("--format", "csv", "SELECT CAST(x'e9' AS TEXT) a")
            #expect(bytes.errors.hasPrefix("1 cell got escapes"))
        }
    }

    @Test(arguments: 0..<sized(3, full: 300) as Range<UInt64>)
    func randomTextComesBackUnchanged(seed: UInt64) async throws {
        var random = SeededRandom(seed: seed)
        let names = ["a", "\"=b\"", "c"].prefix(Int(seed % 3) + 1)
        let rows = (0..<300).map { _ in
            let cells = names.map { _ in
                let text = (0..<random.below(5)).map { _ in random.pick(Self.pieces) }.joined()
                return "CAST(x'\(text.utf8.map { String(format: "%02x", $0) }.joined())' AS TEXT)"
            }
            return "(\(cells.joined(separator: ",")))"
        }
        let columns = names.map { $0 + " TEXT" }.joined(separator: ",")
        let fill = "CREATE TABLE t (\(columns)); INSERT INTO t VALUES \(rows.joined(separator: ","));"
        func check(_ table: String) -> String {
            "SELECT group_concat(\(names.map { "hex(\($0))" }.joined(separator: " || ':' || "))) FROM \(table);"
        }
        let expected = try plainSQLite(fill + check("t"))
        try await Node.with { node in
            _ = try await node.sql(input: fill.utf8)
            for (separator, option) in [(",", ""), (",", "--raw"), (random.pick([";", "|", "tab"]), "")] {
                let flags = option.isEmpty ? [] : ["--format", "csv", option]
                let export = ".mode csv\n.separator '\(separator)'\nSELECT * FROM t"
                let file = try await node.run(node.command() + flags + [export]).output
                let script = """
                    BEGIN; CREATE TABLE old (\(columns));
                    .import \(option) \(try node.file("t.csv", file)) old
                    .import \(option) \(node.folder)/t.csv new
                    \(check("old")) \(check("new")) ROLLBACK
                    """
                let ended = try await node.sql("--no-header", script)
                #expect(ended.output == "\(expected)\n\(expected)\n", "\(separator) \(option): \(ended.errors)")
            }
        }
    }
}
