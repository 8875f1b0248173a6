import Foundation
import NodeProcess
import TestTraits
import Testing

/// Imports CSV files with `dqlite sql`.
@Suite(.exclusive, .timeLimit(.minutes(5)))
struct CSVImportTests {
    private static let rows = [
        ["id": "1", "full name": "Zoë, \"Z\"; €"], ["id": "007", "full name": "two\r\nlines\t😀"],
        ["id": "", "full name": "'); DROP TABLE t; --"],
    ]

    private static func text(separator: String = ",", end: String = "\n") -> String {
        let lines = Self.rows.map { "\($0["id"]!)\(separator)\"\($0["full name"]!.replacing("\"", with: "\"\""))\"" }
        return (["id\(separator)full name"] + lines).joined(separator: end)
    }

    @Test func readsFilesAsSpreadsheetsSaveThem() async throws {
        let mark = "\u{feff}"
        let files: [(text: String, encoding: String.Encoding, options: String)] = [
            (Self.text(), .utf8, "--csv"), (mark + Self.text(separator: ";", end: "\r\n") + "\r\n", .utf8, ""),
            (Self.text(separator: "|", end: "\r"), .utf8, ""), ("\n" + Self.text(end: ",,\n\n,,,\n \n"), .utf8, ""),
            (mark + Self.text(separator: "\t", end: "\r\n"), .utf16LittleEndian, "--encoding utf-16"),
            (mark + Self.text(), .utf16BigEndian, "--encoding UTF-16"),
            (Self.text(), .utf16LittleEndian, "--encoding utf-16le"), (mark + Self.text(), .utf8, "--encoding utf-8"),
            (mark + "sep=:\r\n" + Self.text(separator: ":"), .utf8, ""),
            ("Title, 1\n\n" + Self.text(separator: ";"), .utf8, "--skip 2"),
            (Self.text(separator: "^"), .utf8, "--separator ^"),
        ]
        try await Node.with { node in
            var script = ".mode json\n"
            for (index, file) in files.enumerated() {
                let path = try node.file("\(index).csv", file.text, encoding: file.encoding)
                script += ".import \(file.options) \(path) t\(index)\nSELECT * FROM t\(index);\n"
            }
            let ended = try await node.sql(script)
            let results = try ended.output.split(separator: "]\n").map {
                try JSONDecoder().decode([[String: String]].self, from: Data(($0 + "]").utf8))
            }
            #expect(results == files.map { _ in Self.rows }, "\(ended.errors)")

            let western = try node.file("w.csv", "a;a;;b\nZoë;€;“x”;1,5\n", encoding: .windowsCP1252)
            #expect(try await node.sql(".import \(western) w").errors.contains("w.csv, line 2\n"))
            let decoded = try await node.sql(".import --encoding windows-1252 \(western) w\nSELECT * FROM w")
            #expect(
                decoded
                    == Node.Ended(
                        output: "a_1\ta_2\tcolumn3\tb\nZoë\t€\t“x”\t1,5\n",
                        errors: "1 row imported (header in line 1, separator ';')\ncreated the table w\n"))

            let advice = try await node.run([Node.program, "import", "--members", node.address, "shop", western])
            #expect(advice.status == 1 && advice.errors.contains("shop '.import \(western) TABLE'"))
        }
    }

    @Test func encodingIsAnyThatTheSystemKnows() async throws {
        try await Node.with { node in
            func load(_ bytes: [UInt8], _ options: String) async throws -> Node.Ended {
                let script = "BEGIN;\n.import \(options) /dev/stdin t\nSELECT * FROM t; ROLLBACK"
                return try await node.sql("--no-header", script, input: bytes)
            }
            #expect(try await load([0x61, 10, 0xa3, 0xf3, 0x64, 0x9f], "--encoding windows-1250").output == "Łódź\n")
            // The converter holds the last letter back, because an accent could follow it.
            #expect(try await load([0x61, 10, 0x78, 0x61], "--encoding windows-1258").output == "xa\n")
            // The first read of the file ends inside a surrogate pair.
            let long = String(repeating: "😀", count: 70_000)
            #expect(
                try await load(Array(("a\n" + long).data(using: .utf16)!), "--encoding utf-16").output == long + "\n")
            let failures: [([UInt8], String, String)] = [
                ([0xff, 0xfe, 0x61, 0, 10, 0], "", "not UTF-8; name its encoding, such as --encoding utf-16 or"),
                ([0x61, 0, 10, 0, 0x62], "--encoding utf-16le", "line 2"),
                ([0x61, 10, 0x62, 10, 0xe9, 10, 0x63], "--encoding utf-8", "line 3"),
                ([0xff, 0xfe, 0x61, 0, 10, 0, 0x62, 0], "--encoding utf-16be", "opposite byte order"),
                ([0x61, 10, 0x81], "--encoding windows-1252", "not windows-1252; name another encoding"),
                ([0x61], "--encoding klingon", "does not know the encoding"),
            ]
            for (bytes, options, cause) in failures {
                let ended = try await load(bytes, options)
                #expect(ended.status == 1 && ended.errors.contains(cause), "\(ended)")
            }
        }
    }

    @Test func existingTableTakesColumnsByNameOrPosition() async throws {
        try await Node.with { node in
            func load(_ text: String, _ options: String = "") async throws -> Node.Ended {
                try await node.sql(
                    "--no-header",
                    """
                    BEGIN; CREATE TABLE t (id INTEGER, name TEXT DEFAULT 'x', g AS (1));
                    .import \(options) \(try node.file("t.csv", text)) t
                    SELECT group_concat(quote(id) || quote(name), ' ') FROM t; ROLLBACK;
                    """)
            }
            #expect(try await load("1,a\n2,\n", "--no-header").output == "1'a' 2''\n")
            #expect(try await load(" Name ,ID\na,1\n").output == "1'a'\n")
            #expect(try await load("id\n1\n").output == "1'x'\n")
            #expect(try await load("1,name\n", "--no-header").output == "1'name'\n")
            #expect(try await load(",\"\"\n,a\n1,\"\"\n", "--no-header --null ''").output == "NULL'' NULL'a' 1''\n")
            #expect(try await load("Title\nname,id\na,1\n", "--skip 1").output == "1'a'\n")
            #expect(
                try await load("1,a\n", "--no-header").errors.hasPrefix("1 row imported (no header, separator ',')\n"))
            #expect(try await load("id,nmae\n1,a\n").errors.contains("no column \"nmae\""))
            #expect(try await load("Nr,Titel\n1,a\n").errors.contains("no row names the columns"))
            let skipped = try await load("Nr,Titel\n1,a\n", "--skip 1")
            #expect(skipped.output == "1'a'\n")
        }
    }

    @Test func parentInTheSameTableMayComeLater() async throws {
        let rows = "id,parent\n" + (1...2500).map { "\($0),2500\n" }.joined()
        try await Node.with { node in
            _ = try await node.sql("CREATE TABLE t (id INTEGER PRIMARY KEY, parent REFERENCES T)")
            let orphan = try await node.sql(".import \(try node.file("t.csv", rows + "0,9999\n")) t")
            #expect(orphan.status == 1 && orphan.errors.contains("FOREIGN KEY"), "\(orphan)")
            let whole = try await node.sql(".import \(try node.file("t.csv", rows)) t\nSELECT count(*) n FROM t")
            #expect(whole.output == "n\n2500\n" && whole.status == 0)
        }
    }

    @Test func errorNamesTheLineAndImportsNothing() async throws {
        // The rows fill several statements and several reads of the file. Each has two lines.
        let many = "a,b\n" + (1...2500).map { "\($0),\"\(String(repeating: "é", count: 60))\r\n\"\r\n" }.joined()
        let files = [
            (many + "7,x\n0,y\n", "UNIQUE constraint failed", "line 5002"), (many + "0\n", "has 1 cell,", "line 5002"),
            ("a,b\n1,2,3\n", "has 3 cells", "line 2"), ("a,b\n\n1,\"x\n2,y\n", "closing quote", "line 3"),
            ("sep=,\ra,b\r2,\"x\"y\r", "text follows", "line 3"), ("a,b\n1,\0\n", "not UTF-8", "line 2"),
            ("Title;1\na;b\n1;2\n", "--skip", "line 1"), ("1,5;2\n", "',' or ';'", "t.csv"), ("\n", "no rows", "t.csv"),
        ]
        try await Node.with { node in
            _ = try await node.sql("CREATE TABLE t (a UNIQUE ON CONFLICT FAIL, b)")
            for (text, cause, place) in files {
                let ended = try await node.sql(".import \(try node.file("t.csv", text)) t")
                #expect(
                    ended.status == 1 && ended.errors.contains(cause) && ended.errors.contains(place + "\n"), "\(ended)"
                )
            }
            #expect(try await node.sql(".import \(try node.file("t.csv", "a,b\n1\n")) new").status == 1)
            #expect(try await node.sql(".tables\nSELECT count(*) n FROM t").output == "t\nn\n0\n")

            let whole = try node.file("t.csv", many, encoding: .utf16)
            let sums = try await node.sql(
                "--no-header", ".import --encoding utf-16 \(whole) t\nSELECT sum(a), sum(length(b)) FROM t")
            #expect(sums.output == "\(2500 * 2501 / 2)\t\(2500 * 62)\n" && sums.status == 0)
            #expect(sums.errors == "2500 rows imported (header in line 1, separator ',')\n")
        }
    }

    @Test func rowAfterSkippedOnesIsNoGuess() async throws {
        try await Node.with { node in
            let path = try node.file("t.csv", "Word\nword\nzebra\n")
            func load(_ option: String) async throws -> Node.Ended {
                try await node.sql(
                    "--no-header",
                    "BEGIN; CREATE TABLE t (word);\n.import --skip 1 \(option) \(path) t\nSELECT * FROM t; ROLLBACK;")
            }
            #expect(try await load("").errors.contains("add --header or --no-header"))
            #expect(try await load("--header").output == "zebra\n")
            #expect(try await load("--no-header").output == "word\nzebra\n")
        }
    }
}
