import DqliteProtocol
import Foundation
import TestSupport
import TestTraits
import Testing

@testable import DqliteClient

/// All cells of a row. A REAL is its bits, so that the sign of zero counts.
private struct Cells: DqliteRecord, Equatable {
    var names: [String] = []
    var values: [DqliteValue] = []

    init() {}

    init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError) {
        for cell in row.remainingCells() { self.append(try cell.decode(), named: cell.columnName) }
    }

    mutating func append(_ value: DqliteValue, named name: String) {
        self.names.append(name)
        if case .real(let real) = value {
            self.values.append(.text("REAL \(real.bitPattern)"))
        } else {
            self.values.append(value)
        }
    }
}

@Suite(.exclusive) struct ChildReaderTests {
    private static func parents(_ texts: [String]) throws -> [DqliteRow] {
        try rows(RowsResponse(columns: ["children"], values: texts.map { .text($0) }), in: .protobuf)
    }

    private static func quoted(_ text: String) throws -> String {
        String(decoding: try JSONEncoder().encode(text), as: UTF8.self)
    }

    /// Foundation writes the strings, and the standard library reads the numbers.
    private static func value(_ random: inout SeededRandom) throws -> (json: String, value: DqliteValue) {
        switch random.below(6) {
        case 0, 1:
            let digits = (0...random.below(21)).map { _ in "\(random.below(10))" }
            let point = random.below(2 * digits.count)
            let number =
                ["", "-"][random.below(2)] + digits.prefix(point + 1).joined()
                + (point + 1 < digits.count ? "." + digits.dropFirst(point + 1).joined() : "")
                + ["", "", "", "e-7", "E+300"][random.below(5)]
            return (number, Int64(number).map { .integer($0) } ?? .real(Double(number)!))
        case 2, 3:
            let pieces = ["a", "\"", "\\", "/", "\n", "\t", "\r", "\u{1}", "\u{8}", "é", "😀", "}", "]", ",", ":", " "]
            var text = (0..<random.below(7)).map { _ in pieces[random.below(pieces.count)] }.joined()
            if random.below(200) == 0 { text += String(repeating: "x", count: 20_000) }
            return (try self.quoted(text), .text(text))
        case 4:
            let nested = ["[]", "{}", #"[1, {"a": "]\"}"}]"#][random.below(3)]
            return (nested, .text(nested))
        default:
            return [("null", .null), ("true", .integer(1)), ("false", .integer(0)), ("-0.0", .real(-0.0))][
                random.below(4)]
        }
    }

    @Test func childrenKeepTheirKeysAndValues() throws {
        var random = SeededRandom(seed: 1)
        let shapes = [["a", "b"], ["b", "a"], ["a"], ["a", "b", "c"], ["ab"], [], ["a", "a"], ["", "\"é"]]
        var (texts, expected, names): ([String], [[Cells]], [String]) = ([], [], shapes[0])
        for parent in 0..<60 {
            let space = ["", "", " \n"][random.below(3)]
            var (objects, children): ([String], [Cells]) = ([], [])
            for _ in 0..<(parent == 30 ? 1000 : random.below(12)) {
                if parent != 30, random.below(6) == 0 { names = shapes[random.below(shapes.count)] }
                var cells = Cells()
                let members = try names.map { name in
                    let (json, value) = try Self.value(&random)
                    cells.append(value, named: name)
                    return ["", try Self.quoted(name), ":", json, ""].joined(separator: space)
                }
                let object = "\(space){\(members.joined(separator: ","))}\(space)"
                objects.append(random.below(4) == 0 ? try Self.quoted(object) : object)
                children.append(cells)
            }
            texts.append("\(space)[\(objects.joined(separator: ","))]\(space)")
            expected.append(children)
        }
        for (row, children) in zip(try Self.parents(texts), expected) {
            #expect(try row.decode(DqliteChildren<Cells>.self).wrappedValue == children)
        }
    }

    @Test func invalidTextIsAnError() throws {
        let valid = #"[{"a":"x\"","b":[1]},"{\"a\":-1.5,\"b\":null}"]"#
        let wrong =
            (0..<valid.count).map { String(valid.prefix($0)) } + [
                valid + "]", #"[{"a":1,}]"#, #"[{"a":1},]"#, #"[{"a":-}]"#, #"[{"a":1.2.3}]"#, #"[{"a":"\x"}]"#,
                #"[{1:1}]"#, #"[{"a":1 "b":2}]"#, #"{"a":1}{"a":1}"#, #"[[{"a":1}]]"#, #"["{} x"]"#,
            ]
        let rows = try Self.parents([valid] + wrong)
        for (row, text) in zip(rows.dropFirst(), wrong) {
            #expect(try rows[0].decode(DqliteChildren<Cells>.self).wrappedValue.count == 2)
            let error = #expect(throws: DqliteDecodingError.self, "\(text)") {
                try row.decode(DqliteChildren<Cells>.self)
            }
            #expect(error?.code == .outOfRange && error?.columnName == "children", "\(text)")
        }
    }
}
