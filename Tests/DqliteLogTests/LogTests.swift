import DqliteRaft
import DqliteThreads
import Foundation
import LogSimulation
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteLog

/// Tests the log with its thread and the real file system.
@Suite(.exclusive) struct LogTests {
    static func withDirectory(_ body: (String) throws -> Void) throws {
        let path = FileManager.default.temporaryDirectory.appending(path: "dqlite-log-\(UUID())").path
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: path) }
        try body(path)
    }

    static func configuration() -> LogConfiguration {
        var configuration = LogConfiguration()
        configuration.segmentSize = 256 << 10
        configuration.recentEntriesSize = 64 << 10
        return configuration
    }

    static func entry(_ index: UInt64, term: UInt64 = 1) -> Entry {
        Entry(
            index: LogIndex(index), term: Term(term),
            data: [UInt8](repeating: UInt8(truncatingIfNeeded: index), count: Int(index * 37 % 3000)))
    }

    /// Appends entries, and waits until they are durable.
    static func append(_ entries: [Entry], to log: Log) throws {
        let done = Monitor<Result<LogIndex, LogError>?>(nil)
        try log.append(entries) { result in
            done.withLock { $0 = result }
            done.wake()
        }
        #expect(try done.wait { $0 }.get() == entries.last!.index)
    }

    static func check(_ log: Log, through last: UInt64) throws {
        var next = log.status.firstIndex.rawValue
        while next <= last {
            let entries = try log.entries(in: LogIndex(next)...LogIndex(last), maximumSize: 10_000)
            #expect(entries == (next..<next + UInt64(entries.count)).map { Self.entry($0) })
            next += UInt64(entries.count)
        }
        #expect(throws: LogError.notInLog(LogIndex(last + 1))) {
            try log.entries(in: LogIndex(last + 1)...LogIndex(last + 1))
        }
    }

    @Test func reopenedLogHasSameContent() throws {
        try Self.withDirectory { path in
            var log = try Log(directory: path + "/log", configuration: Self.configuration())
            try log.save(HardState(term: Term(1), vote: NodeID(4)))
            for index in UInt64(1)...300 { try Self.append([Self.entry(index)], to: log) }
            try log.beginCheckpoint(of: "db", through: LogIndex(250))
            try Self.check(log, through: 300)
            #expect(throws: LogError.self) { try Log(directory: path + "/log") }
            log.close()
            #expect(throws: LogError.closed) { try log.append([Self.entry(301)]) { _ in } }

            log = try Log(directory: path + "/log", configuration: Self.configuration())
            #expect(log.hardState == HardState(term: Term(1), vote: NodeID(4)))
            #expect(log.status.durableIndex == LogIndex(300))
            #expect(log.status.checkpoints == ["db": CheckpointProgress(intent: LogIndex(250))])
            try Self.check(log, through: 300)
            try log.endCheckpoint(of: "db", at: LogIndex(240), needsFile: false)
            try log.truncateTail(after: LogIndex(299))
            #expect(log.term(of: LogIndex(300)) == nil)
            try Self.append([Self.entry(300), Self.entry(301)], to: log)
            try log.reset(to: LogIndex(5000), term: Term(1))
            #expect(log.status.firstIndex == LogIndex(5001))
            log.close()
        }
    }

    @Test func checkpointOfDeletedDatabaseIsForgottenWithItsEntries() throws {
        try Self.withDirectory { path in
            var log = try Log(directory: path + "/log", configuration: Self.configuration())
            try log.save(HardState(term: Term(1)))
            for index in UInt64(1)...300 { try Self.append([Self.entry(index)], to: log) }
            for name in ["deleted", "other"] { try log.endCheckpoint(of: name, at: LogIndex(100), needsFile: false) }
            log.deletedDatabase("deleted")
            // The log still has the entries, so recovery must know that the checkpoint includes them.
            for index in UInt64(301)...600 { try Self.append([Self.entry(index)], to: log) }
            #expect(log.status.checkpoints.keys.sorted() == ["deleted", "other"])
            #expect(log.truncateHead(LogRetention(checkpoints: LogIndex(600))).firstIndex > LogIndex(101))
            for index in UInt64(601)...900 { try Self.append([Self.entry(index)], to: log) }
            #expect(log.truncateHead(LogRetention(checkpoints: LogIndex(900))).firstIndex > LogIndex(601))
            log.close()
            log = try Log(directory: path + "/log", configuration: Self.configuration())
            #expect(log.status.checkpoints.keys.sorted() == ["other"])
            log.close()
        }
    }

    @Test func removedSegmentsAreDeleted() throws {
        try Self.withDirectory { path in
            let log = try Log(directory: path + "/log", configuration: Self.configuration())
            try log.save(HardState(term: Term(1)))
            for index in UInt64(1)...600 { try Self.append([Self.entry(index)], to: log) }
            let first = path + "/log/segment-0000000000000001"
            #expect(FileManager.default.fileExists(atPath: first))
            let truncation = log.truncateHead(LogRetention(checkpoints: LogIndex(500)))
            #expect(truncation.firstIndex > LogIndex(1))
            try Self.append([Self.entry(601)], to: log)
            log.close()
            #expect(!FileManager.default.fileExists(atPath: first))
            let rest = try Log(directory: path + "/log", configuration: Self.configuration())
            #expect(rest.status.firstIndex == truncation.firstIndex && rest.status.lastIndex == LogIndex(601))
            rest.close()
        }
    }

    @Test func concurrentAppendsCompleteInOrder() throws {
        try Self.withDirectory { path in
            let log = try Log(directory: path + "/log", configuration: Self.configuration())
            try log.save(HardState(term: Term(1)))
            let next = Mutex(UInt64(1))
            let highest = Mutex(UInt64(0))
            DispatchQueue.concurrentPerform(iterations: 8) { _ in
                for _ in 0..<100 {
                    let done = Monitor<Bool>(false)
                    next.withLock { index in
                        do {
                            try log.append([Self.entry(index)]) { result in
                                guard case .success(let index) = result else { return }
                                highest.withLock { highest in
                                    #expect(highest < index.rawValue, "completions must run in order")
                                    highest = index.rawValue
                                }
                                done.withLock { $0 = true }
                                done.wake()
                            }
                            index += 1
                        } catch {
                            Issue.record(error)
                        }
                    }
                    done.wait { $0 ? () : nil }
                }
            }
            #expect(log.status.durableIndex == LogIndex(800))
            try Self.check(log, through: 800)
            log.close()
        }
    }
}
