import DqliteFiles
import DqliteRaft
import DqliteThreads
import Foundation
import TestTraits
import Testing

@testable import DqliteLog

/// Damage to the real files of a log, while it runs and before it starts.
@Suite(.exclusive) struct ScanTests {
    static func filledLog(in path: String) throws -> Log {
        let log = try Log(directory: path, configuration: LogTests.configuration())
        try log.save(HardState(term: Term(1)))
        for start in stride(from: UInt64(1), through: 600, by: 20) {
            try log.appendAndWait((start..<start + 20).map { LogTests.entry($0) })
        }
        return log
    }

    static func overwrite(_ path: String, at offset: UInt64, with bytes: [UInt8]) throws {
        let file = try FileHandle(forWritingTo: URL(filePath: path))
        try file.seek(toOffset: offset)
        try file.write(contentsOf: bytes)
        try file.close()
    }

    /// Scans a whole pass, and returns the number of calls.
    @discardableResult static func pass(_ log: Log, size: Int = 50_000) throws(LogError) -> Int {
        var calls = 1
        while try !log.scan(maximumSize: size) { calls += 1 }
        return calls
    }

    @Test(arguments: ["segment-0000000000000001", "segment-0000000000000005", "term-2", "manifest-1"], 0..<4)
    func scanNamesTheFile(name: String, kind: Int) throws {
        // The next save overwrites the content of a manifest.
        let kind = name == "manifest-1" && kind == 0 ? 1 : kind
        try LogTests.withDirectory { path in
            let log = try Self.filledLog(in: path)
            defer { log.close() }
            let reported = Monitor<LogError?>(nil)
            log.whenDamaged { error in reported.update { $0 = error } }
            #expect(try Self.pass(log) > 10)
            let file = path + "/" + name
            switch kind {
            case 0: try Self.overwrite(file, at: name == "term-2" ? 33 : 5000, with: [0xaa, 0x55])
            case 1: try FileManager.default.removeItem(atPath: file)
            case 2: #expect(truncate(file, off_t(try Data(contentsOf: URL(filePath: file)).count - 1)) == 0)
            default:
                try FileManager.default.copyItem(atPath: file, toPath: path + "/copy")
                #expect(rename(path + "/copy", file) == 0)
            }
            let error = try #require(throws: LogError.self) { try Self.pass(log) }
            #expect(error.isDamage && error.file == name)
            #expect(log.damage == error && reported.wait { $0 } == error)
            #expect(throws: error) { try log.appendAndWait([LogTests.entry(601)]) }
        }
    }

    @Test func scanRaisesNoAlarmDuringWritesAndTruncations() throws {
        try LogTests.withDirectory { path in
            let log = try Self.filledLog(in: path)
            defer { log.close() }
            let scanned = Monitor<Result<Int, any Error>?>(nil)
            let isDone = Monitor(false)
            Thread.detachNewThread {
                let result = Result {
                    var passes = 0
                    while !isDone.withLock({ $0 }) || passes == 0 {
                        if try log.scan(maximumSize: 20_000) { passes += 1 }
                    }
                    return passes
                }
                scanned.update { $0 = result }
            }
            for term in UInt64(2)...sized(3, full: 60) {
                try log.save(HardState(term: Term(term)))
                let start = log.lastIndex.rawValue + 1
                try log.appendAndWait((start..<start + 40).map { LogTests.entry($0, term: term) })
                try log.truncateTail(after: LogIndex(start + 30))
                _ = log.truncateHead(LogRetention(checkpoints: LogIndex(start - 100)))
            }
            isDone.withLock { $0 = true }
            #expect(try scanned.wait { $0 }.get() > 0)
            #expect(log.damage == nil && log.firstIndex > LogIndex(sized(1, full: 2000)))
        }
    }

    /// Without the manifest, the next start would accept the older segment.
    @Test func replacedSegmentRemainsDamagedAfterRestart() throws {
        try LogTests.withDirectory { path in
            let log = try Self.filledLog(in: path)
            let name = Segment.name(5)
            try FileManager.default.copyItem(atPath: path + "/" + name, toPath: path + "/copy")
            #expect(rename(path + "/copy", path + "/" + name) == 0)
            try log.appendAndWait([LogTests.entry(601)])
            #expect(throws: LogError.self) { try Self.pass(log) }
            log.close()
            #expect(#expect(throws: LogError.self) { try Log(directory: path) }?.file == name)
        }
    }

    @Test(arguments: 0..<3) func readOfDamagedEntriesStopsTheLog(kind: Int) throws {
        try LogTests.withDirectory { path in
            let log = try Self.filledLog(in: path)
            defer { log.close() }
            let file = path + "/" + Segment.name(1)
            switch kind {
            case 0: try Self.overwrite(file, at: 5000, with: [0xaa, 0x55])
            case 1: #expect(truncate(file, 100) == 0)
            default:
                // These records have valid checksums, but contain other entries.
                try Self.overwrite(
                    file, at: 0, with: Array(Data(contentsOf: URL(filePath: path + "/" + Segment.name(2)))))
            }
            let error = try #require(throws: LogError.self) { try log.entries(in: LogIndex(1)...LogIndex(600)) }
            #expect(error.file == Segment.name(1) && log.damage == error)
        }
    }

    @Test(arguments: ["segment-0000000000000002", "term-1", "manifest-2", "lock"])
    func directoryInPlaceOfFileIsDamage(name: String) throws {
        try LogTests.withDirectory { path in
            try Self.filledLog(in: path).close()
            try FileManager.default.removeItem(atPath: path + "/" + name)
            try FileManager.default.createDirectory(atPath: path + "/" + name, withIntermediateDirectories: false)
            #expect(#expect(throws: LogError.self) { try Log(directory: path) }?.file == name)
        }
    }

    @Test func onlyFaultsOfTheFileAreDamage() {
        for code in [EACCES, EIO, EISDIR] {
            #expect(LogError(reading: .init(.open, file: "a/b", code: code)).file == "b")
        }
        for code in [EMFILE, ENFILE, ENOMEM, ENOSPC, EDQUOT, EROFS, EWOULDBLOCK] {
            #expect(!LogError(reading: .init(.open, file: "a/b", code: code)).isDamage)
        }
    }
}
