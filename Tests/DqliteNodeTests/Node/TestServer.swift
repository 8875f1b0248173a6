import DqliteClient
import DqliteNode
import Foundation
import Logging
import NodeProcess
import TestSupport
import Testing

/// A server with which the client is tested.
enum TestServer {
    /// A node of this package.
    case protobufEncoding, dqliteEncoding
    #if os(Linux)
        /// A node of Debian's C dqlite.
        case cDqlite
    #endif

    /// The servers that can run in simulated time.
    static let ours: [Self] = [.protobufEncoding, .dqliteEncoding]

    var encoding: DqliteConnectionConfiguration.Encoding { self == .protobufEncoding ? .protobuf : .dqlite }

    /// Runs the server while `body` uses it.
    func run(_ body: @Sendable @escaping (DqliteAddress) async throws -> Void) async throws {
        try await withTemporaryDirectoryAsync { path in try await self.run(in: path, body) }
    }

    /// Runs the server with data in `path` while `body` uses it.
    ///
    /// - Parameter address: The address of the server, or `nil` for a free port.
    func run(
        in path: String, at address: DqliteAddress? = nil,
        _ body: @Sendable @escaping (DqliteAddress) async throws -> Void
    ) async throws {
        #if os(Linux)
            if self == .cDqlite {
                let address = address ?? .hostname("127.0.0.1", port: LoopbackPort.unassigned())
                let arguments = ["1", address.description, path + "/c-dqlite"]
                let process = try ChildProcess([Self.cNode.get()] + arguments)
                defer { process.kill() }
                try await process.ready()
                try await body(address)
                process.signal(SIGTERM)
                await process.end()
                return
            }
        #endif
        try await withNode(in: path + "/node") { configuration in
            if let address { configuration.address = address }
        } _: { node in
            try await body(node.address)
        }
    }

    /// Runs the server and a client while `body` uses the client.
    func client(_ body: @Sendable @escaping (DqliteClient) async throws -> Void) async throws {
        try await self.run { address in try await self.client(of: address, body) }
    }

    /// Runs a client of a server while `body` uses it.
    func client(of address: DqliteAddress, _ body: (DqliteClient) async throws -> Void) async throws {
        var configuration = DqliteClientConfiguration(seeds: [address], database: "test")
        configuration.connection.encoding = self.encoding
        configuration.callTimeout = .seconds(60)
        configuration.probeTimeout = .seconds(60)
        configuration.livenessTimeout = .seconds(60)
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        try await DqliteClient.withClient(configuration: configuration, logger: logger, body)
    }

    /// Runs the server while `body` uses a connection to it.
    func connection(_ body: @Sendable @escaping (DqliteConnection) async throws -> Void) async throws {
        try await self.run { address in
            var configuration = DqliteConnectionConfiguration(encoding: self.encoding)
            configuration.connectTimeout = .seconds(60)
            configuration.callTimeout = .seconds(60)
            try await DqliteConnection.withConnection(
                to: address, database: "test", configuration: configuration, logger: Logger(label: "test"), body)
        }
    }

    #if os(Linux)
        /// Skips a test where C dqlite is not installed. `.ci/run` installs it.
        static let needsCDqlite = ConditionTrait.enabled(
            if: ["/usr", "/usr/local"].contains { FileManager.default.fileExists(atPath: $0 + "/include/dqlite.h") },
            "C dqlite (libdqlite-dev) is not installed")

        /// The program of the C dqlite node, which is compiled once.
        private static let cNode = Result {
            let source = URL(filePath: #filePath).appending(
                path: "../../../../Benchmarks/ClusterBenchmark/CNode/c-dqlite-node.c")
            let program = ChildProcess.program("c-dqlite-node")
            let compiler = try ChildProcess([
                "/usr/bin/env", "clang", "-o", program, source.standardized.path, "-ldqlite",
            ])
            guard compiler.blockUntilEnd().status == 0 else { throw compiler.failure("has failed") }
            return program
        }
    #endif
}
