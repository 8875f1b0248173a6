import DqliteRaft
import LogSimulation
import TestTraits
import Testing

@testable import DqliteLog

/// A log notices files that are missing, shortened, or older than they were.
@Suite(.exclusive) struct ManifestTests {
    typealias Files = [String: [UInt8]]

    /// A log whose first segments were removed, and its files at an earlier time.
    struct History {
        var earlier: Files
        var files: Files
        var segments: [String] { self.files.keys.filter { $0.hasPrefix("segment-") }.sorted() }

        init(isClosed: Bool) throws {
            let disk = SimulatedDisk(seed: 5)
            var log = try Harness(disk: disk, configuration: Harness.small(2048))
            log.save(HardState(term: Term(3)))
            for _ in 0..<22 { try log.append([300]) }
            log.run()
            _ = log.machine.truncateHead(LogRetention(checkpoints: LogIndex(6)))
            log.run()
            self.earlier = disk.files
            log.save(HardState(term: Term(3), vote: NodeID(9)))
            try log.append([10])
            log.run()
            if isClosed { log.close() }
            self.files = disk.files.filter { $0.key != Segment.spareName }
            try #require(self.segments.count >= 3 && self.segments[0] != Segment.name(1))
        }
    }

    /// Returns the name of the file that the log reports as damaged, or `nil` if it opens.
    static func damagedFile(_ files: Files) throws -> String? {
        do {
            _ = try DamageTests.open(files)
            return nil
        } catch LogError.damaged(let file, _, _) {
            return file
        }
    }

    @Test(arguments: [false, true]) func eachMissingSegmentIsNamed(isClosed: Bool) throws {
        let history = try History(isClosed: isClosed)
        #expect(try Self.damagedFile(history.files) == nil)
        for name in history.segments {
            #expect(try Self.damagedFile(history.files.filter { $0.key != name }) == name)
        }
        let none = history.files.filter { $0.key.hasPrefix("manifest") }
        #expect(try Self.damagedFile(none) == history.segments.last)
    }

    @Test(arguments: [false, true]) func eachShortenedSegmentIsNamed(isClosed: Bool) throws {
        let history = try History(isClosed: isClosed)
        for name in history.segments {
            for size in [0, 10, 2047] + DamageTests.records(of: history.files[name]!) {
                var files = history.files
                files[name]!.removeSubrange(size...)
                #expect(try Self.damagedFile(files) == name, "\(size) bytes")
            }
        }
    }

    @Test func swappedSegmentsAreNamed() throws {
        let history = try History(isClosed: false)
        for (one, other) in zip(history.segments, history.segments.dropFirst()) {
            var files = history.files
            (files[one], files[other]) = (history.files[other], history.files[one])
            #expect(try Self.damagedFile(files) == one)
        }
    }

    @Test func olderCopyOfLastSegmentIsNamed() throws {
        let history = try History(isClosed: true)
        let name = try #require(history.segments.last)
        var files = history.files
        files[name] = history.earlier[name]!
        #expect(try Self.damagedFile(files) == name)
    }

    @Test func olderTermFilesAreNamedUnlessOneIsCurrent() throws {
        let history = try History(isClosed: true)
        for name in TermFiles.names {
            var files = history.files
            files[name] = history.earlier[name]
            #expect(try DamageTests.open(files).0.termFiles.state == HardState(term: Term(3), vote: NodeID(9)))
        }
        var files = history.files
        for name in TermFiles.names { files[name] = history.earlier[name] }
        #expect(try Self.damagedFile(files) == "term-1")
    }

    @Test func oneManifestIsEnough() throws {
        let history = try History(isClosed: true)
        for name in ["manifest-1", "manifest-2"] {
            var flipped = history.files[name]!
            flipped[33] ^= 1
            for bytes in [nil, [], flipped, history.earlier[name]] {
                var files = history.files
                files[name] = bytes
                #expect(try Self.damagedFile(files) == nil)
                files[history.segments[0]] = nil
                #expect(try Self.damagedFile(files) == history.segments[0])
            }
        }
        #expect(try Self.damagedFile(history.files.filter { !$0.key.hasPrefix("manifest") }) == "manifest-1")
    }

    /// Opens a log as release 0.2.0 does, which ignores the manifest, and adds and removes segments.
    static func runRelease(on files: Files) throws -> Files {
        let disk = SimulatedDisk(seed: 1)
        disk.files = files
        var terms = try TermFiles(fileSystem: disk, existing: Set(files.keys))
        try terms.start(fileSystem: disk, hasManifest: false)
        disk.files = disk.files.filter { !$0.key.hasPrefix("manifest") }
        disk.faults.capacity = disk.files.values.reduce(0) { $0 + $1.count }
        var log = try Harness(disk: disk, configuration: Harness.small(2048))
        disk.faults.capacity = .max
        for _ in 0..<20 { try log.append([300]) }
        log.run()
        _ = log.machine.truncateHead(LogRetention(checkpoints: log.machine.map.lastIndex))
        log.close()
        try #require(disk.files["manifest-1"] == nil)
        return disk.files.merging(files.filter { $0.key.hasPrefix("manifest") }) { $1 }
    }

    @Test(arguments: [false, true]) func rollbackAndSecondUpgradeRaiseNoAlarm(isClosed: Bool) throws {
        let history = try History(isClosed: isClosed)
        let files = try Self.runRelease(on: history.files)
        try #require(history.segments.allSatisfy { files[$0] == nil })
        // The upgrade crashes at each of its steps, and finally succeeds.
        for steps in 0... {
            let disk = SimulatedDisk(seed: UInt64(steps))
            disk.files = steps % 2 == 0 ? files : files.filter { !$0.key.hasPrefix("manifest") }
            disk.faults.stepsToCrash = steps / 2
            let isDone = (try? Harness(disk: disk, configuration: Harness.small(2048))) != nil
            disk.restart()
            var log = try Harness(disk: disk, configuration: Harness.small(2048))
            #expect(log.machine.map.lastIndex == LogIndex(43))
            guard isDone, steps % 2 == 1 else { continue }
            for _ in 0..<10 { try log.append([300]) }
            log.run()
            let first = log.machine.segments[0].name
            #expect(try Self.damagedFile(disk.files.filter { $0.key != first }) == first)
            break
        }
    }

    @Test func appendNeedsOneSync() throws {
        let disk = SimulatedDisk(seed: 1)
        var log = try Harness(disk: disk, configuration: Harness.small(32768))
        let syncs = disk.syncs
        for _ in 0..<20 {
            try log.append([100])
            log.run()
        }
        #expect(disk.syncs == syncs + 20)
    }
}
