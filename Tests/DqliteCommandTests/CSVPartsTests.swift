import NodeProcess
import TestSupport
import TestTraits
import Testing

@testable import DqliteCommand

/// Tests that the parts in which an import reads and sends a file do not matter.
@Suite(.exclusive, .timeLimit(.minutes(5)))
struct CSVPartsTests {
    /// The parser copies runs of bytes at once, which it cannot do if they arrive one by one.
    @Test(arguments: 0..<sized(1, full: 100) as Range<UInt64>)
    func parserReadsTheSameRowsByteByByte(seed: UInt64) {
        func result(of parts: [[UInt8]]) -> [String] {
            var (parser, failure) = (CSVParser(separator: UInt8(ascii: ","), firstLine: 1, removesMarks: true), "")
            do throws(ScriptFailure) {
                for part in parts { try parser.append(part) }
                try parser.finish()
            } catch {
                failure = error.description
            }
            return parser.rows.flatMap { row in
                row.cells.map { "\(row.line) \(row.marks) \($0.isQuoted) \($0.isIndented) \($0.text)" }
            } + [failure]
        }
        var random = SeededRandom(seed: seed)
        let pieces = ["ab", "c", ",", ",\"", "\",", "\"\"", "\r", "\n", "\r\n", " ", "'=", "\u{feff}", "¿"]
        for _ in 0..<1000 {
            let text: [UInt8] = (0..<random.below(16)).flatMap { _ in
                random.once(in: 60) ? [random.pick([0, 0xff, 0xc3])] : Array(random.pick(pieces).utf8)
            }
            #expect(result(of: [text]) == result(of: text.map { [$0] }), "\(text)")
        }
    }

    @Test func rowsThatWaitForTheNextPartOfTheFileKeepTheirLines() async throws {
        // The file has more than 256 KiB, which the command reads at a time, and that part ends in row 2,427.
        func file(repeating repeated: Int?) -> String {
            "n,name\n"
                + (1...3100).map { "\(100_000 + ($0 == repeated ? 1 : $0)),\(String(repeating: "x", count: 100))\n" }
                .joined()
        }
        try await Node.with { node in
            _ = try await node.sql("CREATE TABLE t (n INTEGER UNIQUE, name TEXT)")
            for row in [2002, 3002] {
                let ended = try await node.sql(".import \(try node.file("t.csv", file(repeating: row))) t")
                #expect(ended.status == 1 && ended.errors.contains("line \(row + 1)\n"), "\(ended)")
            }
            let script =
                ".import \(try node.file("t.csv", file(repeating: nil))) t\nSELECT sum(n = rowid + 100000) FROM t"
            #expect(try await node.sql("--no-header", script).output == "3100\n")
        }
    }
}
