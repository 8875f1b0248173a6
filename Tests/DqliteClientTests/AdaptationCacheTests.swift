import DqliteSQL
import Foundation
import TestTraits
import Testing

@testable import DqliteClient

@Suite(.exclusive) struct AdaptationCacheTests {
    private typealias Amount = DqliteStored<DqliteForm.DecimalAsText>

    private static func adapted(_ query: DqliteQuery) throws -> DqliteQuery? {
        try query.withRightComparisons(.defaults, DqliteConnectionConfiguration())
    }

    @Test func sameSQLGetsTheFormOfEachValue() throws {
        let long = try #require(Decimal(string: "0.12345678901234567891"))
        func query(_ value: some DqliteEncodable) -> DqliteQuery { "SELECT * FROM t WHERE a IN (\(value))" }
        func sum(_ value: Decimal) -> DqliteQuery { "SELECT sum(a) > \(Amount(value)) FROM t" }
        for number in 1...3 {
            let short = try #require(try Self.adapted(query(Decimal(number))))
            #expect(short.sql.contains("CAST") && short.bindings.values == [.text("\(number)"), .text("\(number)")])
            #expect(try Self.adapted(query(long))?.sql.contains("CAST") == false)
            #expect(try Self.adapted(query(UUID())) == nil)
            #expect(try Self.adapted(sum(Decimal(number))) != nil)
            #expect(throws: DqliteError.self) { try Self.adapted(sum(long)) }
            var surplus = query(Decimal(number))
            surplus.bindings.append(1)
            #expect(try Self.adapted(surplus) == nil)
        }
    }

    @Test func spellingsOfTextStayApart() throws {
        for letter in ["\u{e9}", "e\u{301}"] {
            let query = try Self.adapted("SELECT '\(unescaped: letter)' FROM t WHERE a = \(Amount(1))")
            #expect(query?.sql.utf8.starts(with: "SELECT '\(letter)'".utf8) == true)
        }
    }

    @Test func cacheRemembersUpToItsSize() throws {
        let cache = AdaptationCache()
        var calls = 0
        func use(_ number: Int, size: Int) throws {
            let key = AdaptationCache.Key(sql: "SELECT \(number)", valueCount: 0, parameters: [])
            _ = try cache.adaptation(for: key) { _ in
                calls += 1
                return size == 0 ? nil : Adaptation(sql: String(repeating: " ", count: size))
            }
        }
        for number in 0..<200 {
            for _ in 0..<2 { try use(number, size: number % 2 * 100_000) }
            #expect(cache.size <= AdaptationCache.maximumSize)
        }
        #expect(calls == 200)
        try use(-1, size: AdaptationCache.maximumSize)
        #expect(cache.size <= AdaptationCache.maximumSize)
    }
}
