import DqliteClient
import DqliteLog
import DqliteProtocol
import DqliteRaft
import DqliteWire
import Foundation
import Logging
import NodeProcess
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Three nodes, each of which runs as an older or as a newer program.
private final class MixedCluster {
    let addresses = (0..<3).map { _ in DqliteAddress.hostname("127.0.0.1", port: LoopbackPort.unassigned()) }
    let log = RecordedLog()
    var delay = Duration.seconds(3600)
    private let path: String
    private(set) var nodes: [Int: (node: DqliteNode, run: Task<Void, any Error>)] = [:]

    private init(path: String) { self.path = path }

    static func with(_ versions: [ClusterVersion], _ body: (MixedCluster) async throws -> Void) async throws {
        try await withTemporaryDirectoryAsync { path in
            let cluster = MixedCluster(path: path)
            defer { for node in cluster.nodes.values { node.run.cancel() } }
            for (index, version) in versions.enumerated() { try await cluster.start(index, as: version) }
            for node in cluster.nodes.values { _ = try await node.node.waitUntilReady() }
            try await body(cluster)
            for index in 0..<3 { try await cluster.stop(index) }
        }
    }

    func start(_ index: Int, as version: ClusterVersion, wiped: Bool = false) async throws {
        try await self.stop(index)
        if wiped { try FileManager.default.removeItem(atPath: "\(self.path)/\(index)") }
        var configuration = DqliteNodeConfiguration(
            address: self.addresses[index], dataDirectory: "\(self.path)/\(index)")
        configuration.start = .members(self.addresses)
        configuration.newestVersion = version
        configuration.consensus.upgradeDelay = self.delay
        let node = DqliteNode(configuration: configuration, logger: Logger(label: "test") { [log] _ in log })
        self.nodes[index] = (node, Task { try await node.run() })
        try await self.wait { node.status != nil }
    }

    func stop(_ index: Int) async throws {
        guard let node = self.nodes.removeValue(forKey: index) else { return }
        node.run.cancel()
        try await node.run.value
    }

    var versions: Set<Int?> { Set(self.nodes.values.map { $0.node.status?.version }) }

    func wait(until condition: () -> Bool) async throws {
        while !condition() { try await Task.sleep(for: .milliseconds(5)) }
    }

    func hasLogged(_ text: String) -> Bool {
        self.log.events.withLock { $0.contains { "\($0.message) \($0.metadata)".contains(text) } }
    }

    /// Runs `dqlite upgrade` with a leader that runs the newer program.
    func upgrade() async throws -> (output: String, status: Int32) {
        try await self.wait { self.nodes.values.contains { $0.node.status?.isServing == true } }
        let newer = self.nodes.values.map(\.node).filter { $0.configuration.newestVersion > .newest }
        while !newer.contains(where: { $0.status?.isServing == true }) {
            let leader = self.nodes.values.first { $0.node.status?.isServing == true }
            try? await leader?.node.transferLeadership(to: newer[0].status?.id)
            try await Task.sleep(for: .milliseconds(5))
        }
        let members = self.addresses.map(\.description).joined(separator: ",")
        let ended = try await Tool.run(["upgrade", "--members", members])
        return (ended.output + ended.errors, ended.status)
    }
}

/// A cluster uses only formats that all of its members support (rule 43).
@Suite(.exclusive, .timeLimit(.minutes(3)))
struct VersionTests {
    @Test func newClustersHaveNewestVersion() async throws {
        try await MixedCluster.with([.newest, .newest, .newest]) { #expect($0.versions == [6]) }
        try await withNode { #expect($0.node.status?.version == 6) }
    }

    @Test(arguments: [0, 2, 5, 6] as [UInt64], [nil, 2] as [UInt8?])
    func nodeGreetsNoPeerBelowMinimumVersion(supported: UInt64, stored: UInt8?) throws {
        let cluster = ClusterID(created: 5, number: 6)
        let greeter = Greeter(
            .init(id: 1, address: "a", directory: DirectoryID(rawValue: 1)), logger: RecordedCluster.logger)
        if let stored { greeter.update(Configuration(cluster: cluster, version: ClusterVersion(rawValue: stored))) }
        var hello = PeerHello()
        (hello.serverID, hello.directoryID, hello.expectedID) = (2, 2, 1)
        (hello.cluster, hello.newestVersion, hello.clusterVersion) = (cluster, supported, 2)
        for side in [Greeting.Side.accepting, .connecting] {
            var refusal: String?
            do { try greeter.admit(hello, side) } catch { refusal = "\(error)" }
            let expected =
                "the cluster needs version 6, but the other node supports only \(max(2, supported)); upgrade that node"
            #expect(refusal == (supported < 6 ? expected : nil))
        }
        #expect((greeter.cluster == nil) == (stored == nil && supported < 6))
    }

    #if PlantedDefects
        @Test func versionRisesOnCommandOnceAllMembersSupportIt() async throws {
            try await MixedCluster.with([.invented, .newest, .invented]) { cluster in
                #expect(cluster.versions == [6])
                let older = try await cluster.upgrade()
                #expect(older.status == 1)
                #expect(older.output.contains("at \(cluster.addresses[1]) supports only version 6"))
                // The member has greeted as a newer node, but may now be stopped for a rollback.
                try await cluster.start(1, as: .invented)
                try await cluster.wait { cluster.nodes[1]?.node.status?.leader != nil }
                try await cluster.stop(1)
                let silent = try await cluster.upgrade()
                #expect(silent.status == 1 && silent.output.contains("at \(cluster.addresses[1]) does not respond"))
                #expect(cluster.versions == [6])
                try await cluster.start(1, as: .invented)
                for _ in 0..<2 { #expect(try await cluster.upgrade() == ("The cluster has version 7.\n", 0)) }
                try await cluster.wait { cluster.versions == [7] }

                try await cluster.start(1, as: .newest, wiped: true)
                try await cluster.wait { cluster.hasLogged("the other node supports only 6; upgrade that node") }
                #expect(cluster.nodes[1]?.node.status?.durableIndex == 0)
            }
        }

        @Test func versionRisesAfterDelay() async throws {
            try await MixedCluster.with([.newest, .newest, .newest]) { cluster in
                cluster.delay = .milliseconds(400)
                for index in 0..<3 {
                    #expect(cluster.versions == [6] && !cluster.hasLogged("All members support"))
                    try await cluster.start(index, as: .invented)
                    try await cluster.wait { cluster.nodes[index]?.node.status?.leader != nil }
                }
                try await cluster.wait { cluster.versions == [7] }
                #expect(cluster.hasLogged("The cluster has a newer version"))
            }
        }
    #endif

    @Test func configurationMatchesSchema() {
        var servers = [0, 1, 2, 3].map { Configuration.Server(id: NodeID($0 + 1), address: "\($0):1", role: .voter) }
        for flags in 0..<4 { (servers[flags].awaitsVote, servers[flags].isAutomatic) = (flags % 2 == 1, flags >= 2) }
        let configuration = Configuration(cluster: ClusterID(created: 5, number: 6), servers: servers, version: .newest)
        #expect((try? Configuration(decoding: configuration.encoded())) == configuration)
        let members = [0, 1, 2, 3].map {
            VersionedMember(serverID: UInt64($0 + 1), address: "\($0):1", role: .voter, flags: $0)
        }
        let described = VersionedConfiguration(version: 6, clusterCreated: 5, clusterNumber: 6, members: members)
        #expect(configuration.encoded() == (try? described.dqliteBytes()))
    }

    /// The first entry can be applied, and shows that the follower would have stored the others.
    @Test func followerStoresNoEntryThatItCouldNotApply() async throws {
        var page = [UInt8](repeating: 0, count: 4096)
        page[31] = 1
        let frames = FramesCommand(
            name: "a", isCommit: true, pageCount: 1, pageSize: 4096, pageNumbers: [1], pages: page)
        var (partial, misnamed) = (frames, frames)
        (partial.isCommit, misnamed.name) = (false, "../a")
        let unknown: [(Entry.Kind, [UInt8])] = [
            (.command, [1, 9, 0, 0, 0, 0, 0, 0]), (.command, try CheckpointCommand(name: "a").dqliteBytes()),
            (.command, try partial.dqliteBytes()), (.command, try misnamed.dqliteBytes()),
            (.command, try frames.dqliteBytes() + [UInt8](repeating: 0, count: 8)),
            (.configuration, [7] + Configuration().encoded().dropFirst()),
        ]
        let known = try frames.dqliteBytes()
        let recorded = RecordedLog()
        try await withNode(logger: Logger(label: "test") { _ in recorded }) {
            $0.id = 2
        } _: { node in
            let member = try #require(node.node.member.withLock { $0 })
            func send(_ kind: Entry.Kind, _ data: [UInt8]) {
                let entry = Entry(index: LogIndex(1), term: Term(1), kind: kind, data: data)
                let append = DqliteRaft.AppendEntries(
                    term: Term(1), previousIndex: .zero, previousTerm: .zero, leaderCommit: .zero, entries: [entry])
                member.received(.raft(.appendEntries(append)), from: NodeID(1))
            }
            for (kind, data) in unknown { send(kind, data) }
            send(.command, known)
            while member.log.status.durableIndex == .zero { try await Task.sleep(for: .milliseconds(1)) }
            #expect(try member.log.entries(in: LogIndex(1)...LogIndex(1), maximumSize: 1).map(\.data) == [known])
        }
        let errors = recorded.events.withLock { $0.filter { $0.level == .error }.map { "\($0.metadata)" } }
        #expect(errors.count == 1 && errors[0].contains("entry 1 was written by a newer version"))
    }

    @Test(arguments: ["identity", "log/segment-0000000000000001", "term files", "configuration", "installing/record"])
    func newerFilesAreNotCalledDamaged(_ name: String) async throws {
        try await withTemporaryDirectoryAsync { path in
            try await withNode(in: path) { _ in }
            var files = [name]
            if name == "term files" {
                files = try FileManager.default.contentsOfDirectory(atPath: path + "/log").filter {
                    $0.hasPrefix("term")
                }.map { "log/" + $0 }
                #expect(files.count == 2)
            } else if name == "configuration" {
                files = []
                let log = try Log(directory: path + "/log")
                defer { log.close() }
                try log.save(StoredConfiguration(index: LogIndex(1), data: [8, 0, 0, 0, 0, 0, 0, 0]))
            } else if name == "installing/record" {
                try FileManager.default.createDirectory(
                    atPath: path + "/installing", withIntermediateDirectories: false)
                try Data(try InstallationRecord().sealedBytes()).write(to: URL(filePath: path + "/" + name))
            }
            for file in files {
                let handle = try FileHandle(forWritingTo: URL(filePath: path + "/" + file))
                try handle.seek(toOffset: 8)
                // The format, and another checksum.
                try handle.write(contentsOf: [2, 0, 0, 0, 1, 2, 3, 4])
                try handle.close()
            }
            let started = try await #require(throws: DqliteNodeError.self) { try await withNode(in: path) { _ in } }
            let inspected = try #require(throws: (any Error).self) { try DirectoryReport(dataDirectory: path) }
            for message in [started.message, "\(inspected)"] {
                #expect(message.contains("written by a newer version") && !message.contains("damaged"))
            }
        }
    }

    @Test func programPrintsVersions() async throws {
        let text = try await Tool.run(["--version"]).output
        #expect(text.wholeMatch(of: /dqlite \d+\.\d+\.\d+\S*\nformats 1 to 6\nSQLite 3\.\d+\.\d+\n/) != nil)
    }
}
