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
        #expect(!help.contains("--secret "))
    }

    @Test func variablesAndRepeatedFlagsFormOneCluster() async throws {
        try await withTemporaryDirectoryAsync { path in
            let (one, two) = ("127.0.0.1:\(LoopbackPort.unassigned())", "127.0.0.1:\(LoopbackPort.unassigned())")
            try Data("0123456789abcdef\n".utf8).write(to: URL(filePath: path + "/secret"))
            let first = try Tool.start(
                ["node", "--id", "7"],
                variables: [
                    "DQLITE_MEMBERS": "\(one), \(two)", "DQLITE_ADDRESS": one, "DQLITE_DATA": path + "/1",
                    "DQLITE_SECRET": "0123456789abcdef\n", "DQLITE_ID": "8", "DQLITE_PORT": "tcp://10.0.0.1:1",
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
            #expect(!first.errors.contains("0123456789abcdef"))
            for directory in ["/1", "/2"] {
                let report = try await Tool.run(["inspect", "--data-dir", path + directory]).output
                #expect(report.contains(one) && report.contains(two))
            }
        }
    }
}
