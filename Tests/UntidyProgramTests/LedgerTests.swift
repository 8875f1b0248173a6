import TestTraits
import Testing
import UntidyPrograms

@Suite(.exclusive) struct LedgerTests {
    /// Returns all counts that the ledger accepts for a transaction with three writes of two rows each. The last one is
    /// in a savepoint. Each digit is the count of one write.
    private func accepted(transaction: Ledger.Outcome, savepoint: Ledger.Outcome) -> [String] {
        var ledger = Ledger()
        let outer = ledger.begin("transaction", in: nil)
        let inner = ledger.begin("savepoint", in: outer)
        let marks = [outer, outer, inner].map { ledger.begin("insert", in: $0, rows: 2) }
        for mark in marks { ledger.end(mark, as: .succeeded) }
        ledger.end(inner, as: savepoint)
        ledger.end(outer, as: transaction)
        return (0..<125).compactMap { (number: Int) -> String? in
            let counts = [number / 25, number / 5 % 5, number % 5]
            let rows = Dictionary(uniqueKeysWithValues: zip(marks, counts)).filter { $0.value > 0 }
            return ledger.contradictions(with: rows).isEmpty ? counts.map(String.init).joined() : nil
        }
    }

    @Test func successNeedsEachRowOnce() {
        #expect(self.accepted(transaction: .succeeded, savepoint: .succeeded) == ["222"])
    }

    @Test func failureUndoesExactlyItsScope() {
        #expect(self.accepted(transaction: .succeeded, savepoint: .notCommitted) == ["220"])
        #expect(self.accepted(transaction: .notCommitted, savepoint: .unknown) == ["000"])
    }

    @Test func unknownScopeIsWholeOrAbsent() {
        #expect(self.accepted(transaction: .unknown, savepoint: .succeeded) == ["000", "222"])
        #expect(self.accepted(transaction: .succeeded, savepoint: .unknown) == ["220", "222"])
        #expect(self.accepted(transaction: .unknown, savepoint: .unknown) == ["000", "220", "222"])
    }

    @Test func partialTransactionHasNoRowTwice() {
        let accepted = self.accepted(transaction: .partial, savepoint: .succeeded)
        #expect(accepted.contains("020") && !accepted.contains("040"))
    }

    @Test func markNeedsAWrite() {
        #expect(Ledger().contradictions(with: [7: 1]) == ["no call has written the mark 7"])
    }
}
