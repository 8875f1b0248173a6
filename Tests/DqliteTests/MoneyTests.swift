import DqliteTesting
import Foundation
import TestTraits
import Testing

@Suite(.exclusive, .timeLimit(.minutes(2)))
struct MoneyTests {
    private static let amounts: [(Int64, String)] = [
        (0, "0.00"), (-5, "-0.05"), (1990, "19.90"), (.max, "92233720368547758.07"), (.min, "-92233720368547758.08"),
    ]

    @Test(arguments: amounts)
    func conversionsAreExact(_ cents: Int64, _ text: String) throws {
        let (amount, json): (DqliteMoney, Data) = (DqliteMoney(cents: cents), Data("\"\(text)\"".utf8))
        #expect(amount.description == text && DqliteMoney(text) == amount)
        #expect(amount.decimal == Decimal(string: text) && DqliteMoney(decimal: amount.decimal) == amount)
        #expect(try JSONEncoder().encode(amount) == json)
        #expect(try JSONDecoder().decode(DqliteMoney.self, from: json) == amount)
    }

    @Test func unclearAmountIsRejected() {
        for text in ["", "-", "1.005", "1,50", "5 €", "1e2", "92233720368547758.08"] {
            #expect(DqliteMoney(text) == nil)
        }
        #expect(DqliteMoney(decimal: .nan) == nil)
        #expect(throws: DecodingError.self) { try JSONDecoder().decode(DqliteMoney.self, from: Data("499".utf8)) }
    }

    @Test func swiftAndSQLiteAgree() async throws {
        try await DqliteTestCluster.with(nodes: 1, migrations: DqliteMigrations([])) { _, database throws in
            let (a, b): (DqliteMoney, DqliteMoney) = (DqliteMoney(cents: 499), DqliteMoney(cents: 1000))
            let expected: DqliteMoney = -a + 3 * b - a
            #expect(try await database.value("SELECT -\(a) + 3 * \(b) - \(a)", as: DqliteMoney.self) == expected)
            #expect(try await database.value("SELECT max(\(a), \(b))", as: DqliteMoney.self) == max(a, b))
            #expect(try await database.value("SELECT \(a) || \(DqliteJSON([b]))", as: String.self) == "499[1000]")
            await #expect(throws: DqliteError.self) { try await database.value("SELECT 4.99", as: DqliteMoney.self) }
        }
    }
}
