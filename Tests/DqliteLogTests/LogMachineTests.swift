import DqliteFiles
import DqliteRaft
import LogSimulation
import TestTraits
import Testing

@testable import DqliteLog

/// Tests individual steps of a log, on a disk that fails at chosen operations.
@Suite(.exclusive) struct LogMachineTests {
    @Test func queuedRecordsShareOneSync() throws {
        let disk = SimulatedDisk(seed: 1)
        var log = try Harness(disk: disk, configuration: Harness.small(32768))
        let syncs = disk.syncs
        for _ in 0..<20 { try log.append([100, 50]) }
        #expect(log.machine.durableIndex == .zero)
        let isWritten = log.step()
        #expect(isWritten)
        #expect(disk.syncs == syncs + 1)
        #expect(log.machine.durableIndex == LogIndex(40))
        let continues = log.step()
        #expect(!continues)
        try log.checkRunning()
    }

    @Test func removingManySegmentsDoesNotDelayEntries() throws {
        let disk = SimulatedDisk(seed: 1)
        var log = try Harness(disk: disk, configuration: Harness.small())
        for _ in 0..<200 {
            try log.append([1000])
            log.run()
        }
        _ = log.machine.truncateHead(LogRetention(checkpoints: LogIndex(200), holders: [:]))
        try log.append([10])
        while log.machine.durableIndex < LogIndex(201) {
            let continues = log.step()
            try #require(continues)
        }
        #expect(disk.retired.count <= 2)
        log.run()
        #expect(disk.retired.count > 20)
    }

    @Test func fullQueueRejectsEntries() throws {
        var log = try Harness(disk: SimulatedDisk(seed: 1), configuration: Harness.small(32768))
        for _ in 0..<3 { try log.append([5000]) }
        #expect(throws: LogError.queueFull) { try log.append([5000]) }
        log.run()
        try log.append([5000])
        // If the queue is empty, a batch may exceed the limit of the queue.
        log.run()
        try log.append([20000])
        log.run()
        try log.checkRunning()
    }

    @Test func batchCanExceedSegmentSize() throws {
        let disk = SimulatedDisk(seed: 1)
        var log = try Harness(disk: disk)
        try log.append([10])
        log.run()
        try log.append([30000, 10])
        log.run()
        try log.append([10])
        log.run()
        try log.checkRunning()
        try log.restart(killed: false)
        #expect(log.machine.map.lastIndex == LogIndex(4))
        #expect(throws: LogError.self) {
            var configuration = Harness.small()
            configuration.maximumBatchSize = 1000
            var log = try Harness(disk: SimulatedDisk(seed: 1), configuration: configuration)
            try log.append([2000])
        }
    }

    @Test func fullDiskRejectsOnlyEntries() throws {
        let disk = SimulatedDisk(seed: 1)
        var log = try Harness(disk: disk)
        disk.faults.capacity = 3 * 8192 + 2 * 48 + 2 * 4096
        var count = 0
        while true {
            do throws(LogError) {
                try log.append([500])
                count += 1
            } catch {
                guard case .noSpace(let reason) = error else { throw error }
                #expect(reason.file == "spare")
                break
            }
        }
        #expect(count > 35)
        let last = log.machine.map.lastIndex
        #expect(last == LogIndex(UInt64(count)))
        log.run()
        #expect(log.machine.durableIndex == last)
        // The log can still be read and opened.
        try log.checkRunning()
        try log.restart(killed: false)
        #expect(throws: LogError.self) { try log.append([500]) }
        // The log can still record a checkpoint, which allows it to remove entries and free disk space.
        try log.offer(.checkpoint(database: "db", CheckpointProgress(intent: last, done: last)))
        log.run()
        let truncation = log.machine.truncateHead(LogRetention(checkpoints: last))
        #expect(truncation.firstIndex > LogIndex(1))
        log.run()
        try log.append([500])
        log.run()
        try log.restart(killed: false)
        #expect(log.machine.map.lastIndex == last.next)
        // The log also accepts entries again if something else frees disk space.
        while (try? log.append([500])) != nil {}
        disk.faults.capacity = .max
        try log.append([500])
        log.run()
        try log.checkRunning()
    }

    @Test func surplusIsWhatTheLogCanFree() throws {
        let disk = SimulatedDisk(seed: 1)
        var log = try Harness(disk: disk)
        func fileCount() -> Int { disk.files.values.count { $0.count == 8192 } }
        for _ in 0..<50 {
            try log.append([500])
            log.run()
            #expect(log.machine.footprint(needing: nil).surplus == (fileCount() - 2) * 8192)
            #expect(log.machine.footprint(needing: nil).claim == (fileCount() == 1 ? 8192 : 0))
        }
        while disk.files["spare"] == nil {
            try log.append([500])
            log.run()
        }
        #expect(log.machine.footprint(needing: LogIndex(1)) == LogFootprint(canShrink: true))
        let isReleased = log.machine.releaseSpare()
        log.run()
        #expect(isReleased && disk.files["spare"] == nil)
        #expect(log.machine.footprint(needing: LogIndex(1)) == LogFootprint(surplus: -8192))

        let end = try #require(log.machine.truncateHead(LogRetention(checkpoints: .zero)).endOfOldSegments)
        #expect(log.machine.truncateHead(LogRetention(checkpoints: end.previous)).endOfOldSegments == end)
        #expect(log.machine.truncateHead(LogRetention(checkpoints: end)).endOfOldSegments == nil)
        #expect(log.machine.footprint(needing: nil).surplus == (fileCount() - 2) * 8192)
        log.run()
        // The only segment needs its successor.
        let isReleasedAgain = log.machine.releaseSpare()
        #expect(fileCount() == 2 && !isReleasedAgain)
    }

    @Test func logAllocatesNothingAheadBeforeItKnowsItsLimit() throws {
        let disk = SimulatedDisk(seed: 1)
        var configuration = Harness.small(8192)
        configuration.awaitsAllocationLimit = true
        var log = try Harness(disk: disk, configuration: configuration)
        try log.append([5000])
        log.run()
        #expect(disk.files["spare"] == nil)
        log.machine.awaitsAllocationLimit = false
        log.run()
        #expect(disk.files["spare"] != nil)
    }

    @Test func failedSyncStopsAllWrites() throws {
        let disk = SimulatedDisk(seed: 1)
        var log = try Harness(disk: disk)
        try log.append([100])
        log.run()
        try log.append([100])
        disk.faults.syncsToFailure = 0
        log.step()
        disk.faults.syncsToFailure = nil
        guard case .failed(let error) = log.machine.failure else {
            Issue.record("the log did not fail")
            return
        }
        #expect(error.operation == .sync)
        #expect(error.file == "segment-0000000000000001")
        #expect(throws: LogError.failed(error)) { try log.append([1]) }
        let continues = log.step()
        #expect(!continues)
        #expect(log.machine.durableIndex == LogIndex(1))
        try log.checkRunning()
    }

    @Test func failedWriteStopsAllWrites() throws {
        let disk = SimulatedDisk(seed: 1)
        var log = try Harness(disk: disk)
        disk.faults.writesToFailure = 0
        try log.append([100])
        log.step()
        #expect(log.machine.failure != nil)
        #expect(log.machine.durableIndex == .zero)
        disk.faults.writesToFailure = nil
        let continues = log.step()
        #expect(!continues)
        try log.restart(killed: true)
    }

    @Test func truncatedTailIsReplaced() throws {
        let disk = SimulatedDisk(seed: 1)
        var log = try Harness(disk: disk)
        log.save(HardState(term: Term(1)))
        for _ in 0..<30 { try log.append([700]) }
        log.run()
        log.save(HardState(term: Term(2)))
        try log.offer(.cut(lastIndex: LogIndex(12), lastTerm: Term(1)))
        #expect(log.machine.durableIndex == LogIndex(12))
        for _ in 0..<3 { try log.append([700]) }
        log.run()
        try log.checkRunning()
        #expect(log.machine.map.term(of: LogIndex(12)) == Term(1))
        #expect(log.machine.map.term(of: LogIndex(13)) == Term(2))
        #expect(log.machine.map.term(of: LogIndex(16)) == nil)
        try log.restart(killed: false)
        #expect(log.machine.map.lastIndex == LogIndex(15))
        #expect(log.machine.map.lastTerm == Term(2))
        // The log can remove the first segments, even though a later segment has the record that truncated some of
        // their entries.
        _ = log.machine.truncateHead(LogRetention(checkpoints: LogIndex(14)))
        log.run()
        try log.checkRunning()
        try log.restart(killed: false)
        // The log can continue after an index that it does not contain, as it does after a snapshot.
        try log.offer(.cut(lastIndex: LogIndex(1000), lastTerm: Term(2)))
        try log.append([10])
        log.run()
        try log.restart(killed: false)
        #expect(log.machine.map.previousIndex == LogIndex(1000))
        #expect(log.machine.map.lastIndex == LogIndex(1001))
    }

    @Test func neededEntriesAreKept() throws {
        let disk = SimulatedDisk(seed: 1)
        var configuration = Harness.small()
        configuration.maximumLogSize = 6 * 8192
        var log = try Harness(disk: disk, configuration: configuration)
        try log.offer(.checkpoint(database: "db", CheckpointProgress(intent: LogIndex(1), done: LogIndex(1))))
        for _ in 0..<30 { try log.append([1000]) }
        log.run()
        let follower = LogRetention.Holder.follower(NodeID(2))
        let slowFollower = LogRetention.Holder.follower(NodeID(3))
        let snapshot = LogRetention.Holder.snapshot(1)
        let none = log.machine.truncateHead(LogRetention(checkpoints: LogIndex(30), holders: [follower: LogIndex(2)]))
        #expect(none.firstIndex == LogIndex(1))
        let some = log.machine.truncateHead(
            LogRetention(checkpoints: LogIndex(30), holders: [follower: LogIndex(20), snapshot: LogIndex(12)]))
        #expect(some.firstIndex > LogIndex(1) && some.firstIndex <= LogIndex(13))
        log.run()
        #expect(!disk.retired.isEmpty)
        for _ in 0..<40 { try log.append([1000]) }
        log.run()
        // Above its maximum size, the log stops keeping entries for followers and snapshots, beginning with those that
        // need the oldest entries. It never removes an entry that a database file lacks.
        let dropping = log.machine.truncateHead(
            LogRetention(
                checkpoints: LogIndex(65),
                holders: [follower: LogIndex(63), slowFollower: LogIndex(14), snapshot: LogIndex(20)]))
        #expect(dropping.dropped == [slowFollower, snapshot])
        #expect(dropping.firstIndex <= LogIndex(64))
        #expect(dropping.size <= configuration.maximumLogSize)
        let kept = log.machine.truncateHead(
            LogRetention(checkpoints: LogIndex(3), holders: [slowFollower: LogIndex(3)]))
        #expect(kept.dropped.isEmpty)
        log.run()
        try log.checkRunning()
        try log.restart(killed: false)
        // The log still has the checkpoint, although it has removed the segment that contained the checkpoint record.
        #expect(log.machine.checkpoints["db"]?.done == LogIndex(1))
        #expect(log.machine.map.previousIndex == dropping.firstIndex.previous)
    }

    @Test func onlyLastSegmentMustRemain() throws {
        let disk = SimulatedDisk(seed: 1)
        var log = try Harness(disk: disk)
        for _ in 0..<30 { try log.append([1000]) }
        // The log must keep entries that are not durable yet.
        #expect(log.machine.durableIndex < LogIndex(30))
        let first = log.machine.truncateHead(LogRetention(checkpoints: LogIndex(30))).firstIndex
        #expect(first <= log.machine.durableIndex.next)
        log.run()
        _ = log.machine.truncateHead(LogRetention(checkpoints: LogIndex(30)))
        log.run()
        #expect(log.machine.segments.count == 1)
        try log.restart(killed: false)
        try log.append([1000])
        log.run()
        try log.restart(killed: false)
        #expect(log.machine.map.lastIndex == LogIndex(31))
    }
}
