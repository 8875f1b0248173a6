import DqliteRaft
import LogSimulation
import TestSupport
import TestTraits
import Testing

@testable import DqliteLog

/// Reads the intact records of a damaged log.
@Suite(.exclusive) struct RemainsTests {
    static func remains(_ files: [String: [UInt8]]) throws -> (LogRemains, entries: [Entry]) {
        let disk = SimulatedDisk(seed: 1)
        disk.files = files
        let remains = try LogRemains(fileSystem: disk)
        var entries: [Entry] = []
        for run in remains.runs {
            var index = run.previousIndex
            while index < run.lastIndex {
                entries += try remains.entries(in: index.next...run.lastIndex, of: run, maximumSize: 500)
                index = entries[entries.count - 1].index
            }
        }
        #expect(disk.files == files)
        return (remains, entries)
    }

    @Test func flippedBitLosesOnlyItsRecord() throws {
        let history = try ManifestTests.History(isClosed: true)
        let (intact, all) = try Self.remains(history.files)
        #expect(intact.problems.isEmpty && intact.runs.count == 1 && intact.hasStart && intact.hasEnd)
        #expect(all.map(\.index.rawValue) == Array(all[0].index.rawValue...23))
        for name in history.segments {
            let offsets = [0] + DamageTests.records(of: history.files[name]!).dropLast()
            for offset in offsets {
                var files = history.files
                files[name]![offset + 20] ^= 1
                let (remains, entries) = try Self.remains(files)
                let isMark = name == history.segments.last && offset == offsets.last
                #expect(remains.problems.map(\.file) == [name])
                #expect(entries.count == all.count - (offset == 0 || isMark ? 0 : 1))
                #expect(entries.allSatisfy { all.contains($0) })
                #expect(remains.hasStart && remains.hasEnd == (entries.last == all.last && !isMark))
            }
        }
    }

    @Test func lostEndsAreReported() throws {
        let history = try ManifestTests.History(isClosed: false)
        for name in history.segments {
            let (remains, entries) = try Self.remains(history.files.filter { $0.key != name })
            #expect(remains.problems.map(\.file) == [name] && !entries.isEmpty)
            #expect(remains.hasStart == (name != history.segments.first))
            #expect(remains.hasEnd == (name != history.segments.last))
        }
    }

    @Test func swappedSegmentsLoseNothing() throws {
        let history = try ManifestTests.History(isClosed: true)
        var files = history.files
        let (one, other) = (history.segments[0], history.segments[2])
        (files[one], files[other]) = (history.files[other], history.files[one])
        let (remains, entries) = try Self.remains(files)
        #expect(try entries == Self.remains(history.files).entries)
        #expect(remains.runs.count == 1 && remains.hasStart && remains.hasEnd)
    }

    /// Whatever is lost, a run without doubt contains no entry that was truncated.
    @Test(arguments: UInt64(1)...10) func truncatedEntriesAreNeverCertain(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let disk = SimulatedDisk(seed: seed)
        var log = try Harness(disk: disk, configuration: Harness.small(2048))
        for term in UInt64(1)...8 {
            log.save(HardState(term: Term(term)))
            let index = LogIndex(log.model.lastIndex.rawValue * UInt64.random(in: 6...8, using: &random) / 8)
            try log.offer(.cut(lastIndex: index, lastTerm: log.model.term(of: index)!))
            for _ in 0..<Int.random(in: 1...6, using: &random) { try log.append([200]) }
            log.run()
        }
        log.close()
        #expect(try Self.remains(disk.files).entries == log.model.entries)
        let names = disk.files.keys.filter { $0.hasPrefix("segment-") }.sorted()
        for _ in 0..<30 {
            var files = disk.files
            let (name, start) = (names.randomElement(using: &random)!, Int.random(in: 0..<1400, using: &random))
            for offset in start..<start + Int.random(in: 1...600, using: &random) { files[name]![offset] = 0 }
            let (remains, entries) = try Self.remains(files)
            let certain = remains.runs.filter { $0.checkpointsBeforeDoubt == nil }
            for entry in entries
            where certain.contains(where: { $0.previousIndex < entry.index && entry.index <= $0.lastIndex }) {
                #expect(log.model.entries.contains(entry))
            }
        }
    }

    @Test func configurationsAreReadFromDamagedLog() throws {
        try LogTests.withDirectory { path in
            #expect(Log.readableConfigurations(ofDirectory: path + "/missing").isEmpty)
            let log = try ScanTests.filledLog(in: path)
            for index in UInt64(601)...602 {
                try log.appendAndWait([
                    Entry(index: LogIndex(index), term: Term(1), kind: .configuration, data: [UInt8(index - 600)])
                ])
            }
            log.close()
            for number in UInt64(1)...5 {
                try ScanTests.overwrite(path + "/" + Segment.name(number), at: 0, with: Array(repeating: 1, count: 500))
            }
            #expect(Log.readableConfigurations(ofDirectory: path).map(\.data) == [[1], [2]])
        }
    }
}
