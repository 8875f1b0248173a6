import DqliteNode
import Foundation
import NodeProcess
import TestSupport
import TestTraits
import Testing

/// Events in the surroundings of `dqlite node` that must neither end nor block it.
@Suite(.exclusive, .blocking, .timeLimit(.minutes(2))) struct ProcessEventTests {
    @Test func nodeIgnoresSIGHUP() async throws {
        try await Tool.withNode { node in
            #expect(kill(node.id, SIGHUP) == 0)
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
            let arguments = ["node", "--address", address, "--data-dir", path + "/node", "--log-level", "trace"]
            let process = try ChildProcess([Tool.url.path] + arguments, log: "/dev/fd/\(full)")
            defer { process.kill() }
            let result = try await Tool.run(["sql", "--members", address, "test", "CREATE TABLE t (a)"])
            try #require(result.status == 0)
            process.signal(SIGTERM)
            #expect(await process.waitForExit(timeout: .seconds(100)) == 0)
            withExtendedLifetime(pipe) {}
        }
    }
}
