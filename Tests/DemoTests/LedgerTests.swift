import TestTraits
import Testing

@testable import demo

/// Tests that the demo detects missing, duplicate, and partial writes.
@Suite(.exclusive) struct LedgerTests {
    private let one = WriteID(writer: 1, number: 1)
    private let three = WriteID(writer: 1, number: 4)

    private func rows(_ id: WriteID, _ parts: Int...) -> [Table.Row] { parts.map { Table.Row(write: id, part: $0) } }

    /// Returns a ledger with an acknowledged single row, and an acknowledged transaction of three rows.
    private func acknowledged() -> Ledger {
        var ledger = Ledger()
        ledger.started(self.one, rows: 1)
        #expect(ledger.acknowledged(self.one) == 1)
        ledger.started(self.three, rows: 3)
        #expect(ledger.acknowledged(self.three) == 3)
        return ledger
    }

    @Test func reportsNoProblemForCompleteData() {
        let ledger = self.acknowledged()
        let comparison = ledger.compare(self.rows(self.three, 2, 1, 3) + self.rows(self.one, 1))
        #expect(comparison == Ledger.Comparison(rows: 4, acknowledged: 4))
        #expect(comparison.problems == [])
        #expect(ledger.acknowledgedRows == 4)
    }

    @Test func detectsMissingAcknowledgedRows() {
        let comparison = self.acknowledged().compare(self.rows(self.three, 1, 2))
        #expect(comparison.missing.count == 2)
        #expect(Set(comparison.missing) == Set(self.rows(self.one, 1) + self.rows(self.three, 3)))
        #expect(comparison.partial == [self.three])
        #expect(
            comparison.problems.last
                == "1 partial transaction: writer 1, write 4")
    }

    @Test func detectsDuplicateRows() {
        let comparison = self.acknowledged().compare(self.rows(self.three, 1, 2, 3) + self.rows(self.one, 1, 1))
        #expect(comparison.duplicates == self.rows(self.one, 1))
        #expect(comparison.problems == ["1 duplicate row: writer 1, write 1, row 1"])
    }

    @Test func detectsUnexpectedRows() {
        let others = self.rows(WriteID(writer: 2, number: 7), 1) + self.rows(self.three, 4)
        let comparison = self.acknowledged().compare(
            self.rows(self.three, 1, 2, 3) + self.rows(self.one, 1) + others)
        #expect(Set(comparison.unexpected) == Set(others))
        #expect(comparison.problems.count == 1)
    }

    @Test func acceptsWritesWithUnknownOutcomeUnlessPartial() {
        var ledger = Ledger()
        ledger.started(self.one, rows: 1)
        ledger.outcomeUnknown(self.one)
        ledger.started(self.three, rows: 3)
        ledger.repeated(self.three)
        #expect(ledger.writerKilled(1)?.rows == 3)
        #expect(ledger.abandonedTransactions == 1)
        #expect(ledger.repeatedTransactions == 1)
        #expect((ledger.lostWithLeader, ledger.lostWithWriter) == (1, 1))
        #expect(ledger.nextWrite(of: 1) == 5)

        #expect(ledger.compare([]) == Ledger.Comparison())
        let committed = ledger.compare(self.rows(self.one, 1) + self.rows(self.three, 1, 2, 3))
        #expect(committed == Ledger.Comparison(rows: 4, unknownCommitted: 2))
        #expect(ledger.compare(self.rows(self.three, 2)).partial == [self.three])
    }

    @Test func ignoresWriterKilledBetweenWrites() {
        var ledger = self.acknowledged()
        #expect(ledger.writerKilled(1) == nil)
        #expect(ledger.unknown == 0)
    }
}
