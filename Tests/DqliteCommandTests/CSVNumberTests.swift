import Foundation
import NodeProcess
import TestTraits
import Testing

@testable import DqliteCommand

/// Tests what the import stores in columns for numbers.
@Suite(.exclusive, .timeLimit(.minutes(5)))
struct CSVNumberTests {
    @Test func emptyCellIsNullOnlyAmongNumbers() async throws {
        try await Node.with { node in
            let text = "name,n\na,10\nb,\n,20\nd,\"\"\n"
            for type in ["REAL", "INTEGER"] {
                try await CSVTable.amounts(node, type).expect(
                    text, stores: "('a', 10), ('b', NULL), ('', 20), ('d', NULL)")
            }
            for type in ["TEXT", "POINT"] {
                try await CSVTable.amounts(node, type).expect("name,n\na,x\nb,\n", stores: "('a', 'x'), ('b', '')")
            }
            try await CSVTable.amounts(node, "REAL NOT NULL").expect(text, failsIn: 3, "NOT NULL")
        }
    }

    @Test func numbersHaveTheNotationOfTheirFile() async throws {
        try await Node.with { node in
            let (real, integer) = (CSVTable.amounts(node, "REAL"), CSVTable.amounts(node, "INTEGER"))
            try await real.expect(
                "name;n\na;12,50\nb;0,99\n", stores: "('a', 12.5), ('b', 0.99)", reporting: "decimal comma")
            try await real.expect(
                "name;n\na;1.200\nb;1,200\nc;\u{2212}1\u{a0}234,5\nd;1,5E+03\ne;1.000.000\n",
                stores: "('a', 1200), ('b', 1.2), ('c', -1234.5), ('d', 1500), ('e', 1000000)")
            try await real.expect(
                "name\tn\na\t1.200\nb\t1,200\nc\t0.125\nd\t1'234.5\ne\t-inf\n",
                stores: "('a', 1.2), ('b', 1200), ('c', 0.125), ('d', 1234.5), ('e', -9e999)")
            try await real.expect("name,n\na,1.200\n", stores: "('a', 1.2)")
            try await real.expect("name,n\na,1.200\nb,\"1.012,50\"", stores: "('a', 1200), ('b', 1012.5)")
            try await real.expect("n\n1.200\n1.012,50\n", stores: "(NULL, 1200), (NULL, 1012.5)")
            try await real.expect("name;n\na;1.200\n", "--decimal-point", stores: "('a', 1.2)")
            try await real.expect("name,n\na,NA\n", "--null NA", stores: "('a', NULL)")
            try await integer.expect("name;n\na;1.200\n", "--decimal-comma", stores: "('a', 1200)")
            try await integer.expect("name,n\na,4.0\n", stores: "('a', 4)")
            try await integer.expect(
                "name;n\na;1.200\nb;9.007.199.254.740.993\n", stores: "('a', 1200), ('b', 9007199254740993)")
        }
    }

    @Test func unclearNumberFails() async throws {
        try await Node.with { node in
            let (real, integer) = (CSVTable.amounts(node, "REAL"), CSVTable.amounts(node, "INTEGER"))
            try await integer.expect("name;n\nbolt;1.200\nnut;12.000\n", failsIn: 2, "ambiguous")
            try await integer.expect("name,n\nbolt,7\nnut,12.000\n", failsIn: 3, "ambiguous")
            try await real.expect("name,n\na,1.200\nb,\"1,200\"\n", failsIn: 3, "ambiguous")
            try await real.expect("n\n1.200\n", failsIn: 2, "ambiguous")
            try await real.expect("name;n\n0.5;1.\na;1.200\n", failsIn: 3, "ambiguous")
            try await real.expect("name;n\na;1,5\nb;2.5\n", failsIn: 3, "line 2 has \"1,5\"")
            try await real.expect("name;n\na;1\nb;n/a\n", failsIn: 3, "is not a number")
            try await integer.expect("name,n\na,2027-01-05\n", failsIn: 2, "import into a new table")
        }
    }

    @Test func affinityOfAnotherTypeMisreadsNoThousands() async throws {
        try await Node.with { node in
            let table = CSVTable.amounts(node, "LONG")
            try await table.expect("name;n\na;1.200\nb;01.02\n", failsIn: 2, "ambiguous")
            try await table.expect("name;n\na;1.200\nb;x\n", "--decimal-comma", stores: "('a', 1200), ('b', 'x')")
            try await table.expect("name,n\na,1.200\nb,\n", stores: "('a', 1.2), ('b', '')")
            try await CSVTable.amounts(node, "VARCHAR(9)").expect("name;n\na;1.200\n", stores: "('a', '1.200')")
        }
    }

    @Test(arguments: ["NaN", "12 kg", "1.2.3", "1,23,4", "1 2", "0x10", "1e", "-", ".", "5,", "1.234,567.8", "0.123,4"])
    func textIsNoNumber(text: String) { #expect(!CSVNotation.isNumber(text)) }

    @Test func wordsOfTheTypeAskForNumbers() {
        func kinds(_ types: String...) -> Set<CSVLayout.Column.Kind> {
            Set(types.map { CSVLayout.Column(name: "n", type: $0, cell: 0).kind })
        }
        #expect(kinds("unsigned big int", "INT8", "BIGINT") == [.integer])
        #expect(kinds("DECIMAL(10,2)", "double precision", "NUMERIC") == [.number])
        #expect(kinds("ENUM", "INTERVAL", "DATE", "") == [.text])
    }

    @Test func lastRowOfALongPipeSettlesTheNotation() async throws {
        let count = sized(1500, full: 300_000)
        let name = String(repeating: "x", count: 200)
        func text(_ separator: String, last: String) -> String {
            "name\(separator)n\n" + String(repeating: "\(name)\(separator)1.200\n", count: count)
                + "y\(separator)\(last)"
        }
        try await Node.with { node in
            func load(_ text: String) async throws -> Node.Ended {
                let script = """
                    BEGIN; CREATE TABLE t (name TEXT, n REAL);
                    .import /dev/stdin t
                    SELECT count(*), sum(n), max(rowid * (name = 'y')) FROM t; ROLLBACK
                    """
                return try await node.bash("cat '\(try node.file("t.csv", text))' | \"$@\" --no-header \"\(script)\"")
            }
            let sum = count * 1200 + 1000
            #expect(try await load(text(";", last: "1.000,5")).output == "\(count + 1)\t\(sum).5\t\(count + 1)\n")
            // In the last file, the import has stored 1.2 before it finds the comma.
            for text in [text(";", last: "5"), text(";", last: "0,5"), text(",", last: "\"1.000,5\"")] {
                let ended = try await load(text)
                #expect(ended.status == 1 && ended.errors.contains("ambiguous") && ended.errors.contains("line 2\n"))
            }
        }
    }
}
