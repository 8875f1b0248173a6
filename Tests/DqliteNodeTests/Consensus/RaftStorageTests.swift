import DqliteRaft
import TestTraits
import Testing

@testable import DqliteNode

/// The order of Raft's writes to the log.
@Suite(.exclusive) struct RaftStorageTests {
    private static func entries(_ range: ClosedRange<UInt64>, size: Int = 16, term: UInt64 = 1) -> [Entry] {
        range.map { Entry(index: LogIndex($0), term: Term(term), data: [UInt8](repeating: 7, count: size)) }
    }

    /// Marks the next step as accepted and returns its description, or `nil` if there is no step.
    private static func perform(_ storage: inout RaftStorage) -> String? {
        guard let step = storage.nextStep else { return nil }
        storage.accepted()
        switch step {
        case .save(let hardState): return "save \(hardState.term)"
        case .truncate(let index): return "truncate after \(index)"
        case .append(let entries, let write):
            return "append \(entries[0].index)-\(entries[entries.count - 1].index)" + (write.map { " of \($0)" } ?? "")
        }
    }

    private static func performAll(_ storage: inout RaftStorage) -> [String] {
        var steps: [String] = []
        while let step = self.perform(&storage) { steps.append(step) }
        return steps
    }

    @Test func writeSavesTermThenTruncatesThenAppends() {
        var storage = RaftStorage(maximumBatchSize: 70)
        storage.add(
            StorageWrite(
                number: 1, hardState: HardState(term: Term(2)), truncateFrom: LogIndex(5),
                entries: Self.entries(5...9)))
        storage.add(StorageWrite(number: 2, entries: Self.entries(10...10, size: 100)))
        #expect(
            Self.performAll(&storage) == [
                "save 2", "truncate after 4", "append 5-6", "append 7-8", "append 9-9 of 1", "append 10-10 of 2",
            ])
        #expect(!storage.isStalled)
    }

    @Test func writesFinishInOrder() {
        var storage = RaftStorage()
        storage.add(StorageWrite(number: 1, entries: Self.entries(1...1)))
        storage.add(StorageWrite(number: 2, hardState: HardState(term: Term(2))))
        storage.add(StorageWrite(number: 3, entries: Self.entries(2...2)))
        _ = Self.performAll(&storage)
        #expect(storage.takeFinished() == nil)
        storage.persisted(1)
        #expect(storage.takeFinished() == 2)
        storage.persisted(3)
        #expect(storage.takeFinished() == 3)
        #expect(storage.takeFinished() == nil)
    }

    /// Entries that are about to be truncated do not count as durable, although the disk has them. Otherwise, a
    /// checkpoint could write them into a database file.
    @Test func entriesWithPendingTruncationAreNotDurable() {
        var storage = RaftStorage()
        storage.add(StorageWrite(number: 1, entries: Self.entries(9...9)))
        #expect(storage.nextStep != nil)
        storage.rejected()
        #expect(storage.nextStep == nil && storage.durableLimit == RaftStorage.noLimit)
        storage.add(StorageWrite(number: 2, truncateFrom: LogIndex(5), entries: Self.entries(5...6, term: 2)))
        #expect(storage.nextStep == nil && storage.durableLimit == LogIndex(4))
        storage.retry()
        #expect(Self.perform(&storage) == "append 9-9 of 1" && storage.durableLimit == LogIndex(4))
        #expect(Self.perform(&storage) == "truncate after 4" && storage.durableLimit == RaftStorage.noLimit)
    }

    @Test func snapshotReplacesEntriesButNotVotes() {
        var storage = RaftStorage()
        storage.add(StorageWrite(number: 1, entries: Self.entries(1...1)))
        storage.add(
            StorageWrite(number: 2, hardState: HardState(term: Term(2), vote: NodeID(3)), entries: Self.entries(2...2)))
        storage.add(StorageWrite(number: 3, truncateFrom: LogIndex(1), entries: Self.entries(1...1, term: 2)))
        storage.suspend()
        #expect(storage.nextStep == nil)
        storage.resume()
        #expect(storage.takeFinished() == 1)
        #expect(Self.performAll(&storage) == ["save 2"])
        #expect(storage.takeFinished() == 3)
    }
}
