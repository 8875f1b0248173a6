import Foundation
import Logging
import ServiceLifecycle
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import Dqlite

@Suite(.exclusive) struct DqliteConfigurationTests {
    @Test func callTimeoutCanBeSetInTheClient() {
        var configuration = DqliteConfiguration()
        configuration.callTimeout = .seconds(30)
        configuration.client = DqliteClientConfiguration(seeds: [], database: "")
        #expect(configuration.callTimeout == .seconds(30))
        configuration.client.callTimeout = .seconds(60)
        #expect(configuration.callTimeout == .seconds(60))
    }

    @Test func nodeRunsAloneWithoutSettings() {
        let configuration = DqliteConfiguration(variables: ["PATH": "/bin"])
        #expect(configuration.problem == nil)
        #expect(!configuration.node.opensPort)
        #expect(DqliteConfiguration(variables: ["DQLITE_ADDRESS": "127.0.0.1:0"]).node.opensPort)
        #expect(configuration.node.dataDirectory == "data")
        #expect(configuration.node.start == .automatic)
    }

    @Test func variablesDescribeMember() {
        let configuration = DqliteConfiguration(variables: [
            "DQLITE_MEMBERS": "a:1, b:2,[::1]:3", "DQLITE_ADDRESS": "b:2", "DQLITE_DATA": "/data",
            "DQLITE_SECRET": "0123456789abcdef", "DQLITE_INSECURE": "yes",
            "DQLITE_PORT": "tcp://10.0.0.1:9000", "DQLITE_SERVICE_HOST": "10.0.0.1",
        ])
        #expect(configuration.problem == nil)
        let members: [DqliteAddress] = [.hostname("a", port: 1), .hostname("b", port: 2), .hostname("::1", port: 3)]
        #expect(configuration.node.start == .members(members))
        #expect(configuration.node.address == members[1])
        #expect(configuration.node.dataDirectory == "/data")
        #expect(configuration.node.secret?.count == 16 && configuration.node.allowsInsecureAddress)
    }

    @Test func membersCanShareDNSName() {
        let configuration = DqliteConfiguration(variables: [
            "DQLITE_MEMBERS": "bookmarks:9001", "DQLITE_MEMBER_COUNT": "3", "DQLITE_ADDRESS": "10.0.0.1:9001",
        ])
        #expect(configuration.problem == nil)
        #expect(configuration.node.start == .membersNamed([.hostname("bookmarks", port: 9001)], count: 3))
    }

    @Test(arguments: [
        ["DQLITE_MEMBERS": "a:1,b:2"], ["DQLITE_MEMBERS": "a:1,b", "DQLITE_ADDRESS": "a:1"],
        ["DQLITE_MEMBERS": "", "DQLITE_ADDRESS": "a:1"], ["DQLITE_ADDRESS": "a"], ["DQLITE_INSECURE": "maybe"],
        ["DQLITE_CALL_TIMEOUT": "0s"], ["DQLITE_MEMBER_COUNT": "3"],
        ["DQLITE_MEMBERS": "a:1", "DQLITE_MEMBER_COUNT": "0", "DQLITE_ADDRESS": "b:1"],
        ["DQLITE_ELECTION_TIMEOUT": "1ms"], ["DQLITE_SECRET": "short"], ["DQLITE_MEMORY_LIMIT": "1KiB"],
        ["DQLITE_DATA_DIR": "volume"],
    ])
    func invalidVariablesAreReported(_ variables: [String: String]) async throws {
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let database = DqliteDatabase("test", configuration: .init(variables: variables), logger: logger)
        let problem = try await #require(throws: DqliteNodeError.self) { try await database.run() }.message
        #expect(variables.keys.contains { problem.contains($0) } || problem.contains("DQLITE_ADDRESS"))
    }

    @Test(.timeLimit(.minutes(2))) func variablesLetDatabaseJoinCluster() async throws {
        try await withTemporaryDirectoryAsync { path in
            let log = MessageLog()
            let address = "127.0.0.1:\(LoopbackPort.unassigned())"
            let variables = [
                ["DQLITE_ADDRESS": address, "DQLITE_DATA": path + "/1", "DQLITE_CLIENT_PORT": "tcp://10.0.0.1:9001"],
                ["DQLITE_JOIN": address, "DQLITE_DATA": path + "/2", "DQLITE_ID": "42", "DQLITE_CALL_TIMEOUT": "9s"],
            ]
            let configurations = variables.map { DqliteConfiguration(variables: $0) }
            #expect(configurations.map(\.callTimeout) == [.seconds(5), .seconds(9)])
            let logger = Logger(label: "test") { _ in log }
            let databases = configurations.map { DqliteDatabase("test", configuration: $0, logger: logger) }
            let group = ServiceGroup(services: databases, logger: logger)
            async let running: Void = group.run()
            for database in databases { try await database.waitUntilReady() }
            #expect(databases[0].status?.servers.map(\.id).sorted() == [1, 42])
            #expect(log.messages.withLock { !$0.contains { $0.contains("variable") } })
            await group.triggerGracefulShutdown()
            try await running
        }
    }

    @Test func fileHasTheSameSettings() async throws {
        try await withTemporaryDirectoryAsync { path in
            let file = path + "/dqlite.conf"
            try "# Bookmarks\n\nDQLITE_DATA = /data\nDQLITE_ADDRESS=a:1\n".write(
                toFile: file, atomically: true, encoding: .utf8)
            let configuration = DqliteConfiguration.file(file)
            #expect(configuration.problem == nil && configuration.node.dataDirectory == "/data")
            #expect(configuration.node.address == .hostname("a", port: 1))
            try "data: /data".write(toFile: file, atomically: true, encoding: .utf8)
            #expect(DqliteConfiguration.file(file).problem?.contains("dqlite.conf:1: ") == true)
            #expect(DqliteConfiguration.file(path + "/missing").problem != nil)
        }
    }
}

/// Records the messages of warnings and errors.
final class MessageLog: LogHandler {
    let messages = Mutex<[String]>([])
    /// The same with their metadata.
    let lines: Mutex<[String]> = Mutex([])

    var logLevel: Logger.Level {
        get { .warning }
        set {}
    }
    var metadata: Logger.Metadata {
        get { [:] }
        set {}
    }
    subscript(metadataKey _: String) -> Logger.Metadata.Value? {
        get { nil }
        set {}
    }

    func log(event: LogEvent) {
        self.messages.withLock { $0.append("\(event.message)") }
        self.lines.withLock { $0.append("\(event.message) \(event.metadata ?? [:])") }
    }

    /// Returns the number of lines that contain all parts.
    func count(_ parts: String...) -> Int {
        self.lines.withLock { $0.count { line in parts.allSatisfy { line.contains($0) } } }
    }
}
