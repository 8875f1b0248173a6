import Foundation
import NodeProcess
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

@Suite(.exclusive, .blocking, .timeLimit(.minutes(2)))
struct ProgressTests {
    /// Runs the program with a terminal as its standard output and error, and returns what the terminal has received.
    private static func screen(of arguments: [String], terminal: String = "xterm") async throws -> String {
        let result = await onOwnThread {
            Result {
                var (outer, inner): (CInt, CInt) = (0, 0)
                try #require(openpty(&outer, &inner, nil, nil, nil) == 0)
                defer { for descriptor in [outer, inner] { close(descriptor) } }
                let process = Process()
                (process.executableURL, process.arguments) = (Tool.url, arguments)
                process.environment = ProcessInfo.processInfo.environment.merging(["TERM": terminal]) { $1 }
                let handle = FileHandle(fileDescriptor: inner, closeOnDealloc: false)
                (process.standardOutput, process.standardError) = (handle, handle)
                try process.run()
                // Other processes may inherit the terminal, so its end cannot be awaited. A zero marks it instead.
                Thread.detachNewThread { [inner] in
                    process.waitUntilExit()
                    _ = write(inner, [0] as [UInt8], 1)
                }
                var (bytes, byte): ([UInt8], UInt8) = ([], 1)
                while byte != 0 {
                    if read(outer, &byte, 1) == 1 { bytes.append(byte) } else { try #require(errno == EINTR) }
                }
                #expect(process.terminationStatus == 0)
                return String(decoding: bytes.dropLast(), as: UTF8.self)
            }
        }
        return try result.get()
    }

    /// Expects that a command shows progress, and erases it before it prints its result.
    private static func expectProgress(of arguments: [String], result: String = "") async throws {
        let screen = try await Self.screen(of: arguments)
        #expect(screen.contains(/\[\d+ s\] [A-Z]/))
        let lines = screen.components(separatedBy: "\r\n").map { $0.components(separatedBy: "\r\u{1b}[K").last! }
        let remaining = lines.joined(separator: "\n")
        #expect(result.isEmpty ? remaining.isEmpty : remaining.hasPrefix(result), "\(screen.debugDescription)")
        #expect(!remaining.contains("\u{1b}"))
    }

    @Test(.realTime("a terminal")) func commandsShowProgressOnlyOnATerminal() async throws {
        try await withTemporaryDirectoryAsync { path in
            let data = ["--data-dir", path + "/node"]
            try PlainSQLite.rows(in: path + "/a.db", "CREATE TABLE t AS SELECT 1 AS a")
            try await Self.expectProgress(of: ["import"] + data + ["test", path + "/a.db"])
            try await Self.expectProgress(of: ["verify"] + data, result: "No damage found")
            try await Self.expectProgress(of: ["salvage"] + data + [path + "/saved"], result: "test: saved as")
            #expect(try await Tool.run(["verify"] + data).errors == "")
            try await withNode(in: path + "/node") { node in
                let members = ["--members", "\(node.address)"]
                try await Self.expectProgress(of: ["backup"] + members + ["test", path + "/b.db"])
                try await Self.expectProgress(of: ["verify"] + members, result: "1 database is intact")
                #expect(
                    try await Self.screen(of: ["backup"] + members + ["test", path + "/b.db"], terminal: "dumb") == "")
            }
        }
    }

    @Test func verificationCountsThePagesOfTheFile() async throws {
        try await StoppedNode.with(logged: ["CREATE TABLE t AS SELECT zeroblob(100000) AS a"]) { node in
            let work = WorkProgress()
            _ = try DirectoryVerification(dataDirectory: node.directory, work: work)
            let pages = try #require(Int(PlainSQLite.rows(in: node.oracle, "PRAGMA page_count")[0]))
            #expect(work.step.description == "Reading \"test\": 100% of \(4 * pages) KiB")
        }
    }

    @Test func stepHasNoControlCharacters() {
        let work = WorkProgress()
        work.report("a\u{1b}[2J\u{9b}\n", done: 30 << 20, of: 120 << 20)
        #expect(work.step.description == "a?[2J??: 25% of 120 MiB")
    }
}
