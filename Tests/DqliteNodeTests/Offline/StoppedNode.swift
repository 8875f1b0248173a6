import DqliteLog
import DqliteRaft
import Foundation
import Logging
import TestSupport
import Testing

@testable import DqliteNode

/// The data directory of a stopped node with the database "test", and the same database in plain SQLite.
struct StoppedNode {
    let path: String
    var directory: String { self.path + "/node" }
    var file: String { self.directory + "/databases/test" }
    var oracle: String { self.path + "/oracle.db" }

    /// - Parameters:
    ///   - imported: Statements whose pages are not in the log.
    ///   - logged: Statements that the node runs afterwards.
    static func with(imported: String? = nil, logged: [String], _ body: (StoppedNode) async throws -> Void) async throws
    {
        try await withTemporaryDirectoryAsync { path in
            let node = StoppedNode(path: path)
            if let imported {
                try PlainSQLite.rows(in: node.oracle, "PRAGMA synchronous = OFF; " + imported)
                try await Self.import(node.oracle, into: node.directory)
            }
            try await node.run(logged)
            try await body(node)
        }
    }

    static func `import`(_ file: String, into directory: String) async throws {
        var configuration = DqliteNodeConfiguration(address: .hostname("127.0.0.1", port: 0), dataDirectory: directory)
        configuration.storage.logSegmentSize = 1 << 20
        try await DqliteNode(configuration: configuration, logger: RecordedCluster.logger)
            .importDatabase("test", from: file)
    }

    func run(_ statements: [String]) async throws {
        for sql in statements { try PlainSQLite.rows(in: self.oracle, "PRAGMA synchronous = OFF; " + sql) }
        try await withNode(in: self.directory) {
            $0.storage.logSegmentSize = 1 << 20
        } _: { node in
            try await node.opened { connection in
                for sql in statements { try await connection.exec(sql) }
            }
        }
    }

    /// Runs statements, and leaves the directory as a crash before their checkpoint does.
    ///
    /// - Parameter isInterrupted: Whether the checkpoint has begun, and has torn all pages that it writes.
    func runAndCrash(_ statements: [String], isInterrupted: Bool = false) async throws {
        let before = try #require(try Log.content(ofDirectory: self.directory + "/log").checkpoints["test"])
        let (old, checksums) = (try self.read("databases/test"), try self.read("checksums/test"))
        try await self.run(statements)
        let log = try Log(directory: self.directory + "/log")
        defer { log.close() }
        var progress = try #require(log.status.checkpoints["test"])
        progress.done = before.done
        try log.saveCheckpoint(of: "test", isInterrupted ? progress : before)
        // Each page has the first half of its new content.
        let new = try self.read("databases/test")
        let torn = old.indices.map { isInterrupted && $0 % 4096 < 2048 ? new[$0] : old[$0] }
        try self.write(torn, to: "databases/test")
        try self.write(checksums, to: "checksums/test")
    }

    func read(_ name: String) throws -> [UInt8] {
        Array(try Data(contentsOf: URL(filePath: "\(self.directory)/\(name)")))
    }

    func write(_ bytes: [UInt8], to name: String) throws {
        try Data(bytes).write(to: URL(filePath: "\(self.directory)/\(name)"))
    }

    func remove(_ name: String) throws { try FileManager.default.removeItem(atPath: "\(self.directory)/\(name)") }

    /// Changes a byte. A second call restores it.
    func flip(_ name: String = "databases/test", at offset: Int) throws {
        var bytes = try self.read(name)
        bytes[offset] ^= 1
        try self.write(bytes, to: name)
    }

    func flip(page: Int) throws { try self.flip(at: page * 4096 - 3) }

    /// Returns numbers from SQLite's description of the pages of the node's file.
    func pages(_ columns: String = "pageno", where condition: String) throws -> [Int] {
        try PlainSQLite.rows(in: self.file, "SELECT \(columns) FROM dbstat WHERE \(condition)").map { Int($0)! }
    }

    func verify() throws -> DirectoryVerification {
        try self.unchanged { try DirectoryVerification(dataDirectory: self.directory) }
    }

    /// Returns the report, and the path of the saved database, which passes SQLite's check if it exists.
    func salvage() throws -> (file: String, report: String, hasLoss: Bool) {
        let output = self.path + "/output"
        try? FileManager.default.removeItem(atPath: output)
        var report = ""
        let salvage = try self.unchanged {
            try DirectorySalvage(dataDirectory: self.directory, output: output) { report += $0 + "\n" }
        }
        let file = output + "/test.db"
        if FileManager.default.fileExists(atPath: file) {
            #expect(try PlainSQLite.rows(in: file, "PRAGMA integrity_check") == ["ok"])
        }
        #expect(try FileManager.default.subpathsOfDirectory(atPath: output).allSatisfy { !$0.contains("partial") })
        return (file, report, salvage.hasLoss)
    }

    private func unchanged<Result>(_ body: () throws -> Result) throws -> Result {
        let before = try RecordedCluster.files(in: self.directory)
        let result = try body()
        let isUnchanged = try RecordedCluster.files(in: self.directory) == before
        #expect(isUnchanged)
        return result
    }

    /// Returns the start of a statement that has the numbers from 1 to `count` in the column `x` of the table `n`.
    static func numbers(_ count: Int) -> String {
        "WITH RECURSIVE n (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n LIMIT \(count))"
    }
}

extension DqliteNode {
    /// Returns the definitions that the database needs and the node lacks.
    @discardableResult func importDatabase(_ name: String, from file: String) async throws -> [String] {
        try await self.importDatabases([(name, file)])[0].missing
    }
}
