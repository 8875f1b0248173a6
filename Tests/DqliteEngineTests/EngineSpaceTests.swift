import DqliteFiles
import DqliteProtocol
import DqliteRaft
import Foundation
import Synchronization
import TestTraits
import Testing

@testable import DqliteEngine

@Suite("Disk space is reserved", .exclusive, .timeLimit(.minutes(2)))
struct EngineSpaceTests {
    /// A disk whose free space the test sets.
    private final class Disk: Sendable {
        let free = Atomic<Int>(1 << 30)
        let measurements = Atomic<Int>(0)

        func measure(_: String) -> Int? {
            self.measurements.add(1, ordering: .relaxed)
            return self.free.load(ordering: .relaxed)
        }
    }

    private let disk = Disk()

    /// Returns an engine that writes no checkpoints, on a disk with `free` bytes besides the cushion.
    private func engine(
        free: Int, _ change: (inout EngineConfiguration) -> Void = { _ in }
    ) throws -> TestEngine {
        self.disk.free.store(free + (1 << 20), ordering: .relaxed)
        return try TestEngine { [disk] in
            ($0.freeSpace, $0.checkpointIdleLimit) = ({ disk.measure($0) }, .seconds(3600))
            change(&$0)
        }
    }

    @Test func sizesOfFileSystemsSaturateOrAreUnknown() {
        // This is what s3fs reports: 16 EiB.
        let huge = DiskSpace(blocks: 1 << 40, freeBlocks: 1 << 40, blockSize: 1 << 24)
        #expect(huge?.size == .max && huge?.free == .max)
        #expect(DiskSpace(blocks: 1 << 39, freeBlocks: 1 << 39, blockSize: 1 << 24)?.free == .max)
        #expect(DiskSpace(blocks: 0, freeBlocks: 0, blockSize: 4096) == nil)
        #expect(DiskSpace(blocks: 10, freeBlocks: 3, blockSize: 512)?.free == 1536)
    }

    @Test func copyFitsOnFileSystemWithoutSize() throws {
        let engine = try TestEngine {
            $0.freeSpace = { _ in DiskSpace(blocks: 0, freeBlocks: 0, blockSize: 4096)?.free }
        }
        try engine.session().exec("CREATE TABLE t (a)")
        #expect(try engine.dump("test").get().count == 8192)
    }

    @Test func copyLeavesTheSpaceThatIsPromisedToFiles() throws {
        // The file and the copy each need a little more than 100 KB.
        let engine = try self.engine(free: SpaceLedger.marginOfCopies + 150_000)
        try engine.session().exec("CREATE TABLE t AS SELECT zeroblob(100000)")
        #expect(failure { try engine.dump("test").get() }?.code == FailureCode.full)
        self.disk.free.add(100_000, ordering: .relaxed)
        _ = try engine.dump("test").get()
    }

    @Test(
        "temporary files and spill files leave the space that is promised to others",
        arguments: ["CREATE TEMP TABLE u AS SELECT zeroblob(9e6)", "BEGIN; CREATE TABLE u AS SELECT zeroblob(9e6)"])
    func temporaryFiles(sql: String) throws {
        let engine = try self.engine(free: 20 << 20) { $0.memoryPages = 16 }
        let space = try engine.engine.space.reserve(20 << 20)
        #expect(failure { try engine.session().exec(sql) }?.code == FailureCode.full)
        space.release()
        try engine.session().exec(sql)
    }

    @Test func largeTransactionsOfSeveralDatabasesShareTheFreeSpace() throws {
        // Each one needs about 100 KB in its file, and as much in the log.
        let engine = try self.engine(free: 300_000) { ($0.partPages, $0.memoryPages) = (2, 2) }
        let sql = "CREATE TABLE t AS SELECT zeroblob(100000)"
        engine.log.change { $0.commitsImmediately = false }
        let first = try engine.session("one").startExec(sql)
        engine.log.awaitProposal()
        let second = try engine.session("two").startExec(sql)
        let end = ContinuousClock.now + .seconds(10)
        while second.now.end == nil, .now < end { sched_yield() }
        engine.log.change { $0.commitsImmediately = true }
        engine.log.commit()
        let error = failure { try TestSession.result(of: second) }
        #expect(error?.code == FailureCode.full && error?.outcome == .notCommitted)
        _ = try TestSession.result(of: first)
        // The pages are committed now, but still not in their file.
        #expect(failure { try engine.session("two").exec(sql) }?.code == FailureCode.full)
        try engine.delete("one").get()
        try engine.session("two").exec(sql)
    }

    @Test func smallWritesStopGrowingBeforeTheirFilesNoLongerFit() throws {
        let engine = try self.engine(free: 100 * 4096)
        let sessions = try ["one", "two"].map { try engine.session($0) }
        for session in sessions { try session.exec("CREATE TABLE t (a)") }
        // Each row needs a page, and each database has begun with two.
        let rows = (0..<200).prefix { (try? sessions[$0 % 2].exec("INSERT INTO t VALUES (zeroblob(4000))")) != nil }
        #expect((90...96).contains(rows.count))
        #expect(self.disk.measurements.load(ordering: .relaxed) < rows.count / 2)
        #expect(!engine.engine.space.allowsLog((1 << 20) + 8192))
        self.disk.free.store(0, ordering: .relaxed)
        try sessions[0].exec("DELETE FROM t WHERE rowid < 10")
        try sessions[0].exec("INSERT INTO t VALUES (zeroblob(4000))")
        try engine.delete("two").get()
        self.disk.free.store(1 << 30, ordering: .relaxed)
        try sessions[0].exec("INSERT INTO t VALUES (zeroblob(400000))")
    }

    @Test func followersAreAskedForTheGrowthOnceAndForTheWholeBatchFirst() throws {
        let engine = try TestEngine { $0.partPages = 10 }
        let session = try engine.session()
        // Page 1, the root of the table, and 24 overflow pages.
        try session.exec("CREATE TABLE t AS SELECT zeroblob(100000) AS a")
        let size = 26 * 4096
        #expect(engine.log.now.demands == [SpaceDemand(total: 2 * size), SpaceDemand(), SpaceDemand(entry: size)])
        try session.exec("UPDATE t SET a = randomblob(100000)")
        #expect(Array(engine.log.now.demands[3...]) == [SpaceDemand(), SpaceDemand(), SpaceDemand()])
    }

    @Test func leaderThatIsShortOfSpaceFreesItsLogFirst() throws {
        let engine = try self.engine(free: 0)
        engine.log.change { [disk] in $0.reclaimSpace = { disk.free.store(64 << 20, ordering: .relaxed) } }
        engine.log.change { $0.footprint = LogFootprint(surplus: 64 << 20, canShrink: true) }
        try engine.session().exec("CREATE TABLE t AS SELECT zeroblob(100000)")
    }

    @Test func checkpointsBeginAtOnceForTheOldestEntries() throws {
        let engine = try self.engine(free: 1 << 30)
        try engine.session("old").exec("CREATE TABLE t (a)")
        let index = LogIndex(UInt64(engine.log.now.entries.count))
        try engine.session("new").exec("CREATE TABLE t (a)")
        engine.engine.hastenCheckpoints(through: index)
        let end = ContinuousClock.now + .seconds(20)
        while engine.log.now.released < index, .now < end { sched_yield() }
        #expect(engine.log.now.released == index && engine.hasFile("old") && !engine.hasFile("new"))
    }

    @Test func reservationsLastUntilTheyAreUsedOrReleased() throws {
        let engine = try self.engine(free: 1000)
        let space = engine.engine.space
        var first: SpaceLedger.Reservation? = try space.reserve(700)
        #expect(throws: SpaceLedger.Shortage(needed: 700, available: 300)) { try space.reserve(700) }
        first?.use(100)
        #expect(space.promised == 600)
        first = nil
        _ = try space.reserve(1000)
    }

    @Test func deletedDatabasesLeaveNoClaim() throws {
        let engine = try self.engine(free: 1 << 30)
        try engine.session().exec("CREATE TABLE t AS SELECT zeroblob(100000)")
        #expect(engine.engine.space.promised > 100_000)
        try engine.delete("test").get()
        #expect(engine.engine.space.promised == 0)
        #expect(engine.log.now.entries.dropFirst().map(Entry.freesSpace).prefix(2) == [false, true])
        let entries = engine.log.now.entries.map { Entry(index: .zero, term: .zero, data: $0) }
        #expect(entries.map(\.isDeletion).prefix(3) == [false, false, true])
    }
}
