import CReplicaPager
import DqliteProtocol
import DqliteRaft
import DqliteThreads
import Foundation
import Synchronization
import TestTraits
import Testing

@testable import DqliteEngine

/// Counts the syncs of a node whose entries change more databases than may keep their connections (rule 80).
@Suite(.exclusive, .serialized, .timeLimit(.minutes(3))) struct RestingDatabaseTests {
    private static let syncs: Mutex<(files: Int, directory: Int)> = Mutex((0, 0))
    private let tenants = 16
    private let rounds = 20

    /// Returns an engine in which two databases keep their connections, and begins to count its syncs.
    private func engine(after earlier: TestEngine? = nil, leads: Bool, memory: Int) throws -> TestEngine {
        var calls: rp_file_calls = rp_system_calls()
        calls.fdatasync = { _, _ in
            RestingDatabaseTests.syncs.withLock { $0.files += 1 }
            return 0
        }
        calls.fsync = { _, _ in
            RestingDatabaseTests.syncs.withLock { $0.directory += 1 }
            return 0
        }
        Self.syncs.withLock { $0 = (0, 0) }
        return try TestEngine(after: earlier, leads: leads) {
            ($0.maximumIdleDatabases, $0.idleMemory, $0.checkpointIdleLimit) = (2, memory, .seconds(3600))
            $0.fileCalls = FileCalls(calls: calls)
        }
    }

    /// Runs SQL on each tenant.
    private func run(_ sql: String, on engine: TestEngine) throws {
        for number in 0..<self.tenants {
            let session: TestSession = try engine.session("\(number)")
            try session.exec(sql)
            session.close()
        }
    }

    /// Sweeps, and waits for the checkpoints that this has caused.
    private func sweep(_ engine: TestEngine) {
        engine.engine.parts.sweeper.runJob()
        while engine.engine.state.withLock({ $0.databases.values.contains { $0.isSurplus } }) { usleep(1000) }
    }

    /// Lets a follower, which has the files of all tenants, apply rounds of a statement, and closes it.
    ///
    /// - Returns: The largest size of its pages in memory after a round.
    private func catchUp(with sql: String, memory: Int) throws -> Int {
        let (leader, away): (TestEngine, TestEngine) = (try TestEngine(), try TestEngine(leads: false))
        func replicate(to follower: TestEngine) throws {
            let (entries, known): ([[UInt8]], Int) = (leader.log.now.entries, follower.log.now.committed)
            follower.log.change { ($0.entries, $0.committed) = (entries, entries.count) }
            for position in known..<entries.count {
                try follower.log.apply(entries[position], position, to: follower.engine)
            }
        }
        try self.run("CREATE TABLE t (a)", on: leader)
        try replicate(to: away)
        away.engine.close()
        let follower: TestEngine = try self.engine(after: away, leads: false, memory: memory)
        var peak = 0
        for _ in 0..<self.rounds {
            try self.run(sql, on: leader)
            try replicate(to: follower)
            self.sweep(follower)
            peak = max(peak, follower.engine.openDatabases.reduce(0) { $0 + $1.pager.statistics.memory })
        }
        for engine in [leader, follower] { engine.engine.close() }
        for number in 0..<self.tenants {
            let paths: [String] = [leader, away].map { "\($0.directory)/\(number)" }
            #expect(FileManager.default.contentsEqual(atPath: paths[0], andPath: paths[1]))
        }
        return peak
    }

    /// The memory does not suffice for the superseded images of the pages.
    @Test func catchingUpSyncsEachFileOnce() throws {
        _ = try self.catchUp(with: "INSERT INTO t VALUES (1)", memory: self.tenants * (80 << 10))
        let syncs: Int = Self.syncs.withLock { $0.files }
        #expect(syncs == self.tenants)
    }

    @Test func pagesBeyondTheBudgetGoToTheirFiles() throws {
        let (row, budget): (Int, Int) = (16_000, 1 << 20)
        let peak: Int = try self.catchUp(with: "INSERT INTO t VALUES (zeroblob(\(row)))", memory: budget)
        // The two most recently used databases have their own limits.
        #expect(peak <= budget + 2 * self.rounds * 2 * row)
        // Only the first checkpoint needs that, but eight can begin at once.
        let syncs: Int = Self.syncs.withLock { $0.directory }
        #expect((1...8).contains(syncs))
    }

    @Test func writesToManyDatabasesForceNoCheckpoint() throws {
        let engine: TestEngine = try self.engine(leads: true, memory: 8 << 20)
        for sql in ["CREATE TABLE t (a)", "INSERT INTO t VALUES (1)", "INSERT INTO t VALUES (2)"] {
            try self.run(sql, on: engine)
            self.sweep(engine)
        }
        let syncs: Int = Self.syncs.withLock { $0.files }
        #expect(syncs == 0)
        #expect(engine.engine.openDatabases.filter { $0.pager.hasOverlay || $0.idleMemory > 0 }.count == 2)
        for number in 0..<self.tenants {
            #expect(try engine.session("\(number)").query("SELECT sum(a) FROM t").rows == [[.integer(3)]])
        }
    }

    /// Databases that were first changed at the same time are also due at the same time.
    @Test func dueCheckpointsDelayNeitherWritesNorATransfer() throws {
        let engine: TestEngine = try self.engine(leads: true, memory: 8 << 20)
        try self.run("CREATE TABLE t (a)", on: engine)
        let isHeld: Monitor<Bool> = Monitor(true)
        defer { isHeld.update { $0 = false } }
        for _ in 0..<8 {
            _ = engine.engine.checkpointPool.submit(
                Engine.DatabaseJob { isHeld.wait { $0 ? nil : () } }, isOptional: false)
        }
        for database in engine.engine.openDatabases { database.hastenCheckpoint() }
        while engine.engine.parts.waitingCheckpoints.withLock({ $0 }) == 0 { usleep(1000) }
        #expect(engine.engine.pause(grace: .seconds(1), atMost: .seconds(10)))
        engine.engine.resumeWrites()
        try engine.session("late").exec("CREATE TABLE t (a)", timeout: .seconds(10))
    }
}
