import DqliteProtocol
import TestTraits
import Testing

@testable import DqliteEngine

@Suite(.exclusive) struct AccountBookTests {
    private static let second: Int64 = 1_000_000_000
    private let book = AccountBook(capacity: 100, lastNumber: 0)

    @discardableResult
    private func add(_ costs: StatementCosts, to name: String, in database: String = "", at time: Int64 = 0) -> Account
    {
        self.book.add(costs, to: AccountLabel(name), in: AccountLabel(database), at: time)
    }

    private func account(_ name: String, since start: Int64? = nil) -> CostAccount? {
        self.book.report(longestSince: start).accounts.first { $0.text == name }
    }

    @Test func expensiveAccountsOutlastAFloodOfOthers() {
        // Each of these is expensive in one way only, and never runs again.
        self.add(StatementCosts(nanoseconds: Self.second), to: "slow")
        self.add(StatementCosts(calls: 1, writtenPages: 500), to: "writer")
        self.add(StatementCosts(calls: 1, scannedRows: 500), to: "scanner")
        self.add(StatementCosts(calls: 500), to: "frequent")
        self.add(StatementCosts(calls: 1, errors: 1), to: "failing")
        for number in 0..<10_000 {
            self.add(StatementCosts(nanoseconds: 1000), to: "other \(number)")
            if number % 1000 == 0 { #expect(self.book.report(longestSince: nil).accounts.count <= 100) }
        }
        for name in ["slow", "writer", "scanner", "frequent", "failing"] {
            #expect(self.account(name) != nil, "\(name)")
        }
        let total = self.book.report(longestSince: nil).total
        #expect(total.calls == 10_504 && total.timeNanoseconds == 1_010_000_000 && total.writtenPages == 500)
    }

    @Test func oldTotalsDoNotKeepOutWhatIsExpensiveNow() {
        for number in 0..<99 { self.add(StatementCosts(calls: 1 << 30, timeNanoseconds: 1 << 50), to: "old \(number)") }
        for number in 0..<200 { self.add(StatementCosts(nanoseconds: 1000), to: "earlier \(number)") }
        for number in 0..<3000 {
            self.add(StatementCosts(nanoseconds: 1000), to: "other \(number)")
            if number % 10 == 0 { self.add(StatementCosts(nanoseconds: 2000), to: "new") }
        }
        #expect(self.account("new")?.costs.calls == 300)
    }

    @Test func closedAccountRejectsCostsAndReturnsWithAnotherNumber() throws {
        let cheap = self.add(StatementCosts(), to: "cheap")
        let number = try #require(self.account("cheap")?.number)
        for number in 0..<100 { self.add(StatementCosts(nanoseconds: 1000), to: "other \(number)") }
        #expect(!cheap.add(StatementCosts(nanoseconds: 1), in: AccountLabel(""), at: 0))
        self.add(StatementCosts(nanoseconds: 1), to: "cheap")
        #expect(try #require(self.account("cheap")).number != number)
    }

    @Test func longestCallOfRecentSecondsMatchesAList() throws {
        // The calls get shorter for longer than an account remembers them, and then vary.
        let calls = (Int64(0)..<200).map { (n: Int64) -> Int64 in n < 100 ? 5000 - n : 1 + n * 7919 % 1000 }
        for (second, duration) in calls.enumerated() {
            let now = Int64(second) * 2 * Self.second
            self.add(StatementCosts(nanoseconds: duration), to: "s", in: "db \(duration)", at: now)
            for count in [1, 5, 31] where count <= second {
                let expected = try #require(calls[...second].suffix(count).max())
                let recent = self.account("s", since: now - Int64(count - 1) * 2 * Self.second)
                #expect(
                    recent?.costs.longestNanoseconds == UInt64(expected) && recent?.longestDatabase == "db \(expected)")
            }
        }
        #expect(self.account("s")?.costs.longestNanoseconds == 5000 && self.account("s")?.longestDatabase == "db 5000")
    }
}
