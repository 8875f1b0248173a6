import NodeProcess
import TestSupport
import TestTraits
import Testing

@testable import DqliteCommand

/// Compares the output for random values with ``OutputReference``.
@Suite(.exclusive, .timeLimit(.minutes(5)))
struct OutputTests {
    private static let characters = [
        "'", "'", "=", "+", "-", "@", "＝", "＠", " ", "\t", "\r", "\n", "\n", "\"", ",", ";", "|", "\\", "x", "a", "1",
        #"\n"#, #"\r"#, #"\012"#, #"\015"#, "\0", "\u{b}", "\u{1b}", "\u{7f}", "\u{85}", "\u{9f}", "\u{a0}", "\u{ad}",
        "\u{301}", "\u{200d}", "\u{2028}", "\u{202e}", "\u{2066}", "\u{3000}", "\u{feff}", "\u{fffd}", "\u{10ffff}",
        "é", "я", "€", "漢", "か", "\u{3099}", "한", "\u{11a8}", "😀", "🇩", "a longer piece of plain text",
    ].map { Array($0.utf8) }
    /// Parts of characters, forms that are too long, a surrogate, and a number above the last character.
    private static let invalid: [[UInt8]] = [
        [0x80], [0xc3], [0xe2, 0x80], [0xf0, 0x9f, 0x98], [0xc1, 0xbf], [0xe0, 0x9f, 0xbf], [0xf0, 0x8f, 0xbf, 0xbf],
        [0xed, 0xa0, 0x80], [0xf4, 0x90, 0x80, 0x80], [0xf8, 0x88, 0x80, 0x80, 0x80], [0xff],
    ]

    private static func text(_ random: inout SeededRandom) -> [UInt8] {
        (0..<random.pick([0, 1, 1, 2, 3, 5, 12])).flatMap { _ in
            random.pick(random.once(in: 25) ? Self.invalid : Self.characters)
        }
    }

    private static func value(_ random: inout SeededRandom) -> (value: OutputReference.Value, sql: String) {
        switch random.below(8) {
        case 0: return (.null, "NULL")
        case 1:
            let number = random.pick([.min, .max, 0, Int64(truncatingIfNeeded: random.next()) >> random.below(64)])
            return (.integer(number), "\(number)")
        case 2:
            // SQLite reads these numbers exactly.
            let number = random.pick([.infinity, -.infinity, 1e19, -3, Double(random.below(1 << 20) - 9999) / 256])
            return (.real(number), "\(number)".replacing("inf", with: "9e999"))
        case 3:
            let bytes = Self.text(&random)
            return (.blob(bytes), "x'\(OutputReference.hex(bytes))'")
        default:
            let bytes = Self.text(&random)
            return (.text(bytes), "CAST(x'\(OutputReference.hex(bytes))' AS TEXT)")
        }
    }

    @Test(arguments: 0..<sized(2, full: 100) as Range<UInt64>)
    func textHasTheEscapesOfItsFormat(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        for _ in 0..<2500 {
            let formatter = CellFormatter(
                format: random.chance(40) ? .csv : random.pick(OutputFormat.allCases), isRaw: random.chance(30),
                isTerminal: random.chance(30), quotesText: random.chance(10),
                separator: random.chance(70) ? nil : random.pick(Array(#"x\' 1"#.utf8)))
            let text = Self.text(&random)
            var (output, changes, reference) = (Array("=".utf8), CSVChanges(), OutputReference(formatter))
            text.withUnsafeBufferPointer { formatter.append(text: $0, to: &output, changes: &changes) }
            let expected = "=".utf8 + reference.text(text)
            #expect(output == expected, "\(text) with \(formatter)")
            #expect(changes.marked == reference.marked && changes.escaped == reference.escaped, "\(text)")
        }
    }

    @Test func widthOfEachCharacterFollowsFromItsProperties() {
        let numbers = [0..<0x500, 0x2000..<0x2100, 0x2ff0..<0x3110, 0x4df0..<0x4e10, 0x9ff0..<0xa010, 0xd790..<0xd800]
        let scalars = (sized(0, full: 1) == 0 ? numbers : [0..<0x20000]).joined().compactMap(Unicode.Scalar.init)
        let texts = scalars.map { "é\($0)\($0)한\($0)" }
        #expect(texts.filter { Terminal.width(of: $0) != OutputReference.width($0) } == [])
    }

    @Test(arguments: 0..<sized(2, full: 100) as Range<UInt64>)
    func resultsAndDumpsEqualTheReference(seed: UInt64) async throws {
        var random = SeededRandom(seed: seed)
        // A table takes its widths from the first 1,000 rows.
        let (names, count) = seed % 2 == 0 ? (["a", "漢 字", "=c", "d\"", "e"], 100) : (["a"], 1100)
        var rows = (0..<count).map { _ in names.map { _ in Self.value(&random) } }
        rows.append(names.map { (.text(Array($0.utf8)), "'\($0)'") })
        let values = rows.map { $0.map(\.value) }
        let columns = names.map { "`\($0)`" }.joined(separator: ",")
        let list = rows.map { "(\($0.map(\.sql).joined(separator: ",")))" }.joined(separator: ",")
        try await Node.with { node in
            _ = try await node.sql(input: "CREATE TABLE t (\(columns)); INSERT INTO t VALUES \(list)".utf8)
            for format in OutputFormat.allCases {
                var reference = OutputReference(CellFormatter(format: format, isRaw: false, isTerminal: false))
                let expected = reference.result(names, values)
                let output = try await node.sql("--format", format.rawValue, "SELECT * FROM t").output
                #expect(output.utf8.elementsEqual(expected.utf8), "\(format)")
            }
            let lines = try values.map { try $0.map(OutputReference.literal).joined(separator: ",") }
            let dump = try await node.sql(".dump --data-only").output
            #expect(dump.utf8.elementsEqual(lines.map { "INSERT INTO t VALUES(\($0));\n" }.joined().utf8))
        }
    }
}
