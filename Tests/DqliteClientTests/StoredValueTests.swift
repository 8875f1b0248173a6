import DqliteProtocol
import Foundation
import NIOCore
import TestSupport
import TestTraits
import Testing

@testable import DqliteClient

private struct Details: Codable, DqliteCodable, Hashable {
    var weight: Int
    var link: URL?
    var at: Date?
    var bytes: Data?
}

/// Types that have their own implementations, although they are `Codable`.
private enum Size: String, Codable, DqliteCodable { case small }
private protocol Constant {}
extension Constant {
    func encode(into bindings: inout DqliteBindings) { bindings.append(7) }
}
private struct Seven: Constant, Codable, DqliteEncodable {}
private struct Cents: Codable, DqliteCodable, Equatable {
    var count: Int

    func encode(into bindings: inout DqliteBindings) { bindings.append(self.count) }
    static func decode(from cell: DqliteCell) throws(DqliteDecodingError) -> Cents { Cents(count: try cell.decode()) }
}

private func code<Decoded: DqliteDecodable>(_ value: Value, _ type: Decoded.Type) -> DqliteDecodingError.Code? {
    #expect(throws: DqliteDecodingError.self, "\(value)") { try decoded(value, as: type) }?.code
}

@Suite(.exclusive) struct StoredValueTests {
    @Test(arguments: [
        "0", "1.123456789012345678", "-0.001", "1200", "59.97", "340282366920938463463374607431768211455",
        "1" + String(repeating: "0", count: 100), "0." + String(repeating: "0", count: 100) + "25",
    ])
    func decimalIsStoredExactly(_ text: String) throws {
        let decimal: Decimal = try decoded(.text(text))
        #expect(decimal == Decimal(string: text))
        #expect(stored(decimal) == .text(text))
    }

    @Test func randomDecimalsHaveTextOfGRDB() throws {
        var random = SeededRandom(seed: 1)
        for _ in 0..<2000 {
            let significand = Decimal(random.next() >> random.below(64)) * Decimal(random.next() >> random.below(64))
            let decimal = Decimal(
                sign: random.chance(50) ? .plus : .minus, exponent: random.below(160) - 80, significand: significand)
            let text = NSDecimalNumber(decimal: decimal).description(withLocale: Locale(identifier: "en_US_POSIX"))
            if !decimal.isNaN, !significand.isZero {
                #expect(stored(decimal) == .text(text))
                #expect(try decoded(.text(text)) == decimal)
            }
        }
    }

    @Test func decimalDecodesOtherFormsWithoutRounding() throws {
        let cases: [(Value, String)] = [
            (.integer(.min), "-9223372036854775808"), (.real(0.1), "0.1"), (.real(59.97), "59.97"),
            (.real(1e20), "100000000000000000000"), (.real(-1.5e-7), "-0.00000015"), (.real(-0.0), "0"),
            (.text("19.90"), "19.9"), (.text("+.5"), "0.5"), (.text("007."), "7"), (.text("1.5E+3"), "1500"),
        ]
        for (value, text) in cases { #expect(stored(try decoded(value, as: Decimal.self)) == .text(text)) }
        for text in [
            "", "-", ".", "12abc", "1,5", "1.2.3", "1e", "e5", "NaN", " 1", "1e999", "1e-999", "--1",
            "340282366920938463463374607431768211457", "0." + String(repeating: "3", count: 50),
        ] {
            #expect(code(.text(text), Decimal.self) == .outOfRange)
        }
        #expect(code(.real(.infinity), Decimal.self) == .outOfRange)
        #expect(code(.null, Decimal.self) == .unexpectedNull && code(.blob([49]), Decimal.self) == .typeMismatch)
        #expect(stored(Decimal.nan) == nil)
        let largest = Decimal.greatestFiniteMagnitude
        #expect(try decoded(.text(largest.description)) == largest)
    }

    @Test func urlIsStoredAsAbsoluteText() throws {
        let url = try #require(URL(string: "b?c=%20", relativeTo: URL(string: "https://example.org/a/")))
        #expect(stored(url) == .text("https://example.org/a/b?c=%20"))
        #expect(try decoded(.text("https://example.org/a/b?c=%20")) == url.absoluteURL)
        #expect(code(.text(""), URL.self) == .outOfRange && code(.integer(1), URL.self) == .typeMismatch)
    }

    @Test func dayIsStoredAsText() throws {
        let day = try #require(DqliteDay(year: 2024, month: 2, day: 29))
        #expect(stored(day) == .text("2024-02-29"))
        for text in ["2024-02-29", "2024-02-29 00:00:00", "2024-02-29T00:00:00.000Z", "2024-02-29 00:00:00+02:00"] {
            #expect(try decoded(.text(text)) == day)
        }
        for text in ["2023-02-29", "2024-2-29", "2024-02-29 09:30:00", "2024-02-29 ", "2024-02-29x00", ""] {
            #expect(code(.text(text), DqliteDay.self) == .outOfRange)
        }
        #expect(DqliteDay(year: 2024, month: 13, day: 1) == nil && DqliteDay(year: 10000, month: 1, day: 1) == nil)
        #expect(DqliteDay("2024-02-29 00:00") == nil && DqliteDay(Date(timeIntervalSince1970: .nan)) == nil)
        #expect(try #require(DqliteDay("0999-12-31")) < day && day < #require(DqliteDay("2024-03-01")))
        #expect(try JSONEncoder().encode([day]) == Data(#"["2024-02-29"]"#.utf8))
        #expect(try JSONDecoder().decode([DqliteDay].self, from: Data(#"["2024-02-29"]"#.utf8)) == [day])
    }

    /// In Havana and São Paulo, the clocks have changed at midnight.
    @Test(arguments: ["GMT", "America/Havana", "America/Sao_Paulo", "Europe/Berlin", "Pacific/Auckland"])
    func dayAgreesWithCalendar(_ zone: String) throws {
        var calendar = Calendar(identifier: .gregorian)
        calendar.timeZone = try #require(TimeZone(identifier: zone))
        for hour in stride(from: 0.0, to: 2 * 366 * 24, by: 11) {
            let date = Date(timeIntervalSince1970: 1_450_000_000 + hour * 3600)
            let day = try #require(DqliteDay(date, in: calendar.timeZone))
            let parts = calendar.dateComponents([.year, .month, .day], from: date)
            #expect([day.year, day.month, day.day] == [parts.year, parts.month, parts.day])
            #expect(day.start(in: calendar.timeZone) == calendar.startOfDay(for: date), "\(day)")
        }
    }

    @Test func codableTypeIsStoredAsJSON() throws {
        let details = Details(
            weight: 3, link: URL(string: "a/b"), at: Date(timeIntervalSince1970: 1.5), bytes: Data([1, 2, 3]))
        let text = #"{"at":1500,"bytes":"AQID","link":"a\/b","weight":3}"#
        #expect(stored(details) == .text(text) && stored(DqliteJSON(details)) == .text(text))
        #expect(try decoded(.text(text)) == details)
        #expect(try decoded(.blob(Array(text.utf8))) == DqliteJSON(details))
        #expect(try decoded(.null, as: Details?.self) == nil)
        #expect(try decoded(.integer(5)) == DqliteJSON(5))
        #expect(stored(DqliteJSON(["c": 1, "a": 2, "b": 3])) == .text(#"{"a":2,"b":3,"c":1}"#))
        #expect(stored(DqliteJSON([Double.nan])) == nil)
        #expect(try JSONEncoder().encode([DqliteJSON([1])]) == Data("[[1]]".utf8))
        #expect(try JSONDecoder().decode([DqliteJSON<[Int]>].self, from: Data("[[1]]".utf8)) == [DqliteJSON([1])])
    }

    @Test func otherImplementationsWinOverJSON() throws {
        #expect(stored(Size.small) == .text("small") && stored(Seven()) == .integer(7))
        #expect(stored(Cents(count: 5)) == .integer(5))
        #expect(try decoded(.text("small")) == Size.small && decoded(.integer(5)) == Cents(count: 5))
    }

    @Test func errorInJSONNamesCauseButNoValue() {
        for (text, cause) in [("secret", "not JSON"), ("{}", "key \"weight\""), (#"{"weight":"secret"}"#, "Int is")] {
            let error = #expect(throws: DqliteDecodingError.self) { try decoded(.text(text), as: Details.self) }
            #expect(error?.columnName == "c" && error?.description.contains(cause) == true)
            #expect(error?.description.contains("secret") == false)
        }
    }

    @Test func decodableRecordDecodesJSONColumns() throws {
        struct Place: Codable, Equatable { var city: String }
        struct Parcel: DqliteRecord, Decodable, Equatable {
            var tags: [String]
            var counts: [String: Int]?
            var place: Place
            var origin: Place?
            var link: URL
            var price: Decimal
            var day: DqliteDay
        }
        func parcel(tags: Value) throws -> Parcel {
            let response = RowsResponse(
                columns: ["tags", "counts", "place", "origin", "link", "price", "day"],
                values: [
                    tags, .text(#"{"a":1}"#), .text(#"{"city":"Oslo"}"#), .null, .text("https://example.org"),
                    .text("1.5"), .text("2026-11-22"),
                ])
            return try rows(response, in: .protobuf)[0].decode(Parcel.self)
        }
        let expected = Parcel(
            tags: ["x"], counts: ["a": 1], place: Place(city: "Oslo"), origin: nil,
            link: URL(string: "https://example.org")!, price: 1.5, day: DqliteDay("2026-11-22")!)
        #expect(try parcel(tags: .text(#"["x"]"#)) == expected)
        for (value, code) in [(Value.text("[1]"), DqliteDecodingError.Code.outOfRange), (.null, .unexpectedNull)] {
            let error = #expect(throws: DqliteDecodingError.self) { try parcel(tags: value) }
            #expect(error?.code == code && error?.columnName == "tags")
        }
    }

    /// GRDB uses these formatters and formulas.
    @Test func datesHaveFormsOfGRDB() throws {
        let formatter = DateFormatter()
        formatter.dateFormat = "yyyy-MM-dd HH:mm:ss.SSS"
        formatter.locale = Locale(identifier: "en_US_POSIX")
        formatter.timeZone = .gmt
        let iso8601 = ISO8601DateFormatter()
        var random = SeededRandom(seed: 2)
        for _ in 0..<3000 {
            let fraction = [
                0, 0.0005, 0.9995, 0.9999, Double(random.below(1000)) / 1000, .random(in: 0..<1, using: &random),
            ]
            let seconds = Double(random.below(8_000_000_000) - 2_000_000_000) + fraction[random.below(6)]
            let date = Date(timeIntervalSince1970: seconds)
            try self.expect(DqliteForm.DateMilliseconds.self, date, .text(formatter.string(from: date)))
            try self.expect(DqliteForm.DateISO8601.self, date, .text(iso8601.string(from: date)))
            let time = date.timeIntervalSince1970
            try self.expect(DqliteForm.UnixSeconds.self, date, .integer(Int64(floor(time))))
            try self.expect(DqliteForm.UnixMilliseconds.self, date, .integer(Int64(floor(1000 * time))))
            try self.expect(DqliteForm.UnixReal.self, date, .real(time))
        }
    }

    /// Go prints this text for `time.Unix(1800000000, nanoseconds).UTC()` with the layout of go-dqlite and go-sqlite3.
    @Test(arguments: [
        (0, "2027-01-15 08:00:00+00:00"), (250_000_000, "2027-01-15 08:00:00.25+00:00"),
        (123_456_000, "2027-01-15 08:00:00.123456+00:00"), (1000, "2027-01-15 08:00:00.000001+00:00"),
    ])
    func dateHasFormOfGo(_ nanoseconds: Int, _ text: String) throws {
        let date = Date(timeIntervalSinceReferenceDate: 821_692_800 + Double(nanoseconds) / 1e9)
        try self.expect(DqliteForm.DateOffset.self, date, .text(text))
    }

    @Test func uuidHasFormsOfGRDB() throws {
        let uuid = try #require(UUID(uuidString: "00010203-0405-0607-0809-0a0b0c0d0e0f"))
        try self.expect(DqliteForm.UUIDBlob.self, uuid, .blob(Array(0..<16)))
        try self.expect(DqliteForm.UUIDUppercase.self, uuid, .text("00010203-0405-0607-0809-0A0B0C0D0E0F"))
        #expect(try decoded(.blob(Array(0..<16))) == uuid)
        #expect(code(.blob(Array(0..<15)), UUID.self) == .outOfRange)
        #expect(try JSONEncoder().encode(DqliteStored<DqliteForm.UUIDBlob>(uuid)) == JSONEncoder().encode(uuid))
    }

    @Test(arguments: [Double.nan, .infinity, -.infinity])
    func invalidDateIsRejectedInEveryForm(_ interval: Double) {
        func check<Form: DqliteStoredForm>(_: Form.Type) where Form.Value == Date {
            #expect(stored(DqliteStored<Form>(Date(timeIntervalSince1970: interval))) == nil, "\(Form.self)")
            #expect(code(.text("\(interval)"), DqliteStored<Form>.self) == .outOfRange)
        }
        check(DqliteForm.DateMilliseconds.self)
        check(DqliteForm.DateOffset.self)
        check(DqliteForm.DateISO8601.self)
        check(DqliteForm.DateISO8601Milliseconds.self)
        check(DqliteForm.DateDay.self)
        check(DqliteForm.UnixSeconds.self)
        check(DqliteForm.UnixMilliseconds.self)
        check(DqliteForm.UnixReal.self)
        check(DqliteForm.JulianDay.self)
    }

    /// Checks that a row matches both the original value and the value that is decoded from it.
    private func expect<Form: DqliteStoredForm>(_: Form.Type, _ value: Form.Value, _ row: Value) throws {
        let expected: DqliteValue = try decoded(row)
        #expect(stored(DqliteStored<Form>(value)) == expected, "\(Form.self)")
        #expect(stored(try decoded(row, as: DqliteStored<Form>.self)) == expected, "\(Form.self)")
    }
}
