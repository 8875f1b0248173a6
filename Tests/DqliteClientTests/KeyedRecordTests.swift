import DqliteProtocol
import Foundation
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteClient

private struct Name: CodingKey {
    let stringValue: String
    var intValue: Int? { nil }

    init(stringValue: String) { self.stringValue = stringValue }
    init?(intValue _: Int) { nil }
}

/// Reads the keys that its column `keys` names.
private struct Chosen: Decodable, DqliteRecord {
    var values: [Int?]

    init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: Name.self)
        let keys = try container.decode(String.self, forKey: Name(stringValue: "keys")).split(separator: " ")
        self.values = try keys.enumerated().map { index, text in
            let key = Name(stringValue: String(text))
            return switch index % 4 {
            case 0: try container.decodeIfPresent(Int.self, forKey: key)
            case 1: try container.decode(Int?.self, forKey: key)
            case 2: try container.decodeIfPresent(Int16.self, forKey: key).map(Int.init)
            default: try container.decodeIfPresent(Count.self, forKey: key)?.rawValue
            }
        }
    }
}

/// A type that is only `Decodable`.
private struct Count: RawRepresentable, Decodable { var rawValue: Int }

private struct Identified: Decodable, Equatable, DqliteRecord { var id: Int }

/// A record that begins at the second column.
private struct Shifted: DqliteRecord {
    var second: Identified

    init(from row: inout DqliteRowDecoder) throws(DqliteDecodingError) {
        _ = try row.decode(Int.self)
        self.second = try Identified(from: &row)
    }
}

private struct Nested: Decodable, DqliteRecord {
    init(from decoder: any Decoder) throws {
        _ = try decoder.container(keyedBy: Name.self).nestedUnkeyedContainer(forKey: Name(stringValue: "id"))
    }
}

private struct Single<Value: Decodable & Sendable>: Decodable, DqliteRecord { var value: Value }

/// The rows of a result share what they know about the keys of `Decodable` records.
@Suite(.exclusive) struct KeyedRecordTests {
    @Test(arguments: bothEncodings)
    func eachRowAndTaskMayAskForOtherKeys(_ encoding: WireEncoding) async throws {
        let names = ["a_b", "ab", "keys", "D", "c", "e", "É_x"]
        let columns = ["a_b": 0, "ab": 1, "d_": 3, "aB": 1, "A_B": 0, "c": 4, "C": 4, "éX": 6]
        var random = SeededRandom(seed: 1)
        var (values, expected): ([Value], [[Int?]]) = ([], [])
        for number in 0..<200 {
            let keys = (0..<random.below(9)).map { _ in columns.keys.sorted()[random.below(columns.count)] }
            let row: [Int?] = names.indices.map { random.below(5) == 0 ? nil : 10 * number + $0 }
            // These are more spellings than the rows remember.
            let invented = "c" + String(repeating: "_", count: number % 50)
            var cells: [Value] = row.map { $0.map { .integer(Int64($0)) } ?? .null }
            cells[2] = .text((keys + [invented]).joined(separator: " "))
            values += cells
            expected.append(keys.map { row[columns[$0]!] } + [row[4]])
        }
        let rows = try rows(RowsResponse(columns: names, values: values), in: encoding)
        try await withThrowingDiscardingTaskGroup { [expected] group in
            for _ in 0..<4 {
                group.addTask {
                    let found = try rows.map { try $0.decode(Chosen.self).values }
                    #expect(found == expected)
                }
            }
        }
        #expect(rows[0].columns.keyMatches.withLock { $0.count } <= 4 * names.count)
    }

    @Test func recordSeesOnlyItsOwnColumns() throws {
        let row = try rows(RowsResponse(columns: ["id", "id"], values: [.integer(1), .integer(2)]), in: .protobuf)[0]
        for _ in 0..<2 {
            #expect(throws: DqliteDecodingError.self) { try row.decode(Identified.self) }
            #expect(try row.decode(Shifted.self).second.id == 2)
            #expect(#expect(throws: DqliteDecodingError.self) { try row.decode(Nested.self) }?.code == .invalidRecord)
        }
    }

    @Test(arguments: [["id", "id"], ["ID", "id"], ["id", "Id"], ["_id", "i_d"]])
    func keyMustNotMatchTwoColumns(names: [String]) throws {
        let row = try rows(RowsResponse(columns: names, values: [.integer(70), .integer(1)]), in: .protobuf)[0]
        let error = #expect(throws: DqliteDecodingError.self) { try row.decode(Identified.self) }
        #expect(error?.code == .invalidRecord)
        #expect(
            error?.problem
                == "the row is not a valid Identified: it has another column \"id\"; remove or rename one of them")
    }

    @Test func otherColumnsMayRepeat() throws {
        let response = RowsResponse(columns: ["n", "_id", "id", "n"], values: (1...4).map { .integer($0) })
        #expect(try rows(response, in: .protobuf)[0].decode(Identified.self).id == 3)
    }

    @Test func errorOfAnEnumerationListsItsCases() throws {
        enum Own: String, CaseIterable, DqliteDecodable {
            case red
            case darkGreen = "dark green"
        }
        enum Plain: Int, CaseIterable, Decodable {
            case low = 1
            case high = 9
        }
        let text = try rows(RowsResponse(columns: ["value"], values: [.text("secret")]), in: .protobuf)[0]
        let first = #expect(throws: DqliteDecodingError.self) { try text.decode(Own.self) }
        #expect(first?.problem.hasSuffix(#"cannot represent: its cases are "red", "dark green""#) == true)
        let number = try rows(RowsResponse(columns: ["value"], values: [.integer(5)]), in: .protobuf)[0]
        let second = #expect(throws: DqliteDecodingError.self) { try number.decode(Single<Plain>.self) }
        #expect(second?.problem.hasSuffix("cannot represent: its cases are 1, 9") == true)
    }

    /// Frequent types bypass their `decode(from:)`, which must not show in a value or an error.
    @Test func propertyDecodesLikeItsCell() throws {
        let values: [Value] = [
            .null, .integer(0), .integer(1), .integer(-2), .integer(.max), .real(1), .real(.infinity), .text(""),
            .text("é"), .text("2026-01-01"), .blob([1]),
        ]
        let response = RowsResponse(columns: ["value"], values: values)
        let local = values.map { localRows(RowsResponse(columns: ["value"], values: [$0])) }
        let all = try rows(response, in: .protobuf) + local.map { DqliteRow(memory: $0, offset: 0) }
        func check<Value: Decodable & DqliteDecodable & Equatable>(_: Value.Type) {
            for row in all {
                let expected = Result { () throws(DqliteDecodingError) in
                    try row[0].decode(Value.self, file: "F", line: 1)
                }
                let property = Result { () throws(DqliteDecodingError) in
                    try row.decode(Single<Value>.self, file: "F", line: 1).value
                }
                let value = Result { () throws(DqliteDecodingError) in try row.decode(Value.self, file: "F", line: 1) }
                #expect(property == expected && value == expected)
            }
        }
        func checkWithOptional<Value: Decodable & DqliteDecodable & Equatable>(_: Value.Type) {
            check(Value.self)
            check(Value?.self)
        }
        checkWithOptional(Int.self)
        checkWithOptional(Int64.self)
        checkWithOptional(UInt8.self)
        checkWithOptional(Bool.self)
        checkWithOptional(Double.self)
        checkWithOptional(String.self)
        checkWithOptional(Date.self)
    }
}
