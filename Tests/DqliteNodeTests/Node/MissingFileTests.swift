import DqliteEngine
import DqliteLog
import DqliteProtocol
import DqliteRaft
import Foundation
import Logging
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// A node never mistakes a lost file for an empty or deleted database (rule 42).
@Suite(.exclusive, .timeLimit(.minutes(2)))
struct MissingFileTests {
    private static let fill = """
        CREATE TABLE t (v);
        WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 2000)
        INSERT INTO t SELECT printf('%.100c', '.') FROM c
        """

    enum Damage: CaseIterable {
        case removed, emptied, shortened, lastByteMissing, directoryRemoved

        func apply(to file: String) throws {
            let content = try Data(contentsOf: URL(filePath: file))
            switch self {
            case .removed: try FileManager.default.removeItem(atPath: file)
            case .emptied: try Data().write(to: URL(filePath: file))
            case .shortened: try content.prefix(40960).write(to: URL(filePath: file))
            case .lastByteMissing: try content.dropLast().write(to: URL(filePath: file))
            case .directoryRemoved:
                try FileManager.default.removeItem(at: URL(filePath: file).deletingLastPathComponent())
            }
        }
    }

    /// Rewrites the checkpoint records as a release without `needsFile` has written them.
    private static func forgetFiles(in directory: String, removingEntries: Bool = false) throws {
        let log = try Log(directory: directory + "/log")
        defer { log.close() }
        let status = log.status
        for (key, progress) in status.checkpoints {
            try log.saveCheckpoint(of: key.name, CheckpointProgress(intent: progress.intent, done: progress.done))
        }
        guard removingEntries else { return }
        try log.reset(to: status.lastIndex.next, term: status.lastTerm)
        try log.save(try #require(status.configurations.last))
    }

    private static func startError(in directory: String) async throws -> String {
        try await #require(throws: DqliteNodeError.self) { try await withNode(in: directory) { _ in } }.message
    }

    private static func count(in directory: String, is expected: Int64) async throws {
        try await withNode(in: directory) { node in
            let rows = try await node.opened { try await $0.query("SELECT count(*) FROM t") }
            #expect(rows == [.integer(expected)])
        }
    }

    @Test(arguments: Damage.allCases, sized([false], full: [false, true]))
    func nodeDoesNotStartUntilFileReturns(_ damage: Damage, isOlderRelease: Bool) async throws {
        try await withTemporaryDirectoryAsync { path in
            try await withNode(in: path) { node in _ = try await node.opened { try await $0.exec(Self.fill) } }
            if isOlderRelease { try Self.forgetFiles(in: path) }
            let file = URL(filePath: path + "/databases/test")
            let content = try Data(contentsOf: file)
            try damage.apply(to: file.path)
            for _ in 0..<2 {
                let message = try await Self.startError(in: path)
                #expect(message.contains("databases/test") && message.contains("delete nothing"))
            }
            try content.write(to: file)
            try await Self.count(in: path, is: 2000)
        }
    }

    @Test func firstStartProtectsFilesOfOlderRelease() async throws {
        try await withTemporaryDirectoryAsync { path in
            try await withNode(in: path) { node in _ = try await node.opened { try await $0.exec(Self.fill) } }
            try Self.forgetFiles(in: path, removingEntries: true)
            try await Self.count(in: path, is: 2000)
            try Damage.removed.apply(to: path + "/databases/test")
            #expect(try await Self.startError(in: path).contains("databases/test is missing"))
        }
    }

    @Test(arguments: [(false, false), (true, false), (true, true)])
    func deletedDatabaseRaisesNoAlarm(isOlderRelease: Bool, removesEntries: Bool) async throws {
        try await withTemporaryDirectoryAsync { path in
            try await withNode(in: path) { node in _ = try await node.opened { try await $0.exec(Self.fill) } }
            try await withNode(in: path) { node in
                let engine = try #require(node.node.member.withLock { $0?.engines.engine })
                try await withCheckedContinuation { done in engine.deleteDatabase("test") { done.resume(returning: $0) }
                }
                .get()
                while FileManager.default.fileExists(atPath: path + "/databases/test") {
                    try await Task.sleep(for: .milliseconds(1))
                }
            }
            if isOlderRelease { try Self.forgetFiles(in: path, removingEntries: removesEntries) }
            try await withNode(in: path) { node in
                _ = try await node.opened { try await $0.exec("CREATE TABLE t (a); INSERT INTO t VALUES (1)") }
            }
            try await Self.count(in: path, is: 1)
        }
    }

    @Test func removalOfOpenFileIsLoggedOnce() async throws {
        let recorded = RecordedLog()
        try await withTemporaryDirectoryAsync { path in
            try await withNode(in: path) { node in _ = try await node.opened { try await $0.exec(Self.fill) } }
            try await withNode(in: path, logger: Logger(label: "test") { _ in recorded }) {
                $0.storage.checkpointPages = 16
            } _: { node in
                try await node.opened { connection in
                    try Damage.removed.apply(to: path + "/databases/test")
                    for _ in 0..<3 { try await connection.exec("INSERT INTO t SELECT v FROM t") }
                    let rows = try await connection.query("SELECT count(*) FROM t")
                    #expect(rows == [.integer(16000)])
                }
            }
        }
        #expect(recorded.events.withLock { $0.count { $0.message.hasPrefix("A database file was removed") } } == 1)
    }

    @Test(arguments: ["identity", "log", "empty identity", "empty segment", "identity and databases"])
    func errorsNameTheFileAndKeepTheData(_ loss: String) async throws {
        try await withTemporaryDirectoryAsync { path in
            try await withNode(in: path) { node in _ = try await node.opened { try await $0.exec(Self.fill) } }
            let name = loss == "empty segment" ? "log/segment-0000000000000001" : loss == "log" ? "log" : "identity"
            try
                (loss.hasPrefix("empty")
                ? Data().write(to: URL(filePath: path + "/" + name))
                : FileManager.default.removeItem(atPath: path + "/" + name))
            if loss.hasSuffix("databases") { try FileManager.default.removeItem(atPath: path + "/databases") }
            let message = try await Self.startError(in: path)
            #expect(message.contains(URL(filePath: name).lastPathComponent + " is "))
            #expect(message.contains("delete nothing") && !message.contains("remove"))
        }
    }
}
