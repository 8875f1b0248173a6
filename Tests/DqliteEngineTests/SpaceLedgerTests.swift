import DqliteRaft
import Foundation
import Synchronization
import TestTraits
import Testing

@testable import DqliteEngine

/// Tests the ledger of a follower, with entries from a real leader (rule 21).
@Suite(.exclusive, .timeLimit(.minutes(2))) struct SpaceLedgerTests {
    /// A disk and a log whose figures the test sets.
    private final class Disk: Sendable {
        struct State {
            var free = 0
            var log = LogFootprint()
            var needed: LogIndex?
            var now = MonotonicInstant(.zero)
        }

        let state = Mutex(State())
    }

    private let disk = Disk()
    private let leader: TestEngine
    private let ledger: SpaceLedger

    init() throws {
        self.leader = try TestEngine { ($0.partPages, $0.memoryPages) = (40, 80) }
        let disk = self.disk
        let node = SpaceLedger.Node(
            freeSpace: { disk.state.withLock { $0.free } }, now: { disk.state.withLock { $0.now } },
            log: { needed in
                disk.state.withLock {
                    $0.needed = needed
                    return $0.log
                }
            })
        // The follower has no files.
        self.ledger = SpaceLedger(directory: self.leader.directory + "/missing", memoryPages: 80, node: node)
        self.ledger.cushion = 0
    }

    /// Lets the ledger measure a disk with this many free pages.
    private func measure(pages: Int, log: LogFootprint = LogFootprint(), applied: UInt64 = 0) {
        self.disk.state.withLock { ($0.free, $0.log, $0.now) = (pages * 4096, log, $0.now + .seconds(1)) }
        self.ledger.update(applied: LogIndex(applied))
    }

    /// Creates a database with `pages` pages: page 1, the root of a table, and a leaf for each row.
    private func create(_ name: String, pages: Int) throws {
        let session = try self.leader.session(name)
        try session.exec(
            "CREATE TABLE t AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < \(pages - 2)) "
                + "SELECT zeroblob(3000) FROM n")
        try #require(try self.leader.dump(name).get().count == pages * 4096)
    }

    /// The leader's commands, numbered from 1.
    private var entries: [Entry] {
        self.leader.log.now.entries.filter { !$0.isEmpty }.enumerated().map {
            Entry(index: LogIndex(UInt64($0) + 1), term: Term(1), data: $1)
        }
    }

    private func store(
        _ entries: some Sequence<Entry>, _ urgency: SpaceLedger.Urgency = .ordinary, applied: UInt64 = 0
    ) -> Int? {
        self.ledger.store(Array(entries), urgency: { _ in urgency }, applied: LogIndex(applied), mayWait: true)
    }

    @Test func storedEntriesKeepTheirGrowthFromTheLog() throws {
        for name in ["a", "b", "c"] { try self.create(name, pages: 30) }
        self.measure(pages: 70)
        #expect(self.store(self.entries) == 2 && self.ledger.offered == 10 * 4096)
        #expect(!self.ledger.allowsLog(11 * 4096) && self.ledger.allowsLog(10 * 4096))
        // Applying them changes nothing until a checkpoint has written the pages.
        self.measure(pages: 70, applied: 2)
        #expect(self.store(self.entries[2...], applied: 2) == 0 && self.ledger.promised == 60 * 4096)
        self.measure(pages: 90, applied: 2)
        #expect(self.store(self.entries[2...], applied: 2) == 1 && self.ledger.offered == 0)
    }

    @Test func entryThatIsAppliedFirstMustStillFit() throws {
        try self.create("a", pages: 30)
        self.measure(pages: 29)
        self.ledger.truncate(after: .zero)
        self.ledger.record(file: DatabaseKey("a"), size: 30 * 4096, at: LogIndex(1))
        #expect(self.store(self.entries, applied: 1) == 0 && self.ledger.promised == 0)
        self.measure(pages: 30, applied: 1)
        #expect(self.store(self.entries, applied: 1) == 1)
        self.measure(pages: 30, applied: 1)
        #expect(self.ledger.promised == 30 * 4096)
    }

    @Test func replacedAndDeletedEntriesLeaveNoClaim() throws {
        for name in ["a", "b"] { try self.create(name, pages: 30) }
        try self.leader.delete("a").get()
        self.measure(pages: 60)
        #expect(self.store(self.entries[..<2]) == 2)
        self.ledger.truncate(after: LogIndex(1))
        self.measure(pages: 0, applied: 1)
        #expect(self.ledger.promised == 30 * 4096)
        // A deletion needs no space, but a checkpoint can write the larger file until the deletion is applied.
        var deletion = self.entries[2]
        deletion.index = LogIndex(2)
        #expect(self.store([deletion], applied: 1) == 1 && self.ledger.promised == 30 * 4096)
        self.measure(pages: 0, applied: 2)
        #expect(self.ledger.promised == 0)
    }

    @Test func partsReserveTheirSpillFileAndPinTheLog() throws {
        try self.create("a", pages: 160)
        let parts = self.entries
        try #require(parts.count == 4)
        self.measure(pages: 1000)
        #expect(self.store(parts[..<3]) == 3)
        self.measure(pages: 1000)
        // At least the 40 pages that do not fit into the memory.
        #expect(self.ledger.promised >= 40 * 4096 && self.disk.state.withLock { $0.needed } == LogIndex(1))
        self.measure(pages: 199, applied: 3)
        #expect(self.store(parts[3...], applied: 3) == 0)
        self.measure(pages: 200, applied: 3)
        #expect(self.store(parts[3...], applied: 3) == 1)
        self.measure(pages: 200, applied: 4)
        #expect(self.ledger.promised == 160 * 4096 && self.disk.state.withLock { $0.needed } == nil)
    }

    @Test func offerCountsWhatTheLogCanFreeButEntriesWaitForIt() throws {
        try self.create("a", pages: 30)
        self.measure(pages: 10, log: LogFootprint(surplus: 64 * 4096, canShrink: true))
        #expect(self.ledger.offered == 74 * 4096 && self.ledger.available == 10 * 4096)
        #expect(self.store(self.entries) == 0 && self.store(self.entries, .overdue) == 0)
        // The log has a single segment, and needs another.
        self.measure(pages: 74, log: LogFootprint(claim: 64 * 4096, surplus: -64 * 4096))
        #expect(self.ledger.offered == 10 * 4096 && self.store(self.entries) == 0)
    }

    @Test func overdrawnFileWaitsUntilDeletionHasMadeRoom() throws {
        for name in ["a", "b", "c"] { try self.create(name, pages: 30) }
        try self.leader.delete("a").get()
        func checkpoints() -> [Bool] { ["a", "b", "c"].map { self.ledger.allowsCheckpoint(of: DatabaseKey($0)) } }
        self.measure(pages: 40)
        #expect(self.store(self.entries) == 1 && self.store(self.entries[1...1], .overdue) == 1)
        #expect(self.store(self.entries[2...]) == 0 && self.store(self.entries[2...], .overdue) == 2)
        #expect(checkpoints() == [true, false, false] && !self.ledger.allowsLog(4096))
        self.measure(pages: 40, applied: 4)
        #expect(checkpoints() == [true, true, false])
    }

    @Test func fileThatTheLogIsCreatingCountsAsUsed() throws {
        try self.create("a", pages: 30)
        self.measure(pages: 70, log: LogFootprint(isAllocating: true))
        #expect(self.ledger.allowsLog(64 * 4096) && self.store(self.entries) == 0)
        // The allocation has failed.
        self.measure(pages: 70)
        #expect(self.store(self.entries) == 1)
    }

    @Test func logAndEntriesLeaveReservationsAlone() throws {
        try self.create("a", pages: 30)
        self.measure(pages: 70)
        let copy = try self.ledger.reserve(50 * 4096)
        #expect(!self.ledger.allowsLog(21 * 4096) && self.store(self.entries) == 0)
        copy.use(50 * 4096)
        #expect(self.ledger.offered == 20 * 4096)
    }

    @Test func callerThatMustNotBlockNeverLooksAtTheDisk() throws {
        try self.create("a", pages: 30)
        self.measure(pages: 70)
        #expect(self.ledger.store(self.entries, urgency: { _ in .ordinary }, applied: .zero, mayWait: false) == nil)
        #expect(self.store(self.entries) == 1)
        try self.leader.session("a").exec("INSERT INTO t VALUES (zeroblob(3000))")
        let next = [self.entries[1]]
        #expect(self.ledger.store(next, urgency: { _ in .ordinary }, applied: .zero, mayWait: false) == 1)
        #expect(self.ledger.promised == 31 * 4096)
    }
}
