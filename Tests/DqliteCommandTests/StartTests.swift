import Foundation
import NIOCore
import NodeProcess
import TestSupport
import TestTraits
import Testing

/// Tests what tells an operator or systemd that a node cannot start.
@Suite(.exclusive, .timeLimit(.minutes(2))) struct StartTests {
    @Test func checkWorksBesideRunningNodeAndChangesNothing() async throws {
        try await Node.with { node in
            let check = [Node.program, "node", "--check", "--address", node.address, "--data-dir"]
            for directory in ["/node", "/new"] {
                let ended = try await node.run(
                    check + [node.folder + directory, "--backup-dir", node.folder + "/copies"])
                #expect(ended.status == 0 && ended.output == "The settings are valid.\n")
            }
            #expect(try FileManager.default.contentsOfDirectory(atPath: node.folder).sorted() == ["input", "node"])

            let ended = try await node.run(check + [node.folder, "--backup-count", "3", "--backup-to", "ftp://host"])
            #expect(ended.status == 1 && ended.output.isEmpty)
            #expect(["2 faults", "--backup-count has no effect", "ftp://host"].allSatisfy(ended.errors.contains))
        }
    }

    @Test func dumpOfMissingDatabaseFails() async throws {
        try await Node.with { node in
            let ended = try await node.sql(".dump", in: "shpo")
            #expect(ended.status != 0 && ended.output.isEmpty && ended.errors.contains("\"shpo\" does not exist"))
        }
    }

    #if os(Linux)
        @Test(.realSockets) func systemdLearnsOnlyOfStartThatSucceeds() async throws {
            try await Node.with { node in
                let path = node.folder + "/notify"
                let descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue), 0)
                defer { close(descriptor) }
                let address = try SocketAddress(unixDomainSocketPath: path)
                try #require(address.withSockAddr { bind(descriptor, $0, socklen_t($1)) } == 0)
                func start(in directory: String) throws -> ChildProcess {
                    // This node never finds a leader.
                    let arguments = ["--address", "127.0.0.1:0", "--id", "2", "--data-dir", node.folder + directory]
                    return try ChildProcess([Node.program, "node"] + arguments, environment: ["NOTIFY_SOCKET": path])
                }
                func message() -> String? {
                    var bytes = [UInt8](repeating: 0, count: 100)
                    let count = recv(descriptor, &bytes, bytes.count, Int32(MSG_DONTWAIT))
                    return count < 0 ? nil : String(decoding: bytes[..<count], as: UTF8.self)
                }
                let locked = await (try start(in: "/node")).end()
                #expect(locked.status == 1 && message() == nil)
                let waiting = try start(in: "/other")
                defer { waiting.kill() }
                try await eventually { message() == "READY=1" }
            }
        }
    #endif
}
