import DqliteProtocol
import DqliteRaft
import Foundation
import Synchronization
import Testing

@testable import DqliteEngine

@Suite("Disk space is reserved", .timeLimit(.minutes(2)))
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
    private func engine(free: Int, _ change: (inout EngineConfiguration) -> Void = { _ in }) throws -> TestEngine {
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

    #if os(Linux)
        @Test func copyFitsOnFileSystemWithoutSize() throws {
            let descriptor = open("/proc/self/status", O_RDONLY)
            defer { close(descriptor) }
            #expect(descriptor >= 0 && DatabaseCopy.freeSpace(tooSmallFor: 8192, on: descriptor) == nil)
        }
    #endif

    @Test func largeTransactionsOfSeveralDatabasesShareTheFreeSpace() throws {
        // Each one needs about 100 KB in its file, and as much in the log.
        let engine = try self.engine(free: 300_000) {
            ($0.usesParts, $0.partPages, $0.memoryPages) = ({ true }, 2, 2)
        }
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

    @Test func filesGrowOnlyIfOtherVotersHaveSpace() throws {
        let engine = try self.engine(free: 1 << 30)
        let session = try engine.session()
        try session.exec("CREATE TABLE t AS SELECT 1 AS a")
        engine.engine.space.update(logClaim: 0, onOthers: 0)
        let error = failure { try session.exec("INSERT INTO t VALUES (zeroblob(9000))") }
        #expect(error?.code == FailureCode.full && error?.outcome == .notCommitted)
        try session.exec("UPDATE t SET a = 2")
    }

    /// A follower's log stores the pages before the follower reserves their space in the file.
    @Test func otherVotersNeedSpaceForTheEntryToo() throws {
        let engine = try self.engine(free: 1 << 30)
        let session = try engine.session()
        let insert = "CREATE TABLE t AS SELECT zeroblob(100000)"
        engine.engine.space.update(logClaim: 0, onOthers: engine.engine.space.cushion + 150_000)
        #expect(failure { try session.exec(insert) }?.code == FailureCode.full)
        engine.engine.space.update(logClaim: 0, onOthers: engine.engine.space.cushion + 250_000)
        try session.exec(insert)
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
    }
}
