import DqliteProtocol
import Foundation
import NIOCore
import TestSupport
import TestTraits
import Testing

@testable import DqliteClient

/// Returns the SQLite value that represents a Swift value in the database, or `nil` if the value cannot be stored.
func stored(_ value: some DqliteEncodable) -> DqliteValue? {
    var bindings = DqliteBindings()
    bindings.append(value)
    return bindings.problem == nil ? bindings.values.first : nil
}

/// Decodes a value as if a node had sent it.
func decoded<Decoded: DqliteDecodable>(_ value: Value, as: Decoded.Type = Decoded.self) throws -> Decoded {
    try #require(try rows(RowsResponse(columns: ["c"], values: [value]), in: .protobuf).first).decode(Decoded.self)
}

private func decoded(_ text: String) throws -> Date { try decoded(.text(text)) }

@Suite(.exclusive) struct FoundationValueTests {
    @Test(arguments: [
        (0, "2001-01-01 00:00:00"), (-978_307_200, "1970-01-01 00:00:00"), (-1, "2000-12-31 23:59:59"),
        (-0.25, "2000-12-31 23:59:59.75"), (816_946_200.123, "2026-11-21 09:30:00.123"),
        (816_946_200.000001, "2026-11-21 09:30:00.000001"), (-26_524_800, "2000-02-29 00:00:00"),
        (-63_113_904_000, "0001-01-01 00:00:00"), (252_423_993_599.5, "9999-12-31 23:59:59.5"),
    ])
    func dateIsStoredAsTextInUTC(_ interval: Double, _ text: String) throws {
        let date = Date(timeIntervalSinceReferenceDate: interval)
        #expect(stored(date) == .text(text))
        #expect(try decoded(text) == date)
    }

    @Test func calendarAgreesWithFoundation() throws {
        var random = SeededRandom(seed: 1)
        for _ in 0..<5000 {
            // The years 1600 to 9999.
            let seconds = Double(Int.random(in: -12_654_403_200..<252_423_993_600, using: &random))
            let date = Date(timeIntervalSinceReferenceDate: seconds)
            let text = date.formatted(.iso8601.dateTimeSeparator(.space).dateSeparator(.dash).timeSeparator(.colon))
            #expect(stored(date) == .text(String(text.prefix(19))))
            #expect(try decoded(text) == date)
        }
    }

    @Test func storedDatesAreExactAndSortChronologically() throws {
        var random = SeededRandom(seed: 2)
        var dates: [Date] = []
        for _ in 0..<5000 {
            // From 1 to 30 years after 2001, where the precision of a `Date` is between 2^-28 and 2^-23 seconds.
            let interval = Double.random(in: 31_536_000...946_684_800, using: &random)
            dates.append(Date(timeIntervalSinceReferenceDate: interval))
            dates.append(Date(timeIntervalSinceReferenceDate: interval.nextUp))
            dates.append(Date(timeIntervalSinceReferenceDate: -interval))
            dates.append(Date(timeIntervalSinceReferenceDate: interval.rounded()))
        }
        dates.sort()
        var last = ""
        for date in dates {
            guard case .text(let text) = stored(date) else {
                Issue.record("\(date) is not text")
                return
            }
            #expect(try decoded(text) == date)
            #expect(last <= text)
            last = text
        }
    }

    /// A `Date` can represent a fraction such as 0.1 only approximately, but the stored text must end with `.1`.
    @Test func dateWithFewDecimalsIsStoredWithFewDecimals() throws {
        var random = SeededRandom(seed: 3)
        for _ in 0..<5000 {
            let second = Int.random(in: 0..<946_684_800, using: &random)
            let text = "\(second).\(Int.random(in: 1..<1000, using: &random))"
            let fraction = text.split(separator: ".")[1].trimmingSuffix("0")
            let date = Date(timeIntervalSinceReferenceDate: Double(text)!)
            guard case .text(let stored) = stored(date) else {
                Issue.record("\(date) is not text")
                return
            }
            #expect(stored.dropFirst(19) == (fraction.isEmpty ? "" : ".\(fraction)"), "\(text)")
        }
    }

    @Test func commonDateFormatsAreDecoded() throws {
        let date = try decoded("2026-11-22 09:30:00")
        for text in [
            "2026-11-22 09:30", "2026-11-22T09:30:00", "2026-11-22T09:30:00Z", "2026-11-22 09:30:00.000",
            "2026-11-22 11:30:00+02:00", "2026-11-22T04:00:00.000000000-05:30", "2026-11-23 00:00+14:30",
        ] {
            #expect(try decoded(text) == date, "\(text)")
        }
        #expect(try decoded("2026-11-22") == date - 9.5 * 3600)
        for text in [
            "", "2026", "2026-11", "2026-11-31", "2026-02-29", "2026-13-01", "2026-00-01", "2026-11-00", "2026-11-22 ",
            "2026-11-22 9:30", "2026-11-22 24:00", "2026-11-22 09:60", "2026-11-22 09:30:60", "2026-11-22 09:30:00.",
            "2026-11-22 09:30:00.1234567890", "2026-11-22 09:30:00 Z", "2026-11-22 09:30:00+2", "+2026-11-22",
            "2026-11-22 09:30:00ZZ", "12026-11-22", "now",
        ] {
            let error = #expect(throws: DqliteDecodingError.self) { try decoded(text) }
            #expect(error?.code == .outOfRange, "\(text)")
        }
        let error = #expect(throws: DqliteDecodingError.self) { try decoded(.integer(1), as: Date.self) }
        #expect(error?.code == .typeMismatch)
    }

    @Test func dateThatSQLiteCannotRepresentIsRejected() {
        for interval in [-63_145_526_401, 252_423_993_600, .infinity, -.infinity, .nan, 1e300] {
            #expect(stored(Date(timeIntervalSinceReferenceDate: interval)) == nil)
        }
        #expect(stored(Date.distantPast) != nil && stored(Date.distantFuture) != nil)
    }

    @Test func uuidIsStoredAsLowercaseText() throws {
        let text = "f81d4fae-7dec-11d0-a765-00a0c91e6bf6"
        let uuid = try #require(UUID(uuidString: text))
        #expect(stored(uuid) == .text(text))
        #expect(try decoded(.text(text)) == uuid)
        #expect(try decoded(.text(text.uppercased())) == uuid)
        for invalid in [
            "", String(text.dropLast()), text + "0", text.replacing("-", with: "0"), text.replacing("f", with: "g"),
        ] {
            let error = #expect(throws: DqliteDecodingError.self) { try decoded(.text(invalid), as: UUID.self) }
            #expect(error?.code == .outOfRange)
        }
    }

    @Test func dataIsStoredAsBlob() throws {
        let data = Data([1, 0, 255])
        #expect(stored(data) == .blob(ByteBuffer(bytes: [1, 0, 255])))
        #expect(try decoded(.blob([1, 0, 255])) == data)
        #expect(try decoded(.blob([])) == Data())
        #expect(throws: DqliteDecodingError.self) { try decoded(.text("a"), as: Data.self) }
    }

    @Test func listBecomesSingleParameter() throws {
        let ids = [3, 5]
        let query: DqliteQuery = "SELECT title FROM book WHERE id IN \(list: ids) AND year = \(7)"
        #expect(query.sql == "SELECT title FROM book WHERE id IN (SELECT +value FROM json_each(?)) AND year = ?")
        #expect(query.bindings.values == [.text("[3,5]"), .integer(7)])

        func text<Element: DqliteEncodable>(_ list: [Element]) -> DqliteValue? {
            var bindings = DqliteBindings()
            bindings.append(list: list)
            #expect(bindings.count == 1)
            return bindings.problem == nil ? bindings.values.first : .none
        }
        #expect(text([] as [Int]) == .text("[]"))
        #expect(text(["a\"b\\c\n\u{1f}é", ""]) == .text(#"["a\"b\\c\u000a\u001fé",""]"#))
        #expect(text([1.5, 2, .infinity, -.infinity, .nan]) == .text("[1.5,2.0,9e999,-9e999,null]"))
        #expect(text([1, nil]) == .text("[1,null]"))
        #expect(text([true]) == .text("[1]"))
        #expect(text([Date(timeIntervalSinceReferenceDate: 0)]) == .text(#"["2001-01-01 00:00:00"]"#))
        #expect(text(["a\0"]) == nil)
        #expect(text([Data()]) == nil)
        #expect(text([UInt64.max]) == nil)
    }

    @Test func eachValueOfRowBecomesParameter() {
        let books = [("Ubik", 1969), ("Solaris", nil)]
        let query: DqliteQuery = "INSERT INTO book (title, year) \(rows: books) ON CONFLICT DO NOTHING"
        #expect(query.sql == "INSERT INTO book (title, year) VALUES (?, ?), (?, ?) ON CONFLICT DO NOTHING")
        #expect(query.bindings.values == [.text("Ubik"), .integer(1969), .text("Solaris"), .null])
        let none: DqliteQuery = "INSERT INTO book (title, year) \(rows: [(String, Int)]())"
        #expect(none.sql == "INSERT INTO book (title, year) SELECT NULL, NULL WHERE 0")
        #expect(none.bindings.isEmpty)
    }
}

extension Substring {
    fileprivate func trimmingSuffix(_ character: Character) -> Substring {
        var text = self
        while text.last == character { text.removeLast() }
        return text
    }
}
