import DqliteClient
import Foundation
import NodeProcess
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Tests the flags and variables of the program `dqlite node`.
@Suite(.exclusive, .blocking, .timeLimit(.minutes(2)))
struct SettingFlagsTests {
    @Test func helpAndCompletionsHaveAllFlags() async throws {
        let released = """
            id members member-count join role address advertise data-dir secret-file insecure \
            maximum-statement-duration maximum-transaction-duration transaction-idle-limit maximum-transaction-size \
            memory-limit maximum-statement-memory maximum-connection-memory maximum-sql-memory maximum-temporary-size \
            maximum-log-size log-segment-size maximum-connections maximum-peer-connections log-level
            """
        let flags = released.split(separator: " ").map { "--\($0)" } + ["--election-timeout"]
        let help = try await Tool.run(["node", "--help"]).output
        let completions = try await Tool.run(["--generate-completion-script", "bash"]).output
        for flag in flags { #expect(help.contains("\n  \(flag) ") && completions.contains(flag), "\(flag)") }
        #expect(help.contains("800ms)") && completions.contains("standby"))
        #expect(!help.contains("--log-archive") && !help.contains("--secret "))
        #expect(try await Tool.run(["node", "--help-hidden"]).output.contains("--log-archive"))
    }

    @Test func logArchiveReceivesRemovedSegments() async throws {
        try await withTemporaryDirectoryAsync { path in
            let flags = ["--log-archive", path + "/archive", "--log-segment-size", "1MiB", "--checkpoint-pages", "100"]
            let first = "segment-0000000000000001"
            try await Tool.withNode(in: path, flags) { node in
                try await TestServer.protobufEncoding.client(of: node.address) { client in
                    try await client.execute("CREATE TABLE t AS SELECT 'the oldest row' AS a")
                    while FileManager.default.fileExists(atPath: "\(path)/node/log/\(first)") {
                        try await client.execute("UPDATE t SET a = randomblob(700000)")
                    }
                }
            }
            let segment = try Data(contentsOf: URL(filePath: "\(path)/archive/\(first)"))
            #expect(segment.range(of: Data("the oldest row".utf8)) != nil)
        }
    }

    @Test func variablesAndRepeatedFlagsFormOneCluster() async throws {
        try await withTemporaryDirectoryAsync { path in
            let (one, two) = ("127.0.0.1:\(LoopbackPort.unassigned())", "127.0.0.1:\(LoopbackPort.unassigned())")
            try Data("0123456789abcdef\n".utf8).write(to: URL(filePath: path + "/secret"))
            let first = try Tool.start(
                ["node", "--id", "7"],
                variables: [
                    "DQLITE_MEMBERS": "\(one), \(two)", "DQLITE_ADDRESS": one, "DQLITE_DATA": path + "/1",
                    "DQLITE_SECRET": "0123456789abcdef\n", "DQLITE_ID": "8", "DQLITE_CLIENT_PORT": "1",
                ])
            defer { first.kill() }
            let second = try Tool.start([
                "node", "--members", one, "--members", two, "--address", two, "--data-dir", path + "/2",
                "--secret-file", path + "/secret",
            ])
            defer { second.kill() }
            #expect(try await first.ready().readyLine == "READY id=7 pid=\(first.id) address=\(one)")
            #expect(try await second.ready().readyLine?.hasSuffix("address=\(two)") == true)
            for node in [first, second] { node.kill() }
            #expect(first.errors.contains("DQLITE_CLIENT_PORT") && !first.errors.contains("0123456789abcdef"))
            for directory in ["/1", "/2"] {
                let report = try await Tool.run(["inspect", "--data-dir", path + directory]).output
                #expect(report.contains(one) && report.contains(two))
            }
        }
    }
}
