import CReplicaPager
import DqliteProtocol
import DqliteRaft
import DqliteThreads
import Foundation
import Synchronization
import TestTraits
import Testing

@testable import DqliteEngine

@Suite("Load without a pause", .exclusive, .timeLimit(.minutes(2)))
struct EngineSteadyLoadTests {
    private static let checkpointPages = 32

    @Test("the WALs are reset while transactions that read always overlap, and each keeps its snapshot")
    func overlappingReaders() throws {
        let engine = try TestEngine { ($0.checkpointPages, $0.postponedPages) = (Self.checkpointPages, 0) }
        let (writer, readers) = (try engine.session(), try (0..<3).map { _ in try engine.session() })
        let database = writer.session.database
        try writer.exec("CREATE TABLE t (a INTEGER PRIMARY KEY, n, b)")
        var (seen, most) = ([Int64?](repeating: nil, count: readers.count), 0)
        for round in 0..<Int64(600) {
            let turn = Int(round) % readers.count
            if let expected = seen[turn] {
                #expect(try readers[turn].query("SELECT max(n) FROM t").rows == [[.integer(expected)]])
                try readers[turn].exec("COMMIT")
            }
            try writer.exec("REPLACE INTO t VALUES (?, ?, randomblob(20000))", [.integer(round % 50), .integer(round)])
            try readers[turn].exec("BEGIN")
            _ = try readers[turn].query("SELECT 1 FROM sqlite_schema")
            seen[turn] = round
            // Otherwise, the result would depend on the speed of the disk.
            database.settled.withLock {
                while database.state.withLock({ $0.checkpoint.isScheduled }) {
                    _ = database.settled.wait(atMost: .seconds(1))
                }
            }
            let now = database.pager.statistics
            most = max(most, Int(now.committed_frames + now.overlay_frames + now.retired_frames))
        }
        #expect(most < 16 * Self.checkpointPages)
    }

    @Test("an idle database frees the frames that snapshots have kept")
    func leftoversAreFreed() throws {
        let engine = try TestEngine { $0.checkpointIdleLimit = .milliseconds(1) }
        let (writer, reader) = (try engine.session(), try engine.session())
        let database = writer.session.database
        func wait(until condition: () -> Bool) {
            database.settled.withLock { while !condition() { _ = database.settled.wait(atMost: .milliseconds(10)) } }
        }
        try reader.exec("BEGIN")
        try writer.exec("CREATE TABLE t AS SELECT randomblob(100000)")
        _ = try reader.query("SELECT count(*) FROM t")
        wait { database.state.withLock { $0.checkpoint.done > .zero && $0.checkpoint.oldestUnsaved == nil } }
        try reader.exec("COMMIT")
        wait { !database.pager.statistics.hasFrames }
        #expect(database.pager.statistics.page_buffers == 0)
    }

    @Test("a database remembers the digests of at least 1,024 and at most 2,048 entries")
    func onlyRecentDigestsAreKept() {
        var history = DigestHistory()
        for index in 1...20_480 as ClosedRange<UInt64> {
            history.append((2 * index + 1, isBlank: false), at: LogIndex(index))
            guard index > 2048, (index + 1) % 1024 < 3 else { continue }
            #expect(history.digest(at: LogIndex(index - 1023)) == 2 * (index - 1023) + 1)
            #expect(history.digest(at: LogIndex(index - 2048)) == nil)
        }
    }

    @Test("the engine forgets deleted databases, but not while a snapshot needs them")
    func deletedDatabasesAreForgotten() throws {
        let engine = try TestEngine { $0.checkpointIdleLimit = .milliseconds(1) }
        func createAndDelete(_ name: String) throws {
            let session = try engine.session(name)
            try session.exec("CREATE TABLE t (a)")
            session.close()
            try engine.delete(name).get()
            while engine.engine.openDatabaseCount > 0 { sched_yield() }
        }
        var copy: RaftSnapshot? = try engine.engine.beginRaftSnapshot { _ in }
        try withExtendedLifetime(copy) { for number in 0..<3 { try createAndDelete("held-\(number)") } }
        #expect(engine.engine.state.withLock { $0.keys.count } == 3)
        copy = nil
        for number in 0..<10 { try createAndDelete("tenant-\(number)") }
        #expect(engine.engine.state.withLock { $0.keys.count } <= 1)
    }
}
