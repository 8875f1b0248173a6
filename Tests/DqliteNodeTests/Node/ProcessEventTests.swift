import DqliteNode
import Foundation
import TestSupport
import Testing

/// Events in the surroundings of `dqlite node` that must neither end nor block it.
@Suite(.blocking, .timeLimit(.minutes(2))) struct ProcessEventTests {
    @Test func nodeIgnoresSIGHUP() async throws {
        try await Tool.withNode { node in
            #expect(kill(node.pid, SIGHUP) == 0)
            let result = try await Tool.run(["sql", "--members", "\(node.address)", "test", "SELECT 6 * 7"])
            #expect(result.status == 0 && result.output.contains("42"))
        }
    }

    @Test func nodeServesAndStopsWhileNothingReadsItsOutput() async throws {
        try await withTemporaryDirectoryAsync { path in
            let pipe = Pipe()
            let full = pipe.fileHandleForWriting.fileDescriptor
            _ = fcntl(full, F_SETFL, O_NONBLOCK)
            while write(full, "x", 1) == 1 {}
            _ = fcntl(full, F_SETFL, 0)
            let address = "127.0.0.1:\(LoopbackPort.unassigned())"
            let process = Process()
            process.executableURL = Tool.url
            process.arguments = ["node", "--address", address, "--data-dir", path + "/node", "--log-level", "trace"]
            (process.standardOutput, process.standardError) = (pipe.fileHandleForWriting, pipe.fileHandleForWriting)
            try process.run()
            defer { if process.isRunning { kill(process.processIdentifier, SIGKILL) } }
            let result = try await Tool.run(["sql", "--members", address, "test", "CREATE TABLE t (a)"])
            try #require(result.status == 0)
            process.terminate()
            while process.isRunning { try await Task.sleep(for: .milliseconds(10)) }
            #expect(process.terminationReason == .exit && process.terminationStatus == 0)
            withExtendedLifetime(pipe) {}
        }
    }
}
