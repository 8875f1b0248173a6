import DqliteLog
import DqliteRaft
import Foundation
import NodeProcess
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive, .blocking, .timeLimit(.minutes(2)))
struct VerificationTests {
    static let fill = "\(StoppedNode.numbers(400)) INSERT INTO t (v) SELECT printf('%d owes 100 %.80c', x, '.') FROM n"
    static let table = "CREATE TABLE t (id INTEGER PRIMARY KEY, v); \(fill)"
    static let write = "CREATE TABLE other (a)"

    @Test func eachDamagedFileIsNamed() async throws {
        try await StoppedNode.with(imported: Self.table, logged: [Self.write]) { node in
            let older = try node.read("databases/test")
            try await node.run(["UPDATE t SET v = replace(v, '100', '200') WHERE id = 7"])
            let intact = try node.verify()
            #expect(intact.problems == [] && intact.notes == [] && intact.databaseCount == 1)
            #expect(try ["\(intact.pageCount)"] == PlainSQLite.rows(in: node.file, "PRAGMA page_count"))
            let segment = "log/segment-0000000000000001"
            for name in ["identity", segment, "log/term-1", "log/manifest-2", "databases/test"] {
                let bytes = try node.read(name)
                var flipped = bytes
                flipped[name == segment ? 100 : 30] ^= 1
                var contents: [[UInt8]?] = [flipped, Array(bytes.dropLast()), [], nil]
                if name == "databases/test" { contents.append(older) }
                for damaged in contents {
                    if let damaged { try node.write(damaged, to: name) } else { try node.remove(name) }
                    let problems = try node.verify().problems
                    #expect(problems.first?.hasPrefix("\(node.directory)/\(name) ") == true, "\(name): \(problems)")
                    try node.write(bytes, to: name)
                }
            }
            for name in [".DS_Store", ".nfs000000000012d68700000001", "._test"] {
                for folder in [".", "log", "checksums", "databases"] { try node.write([1], to: "\(folder)/\(name)") }
                let result = try node.verify()
                #expect(result.problems == [] && result.databaseCount == 1)
                #expect(result.notes.contains { $0.contains("databases/\(name) is not a database") })
            }
            try node.write(older, to: "databases/foreign")
            #expect(try node.verify().problems.map { $0.contains("databases/foreign was not written by") } == [true])
        }
    }

    @Test(arguments: [false, true])
    func crashRaisesNoAlarmAndHidesNoDamage(isInterrupted: Bool) async throws {
        try await StoppedNode.with(imported: Self.table, logged: [Self.write]) { node in
            let page = try node.pages(where: "name = 't' AND pagetype = 'leaf'")[0]
            try await node.runAndCrash(["UPDATE t SET v = 0 WHERE id > 200", Self.fill], isInterrupted: isInterrupted)
            #expect(try node.verify().problems == [])
            try node.flip(page: page)
            #expect(try node.verify().problems.map { $0.hasSuffix("changed or missing: \(page)") } == [true])
            try node.remove("checksums/test")
            #expect(try node.verify().problems.map { $0.contains("does not match the digest") } == [true])
            try node.flip(page: page)
            #expect(try node.verify().problems == [])
        }
    }

    @Test(arguments: RecordedCluster.releases, ["single-stopped", "single-killed", "cluster-killed", "snapshot"])
    func releasedDirectoriesRaiseNoAlarm(release: String, name: String) async throws {
        try await RecordedCluster.with(release, name) { cluster in
            for id in cluster.ids {
                let result = try DirectoryVerification(dataDirectory: cluster.directory(id))
                #expect(result.problems == [])
            }
        }
    }

    @Test func fileWithoutDigestGetsSQLitesCheck() async throws {
        try await StoppedNode.with(imported: Self.table, logged: [Self.write]) { node in
            let log = try Log(directory: node.directory + "/log")
            let progress = try #require(log.status.checkpoints["test"])
            try log.saveCheckpoint(of: "test", CheckpointProgress(intent: progress.intent, done: progress.done))
            log.close()
            try node.remove("checksums")
            let result = try node.verify()
            #expect(result.problems == [] && result.notes.map { $0.contains("has no checksums yet") } == [true])
            try node.flip(at: (try node.pages(where: "name = 't' AND pagetype = 'leaf'")[1] - 1) * 4096)
            #expect(try node.verify().problems.map { $0.contains("fails SQLite's integrity check") } == [true])
        }
    }

    @Test func commandsReportThroughTheirStatus() async throws {
        try await StoppedNode.with(imported: Self.table, logged: [Self.write]) { node in
            func status(_ arguments: String...) async throws -> Int32 {
                try await Tool.run(arguments + ["--data-dir", node.directory]).status
            }
            #expect(try await [status("verify"), status("salvage", node.path + "/first")] == [0, 0])
            try node.flip(page: try node.pages(where: "name = 't' AND pagetype = 'leaf'")[0])
            #expect(try await [status("verify"), status("salvage", node.path + "/second")] == [1, 2])
            #expect(
                try await [status("salvage", node.path + "/first"), status("salvage", node.directory + "/new")] == [
                    1, 1,
                ])
            #expect(!FileManager.default.fileExists(atPath: node.directory + "/new"))
        }
    }
}
