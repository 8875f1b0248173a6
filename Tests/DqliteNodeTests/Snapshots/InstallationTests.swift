import DqliteLog
import DqliteRaft
import Foundation
import LogSimulation
import Synchronization
import TestTraits
import Testing

@testable import DqliteEngine
@testable import DqliteNode

/// A snapshot replaces the databases of a node completely or not at all.
@Suite(.exclusive) struct InstallationTests {
    private static let names = ["one.db", "two.db"]

    /// A leader with a snapshot whose files changed while they were copied, and a stopped follower. The snapshot
    /// replaces one of the follower's databases and removes the other.
    private struct Scene {
        let leader: SimulatedNode
        let content: SnapshotContent
        let final: [[UInt8]]
        let old: SnapshotFollower
        let oldDumps: [[UInt8]]
        static let oldNames = ["one.db", "old.db"]

        init() throws {
            let (leader, client) = try SnapshotConsistencyTests.leader(rows: 6, term: 3)
            let other = try leader.session("two.db")
            try other.exec("CREATE TABLE u (a)")
            try SnapshotConsistencyTests.checkpoint(leader, of: "two.db")
            self.content = try SnapshotContent(of: leader, chunkSize: 12_288) { name, chunk in
                guard name == "one.db", chunk == 1 else { return }
                try client.exec("UPDATE t SET round = 1")
                try SnapshotConsistencyTests.checkpoint(leader)
            }
            try other.exec("INSERT INTO u VALUES (1)")
            self.leader = leader
            self.final = try InstallationTests.names.map { try leader.engine!.dumped($0) }

            self.old = try SnapshotFollower()
            #expect(try self.old.open() == nil)
            try self.old.openEngine()
            let (source, writer) = try SnapshotConsistencyTests.leader(rows: 2)
            try source.session("old.db").exec("CREATE TABLE o (a)")
            try writer.exec("UPDATE t SET round = 7")
            try self.old.append(from: source.log!)
            try self.old.apply()
            try self.old.engine!.finishRecovery()
            self.oldDumps = try Self.oldNames.map { try source.engine!.dumped($0) }
            self.old.stop()
        }

        /// Starts a copy of the stopped follower.
        func follower(seed: Int = 1) throws -> SnapshotFollower {
            let follower = try SnapshotFollower(as: self.old, seed: UInt64(seed))
            #expect(try follower.open() == nil)
            try follower.openEngine()
            return follower
        }

        /// Checks that the node starts with its old databases.
        func checkOld(_ follower: SnapshotFollower) throws {
            try follower.openEngine()
            try follower.apply()
            try follower.engine!.finishRecovery()
            #expect(try Self.oldNames.map { try follower.dump($0) } == self.oldDumps)
        }
    }

    /// The scene that all tests share. They only read it.
    nonisolated(unsafe) private static let made = Result { try Scene() }

    private static func checkNew(_ follower: SnapshotFollower, _ scene: Scene) throws {
        let log = follower.log!
        #expect(log.term(of: scene.content.metadata.index) == scene.content.metadata.term)
        #expect(follower.hasConfiguration(of: scene.content.metadata))
        let progress = log.status.checkpoints
        #expect(progress["old.db"] == nil)
        for file in scene.content.files {
            #expect(progress[DatabaseKey(file.name)]?.done == scene.content.metadata.index)
            #expect(progress[DatabaseKey(file.name)]?.intent == max(file.intent, scene.content.metadata.index))
        }
        try follower.openEngine()
        #expect(follower.engine?.recoveryTarget == scene.content.newestIntent)
        #expect(throws: EngineError.self) { try follower.engine?.finishRecovery() }
        try follower.append(from: scene.leader.log!)
        try follower.apply()
        try follower.engine?.finishRecovery()
        #expect(try Self.names.map { try follower.dump($0) } == scene.final)
        for name in ["incoming", "installing", "replaced", "databases/old.db"] {
            #expect(!FileManager.default.fileExists(atPath: "\(follower.directory!.path)/\(name)"))
        }
    }

    /// Records the steps of an installation, and simulates a power failure after `limit` steps.
    private final class Steps: Sendable {
        private let taken = Mutex<[InstallationStep]>([])
        let limit: Int

        init(limit: Int = .max) { self.limit = limit }

        var all: [InstallationStep] { self.taken.withLock { $0 } }

        func take(_ step: InstallationStep, failPower: () -> Void) throws(SnapshotError) {
            let count = self.taken.withLock { taken in
                taken.append(step)
                return taken.count
            }
            guard count > self.limit else { return }
            if count == self.limit + 1 { failPower() }
            throw SnapshotError(.disk, "the power failed")
        }
    }

    /// - Returns: `true` if the installation finished before the power failed.
    private static func run(_ old: SnapshotFollower, _ content: SnapshotContent, _ steps: Steps) throws -> Bool {
        // The hooks run on this thread.
        nonisolated(unsafe) let follower = old
        let hook: InstallationStepHook = { step throws(SnapshotError) in
            try steps.take(step) { follower.failPower() }
        }
        do {
            let installation = try content.receive(in: follower.directory!, step: hook)
            return try follower.install(installation) == .installed
        } catch is SnapshotError {
            return false
        }
    }

    // MARK: Tests

    @Test("an installation writes the new files and its record, updates the log, and then replaces the old files")
    func stepsInOrder() throws {
        let scene = try Self.made.get()
        let follower = try scene.follower()
        let (metadata, steps) = (scene.content.metadata, Steps())
        #expect(try Self.run(follower, scene.content, steps))
        func progress(of file: Int, intent: LogIndex) -> CheckpointProgress {
            let digest = scene.content.files[file].digest
            return CheckpointProgress(intent: intent, done: metadata.index, needsFile: true, digest: digest)
        }
        #expect(
            steps.all.filter { if case .writeFile = $0 { false } else { true } } == [
                .beginFile("one.db"), .endFile("one.db"), .beginFile("two.db"), .endFile("two.db"), .writeRecord,
                .syncReceived, .commit, .syncCommit, .saveTerm, .changeLog(.reset(metadata.index, metadata.term)),
                .changeLog(
                    .saveConfiguration(
                        StoredConfiguration(
                            index: metadata.configurationIndex, data: metadata.configuration.encoded()))),
                .changeLog(.saveCheckpoint(of: "old.db", CheckpointProgress())),
                .changeLog(.saveCheckpoint(of: "one.db", progress(of: 0, intent: scene.content.newestIntent))),
                .changeLog(.saveCheckpoint(of: "two.db", progress(of: 1, intent: metadata.index))),
                .moveOldFiles, .moveNewFiles, .syncMoves, .retireRecord, .syncRetirement, .cleanUp,
            ])
        try Self.checkNew(follower, scene)
    }

    @Test("after one or two crashes at any step, the node has either its old databases or the new ones")
    func crashes() throws {
        let scene = try Self.made.get()
        var limit = 0
        var (oldStates, newStates) = (0, 0)
        while true {
            let follower = try scene.follower(seed: limit + 1)
            let steps = Steps(limit: limit)
            let isDone = try Self.run(follower, scene.content, steps)
            if isDone, steps.all.count <= limit { break }
            let isNew = steps.all.contains(.syncCommit)
            try self.restart(follower, scene, secondLimit: limit % 14, isNew: isNew)
            if isNew { newStates += 1 } else { oldStates += 1 }
            limit += 1
        }
        #expect(oldStates >= 10)
        #expect(newStates >= 12)
    }

    private func restart(_ old: SnapshotFollower, _ scene: Scene, secondLimit: Int, isNew: Bool) throws {
        // The hooks run on this thread.
        nonisolated(unsafe) let follower = old
        follower.restart()
        let again = Steps(limit: secondLimit)
        var outcome: SnapshotInstallation.Outcome?
        do {
            outcome = try follower.open { step throws(SnapshotError) in
                try again.take(step) { follower.failPower() }
            }
        } catch is SnapshotError {
            follower.restart()
            outcome = try follower.open()
        }
        // The outcome is `nil` if the installation was not committed before the crash, or if it had already ended.
        if outcome == nil, !isNew {
            try scene.checkOld(follower)
        } else {
            #expect(isNew)
            try Self.checkNew(follower, scene)
        }
        follower.stop()
    }

    @Test("an installation survives a crash at any write or sync of the log")
    func logCrashes() throws {
        let scene = try Self.made.get()
        var isDone = false
        var steps = 0
        while !isDone {
            let follower = try scene.follower(seed: steps + 1)
            isDone = try Self.install(scene.content, on: follower, stepsToCrash: steps)
            follower.restart()
            #expect(try follower.open() == (isDone ? nil : .installed))
            try Self.checkNew(follower, scene)
            steps += 1
        }
        #expect(steps > 6)
    }

    @Test("a snapshot is discarded if the log contains its last entry or starts after it")
    func newerLog() throws {
        let scene = try Self.made.get()
        let metadata = scene.content.metadata
        let ahead = try SnapshotFollower()
        #expect(try ahead.open() == nil)
        try ahead.append(from: scene.leader.log!)
        let last = try #require(ahead.log?.status.lastIndex)
        #expect(last > metadata.index)
        #expect(try ahead.install(scene.content.receive(in: ahead.directory!)) == .outdated)
        #expect(ahead.log?.status.lastIndex == last)
        #expect(ahead.log?.status.checkpoints.isEmpty ?? false)

        let newer = try SnapshotFollower()
        #expect(try newer.open() == nil)
        try newer.log!.save(HardState(term: metadata.term, vote: nil))
        try newer.log!.reset(to: metadata.index.next, term: metadata.term)
        #expect(try newer.install(scene.content.receive(in: newer.directory!)) == .outdated)
        #expect(newer.log?.status.firstIndex == metadata.index.next.next)

        // Until the log has later entries, the same snapshot can be installed again.
        let again = try SnapshotFollower()
        #expect(try again.open() == nil)
        #expect(try again.install(scene.content.receive(in: again.directory!)) == .installed)
        #expect(try again.install(scene.content.receive(in: again.directory!)) == .installed)
        try again.append(from: scene.leader.log!)
        #expect(try again.install(scene.content.receive(in: again.directory!)) == .outdated)
        for follower in [ahead, newer, again] {
            #expect(!FileManager.default.fileExists(atPath: follower.directory!.installing))
            #expect(!FileManager.default.fileExists(atPath: follower.directory!.incoming))
        }
    }

    private static func install(
        _ content: SnapshotContent, on follower: SnapshotFollower, stepsToCrash: Int
    ) throws -> Bool {
        let installation = try content.receive(in: follower.directory!)
        follower.engine!.close()
        follower.disk.faults.stepsToCrash = stepsToCrash
        do {
            return try follower.install(installation) == .installed
        } catch let error as SnapshotError {
            #expect(error.code == .log)
            return false
        }
    }

    @Test("a damaged installation record is reported")
    func damagedRecord() throws {
        let scene = try Self.made.get()
        let follower = try SnapshotFollower()
        #expect(try follower.open() == nil)
        let directory = try #require(follower.directory)
        _ = try scene.content.receive(in: directory)
        let path = directory.installing + "/record"
        let whole = try #require(FileManager.default.contents(atPath: path))
        for position in stride(from: 0, to: whole.count, by: 5) {
            var damaged = whole
            damaged[position] ^= 0x20
            try damaged.write(to: URL(filePath: path))
            let error = #expect(throws: SnapshotError.self) { try SnapshotInstallation.find(in: directory) }
            #expect(error?.code == .damaged)
            try whole.prefix(position).write(to: URL(filePath: path))
            #expect(throws: SnapshotError.self) { try SnapshotInstallation.find(in: directory) }
        }
        try whole.write(to: URL(filePath: path))
        let found = try #require(try SnapshotInstallation.find(in: directory))
        #expect(found.metadata == scene.content.metadata)
        #expect(found.newestIntent == scene.content.newestIntent)
        #expect(found.databases.map(\.name) == Self.names)
    }
}
