import Foundation
import TestSupport
import Testing

@testable import DqliteNode

/// Tests the flags and variables of the program `dqlite node`.
@Suite(.blocking, .timeLimit(.minutes(2)))
struct SettingFlagsTests {
    private func output(_ arguments: [String]) throws -> String {
        let (process, output, _) = try Tool.start(arguments)
        defer { process.waitUntilExit() }
        return String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
    }

    @Test func helpAndCompletionsHaveAllFlags() throws {
        let released = """
            id members member-count join role address advertise data-dir secret-file insecure \
            maximum-statement-duration maximum-transaction-duration transaction-idle-limit maximum-transaction-size \
            memory-limit maximum-statement-memory maximum-connection-memory maximum-sql-memory maximum-temporary-size \
            maximum-log-size log-segment-size maximum-connections maximum-peer-connections log-level
            """
        let flags = released.split(separator: " ").map { "--\($0)" } + ["--election-timeout"]
        let help = try self.output(["node", "--help"])
        let completions = try self.output(["--generate-completion-script", "bash"])
        for flag in flags { #expect(help.contains("\n  \(flag) ") && completions.contains(flag), "\(flag)") }
        #expect(help.contains("800ms)") && completions.contains("standby"))
        #expect(!help.contains("--log-archive") && !help.contains("--secret "))
        #expect(try self.output(["node", "--help-hidden"]).contains("--log-archive"))
    }

    @Test func variablesAndRepeatedFlagsFormOneCluster() throws {
        try withTemporaryDirectory { path in
            let (one, two) = ("127.0.0.1:\(LoopbackPort.unassigned())", "127.0.0.1:\(LoopbackPort.unassigned())")
            try Data("0123456789abcdef\n".utf8).write(to: URL(filePath: path + "/secret"))
            let first = try Tool.start(
                ["node", "--id", "7"],
                variables: [
                    "DQLITE_MEMBERS": "\(one), \(two)", "DQLITE_ADDRESS": one, "DQLITE_DATA": path + "/1",
                    "DQLITE_SECRET": "0123456789abcdef\n", "DQLITE_ID": "8", "DQLITE_CLIENT_PORT": "1",
                ])
            defer { if first.process.isRunning { kill(first.process.processIdentifier, SIGKILL) } }
            let second = try Tool.start([
                "node", "--members", one, "--members", two, "--address", two, "--data-dir", path + "/2",
                "--secret-file", path + "/secret",
            ])
            defer { if second.process.isRunning { kill(second.process.processIdentifier, SIGKILL) } }
            #expect(
                Tool.readyLine(first.output) == "READY id=7 pid=\(first.process.processIdentifier) address=\(one)\n")
            #expect(Tool.readyLine(second.output).hasSuffix("address=\(two)\n"))
            for node in [first, second] {
                kill(node.process.processIdentifier, SIGKILL)
                node.process.waitUntilExit()
            }
            let log = String(decoding: first.errors.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
            #expect(log.contains("DQLITE_CLIENT_PORT") && !log.contains("0123456789abcdef"))
            for directory in ["/1", "/2"] {
                let report = try self.output(["inspect", "--data-dir", path + directory])
                #expect(report.contains(one) && report.contains(two))
            }
        }
    }
}
