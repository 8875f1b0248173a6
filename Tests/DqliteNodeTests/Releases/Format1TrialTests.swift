import DqliteLog
import DqliteRaft
import Foundation
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Tests the conversion of data directories that have format 1.
@Suite(.exclusive, .serialized, .timeLimit(.minutes(2)))
struct Format1TrialTests {
    private static var log: LogConfiguration {
        var configuration = LogConfiguration()
        configuration.segmentSize = 1 << 20
        return configuration
    }

    private func convert(_ path: String, step: @escaping () throws -> Void = {}) throws {
        let directory = try DataDirectory(path: path)
        defer { directory.unlock() }
        try Format1Conversion(directory: directory, step: step).run(Self.log, logger: RecordedCluster.logger)
    }

    /// Converts a directory, and returns copies of what a crash before each step would have left.
    private func crashes(converting path: String) throws -> [String] {
        var copies: [String] = []
        try self.convert(path) {
            copies.append("\(path)-crash-\(copies.count)")
            try FileManager.default.copyItem(atPath: path, toPath: copies[copies.count - 1])
        }
        return copies
    }

    private func content(_ path: String) throws -> (entries: [Entry], state: HardState, status: Log.Status) {
        let log = try Log(directory: path + "/log", configuration: Self.log)
        defer { log.close() }
        var entries: [Entry] = []
        while case let next = entries.last?.index.next ?? log.firstIndex, next <= log.lastIndex {
            entries += try log.entries(in: next...log.lastIndex)
        }
        return (entries, log.hardState, log.status)
    }

    @Test(arguments: sampled([("snapshot", 1), ("snapshot", 3), ("cluster-killed", 1), ("cluster-killed", 5)]))
    func crashAtAnyStepKeepsTheLog(name: String, id: Int) async throws {
        try await RecordedCluster.with("0c15650", name) { cluster in
            let path = cluster.directory(UInt64(id))
            try FileManager.default.copyItem(atPath: path, toPath: path + "-old")
            let old = try self.content(path + "-old")
            let report = try DirectoryReport(dataDirectory: path).description
            let databases = try? RecordedCluster.files(in: path + "/databases")
            let copies = try self.crashes(converting: path)
            #expect(copies.count > 10)
            let whole = try self.content(path)
            #expect(whole.entries.map(\.term) == old.entries.map(\.term))
            let (commands, oldCommands) = (
                whole.entries.filter { $0.kind != .configuration }, old.entries.filter { $0.kind != .configuration }
            )
            #expect(commands.map(\.checksum) == oldCommands.map(\.checksum))
            #expect(whole.status.configurations.map(\.index) == old.status.configurations.map(\.index))
            for copy in copies {
                try self.convert(copy)
                #expect(try DirectoryReport(dataDirectory: copy).description == report)
                let new = try self.content(copy)
                #expect(new.entries.map(\.checksum) == whole.entries.map(\.checksum))
                #expect(new.status.configurations == whole.status.configurations)
                #expect(new.state == old.state && new.status.checkpoints == old.status.checkpoints)
                #expect(new.status.firstIndex == old.status.firstIndex && new.status.lastTerm == old.status.lastTerm)
                for file in ["/identity", "/installing/record"] {
                    let files = FileManager.default
                    #expect(files.contents(atPath: copy + file) == files.contents(atPath: path + file))
                }
                let hasSameDatabases = (try? RecordedCluster.files(in: copy + "/databases")) == databases
                #expect(hasSameDatabases)
            }
        }
    }

    @Test func nodeStartsAfterCrashAtAnyStep() async throws {
        try await RecordedCluster.with("0c15650", "single-killed") { cluster in
            var ids: Set<ClusterID?> = []
            for copy in try self.crashes(converting: cluster.directory(1)) {
                try FileManager.default.removeItem(atPath: cluster.directory(1))
                try FileManager.default.moveItem(atPath: copy, toPath: cluster.directory(1))
                try await cluster.run([1]) { try await cluster.checkRows(on: $0) }
                ids.insert(try DirectoryReport(dataDirectory: cluster.directory(1)).cluster)
            }
            // Each conversion of a single node creates a cluster of its own.
            #expect(ids.count > 2 && !ids.contains(Format1.cluster))
        }
    }

    /// If the old program runs after a crash, it writes its identity again.
    @Test func conversionNeverStartsAgainFromPartOfTheOldLog() async throws {
        try await RecordedCluster.with("0c15650", "snapshot") { cluster in
            let path = cluster.directory(1)
            let identity = try Data(contentsOf: URL(filePath: path + "/identity"))
            let copies = try self.crashes(converting: path)
            let whole = try self.content(path).entries.map(\.checksum)
            var rejected = 0
            for copy in copies {
                try identity.write(to: URL(filePath: copy + "/identity"))
                let before = try RecordedCluster.files(in: copy)
                do {
                    try self.convert(copy)
                    #expect(try self.content(copy).entries.map(\.checksum) == whole)
                } catch let error as DqliteNodeError {
                    let isUnchanged = try RecordedCluster.files(in: copy) == before
                    #expect(error.message.contains("an earlier version has run") && isUnchanged)
                    rejected += 1
                }
            }
            #expect(rejected > 0 && rejected < copies.count)
        }
    }

    @Test func nodesConvertEntriesAlike() async throws {
        try await RecordedCluster.with("0c15650", "cluster-killed") { cluster in
            let logs = try (1...4).map { (id: UInt64) in
                try self.convert(cluster.directory(id))
                return try self.content(cluster.directory(id)).entries
            }
            #expect(Set(logs.map(\.count)).count == 3)
            for log in logs {
                #expect(logs[0].map(\.checksum).starts(with: log.map(\.checksum)))
                for entry in log where entry.kind == .configuration { #expect(entry.data.first == 2) }
            }
        }
    }

    @Test(arguments: ["/identity", "/log/segment-0000000000000001"])
    func damagedDirectoryStaysUnchanged(file: String) async throws {
        try await RecordedCluster.with("0c15650", "single-stopped") { cluster in
            let url = URL(filePath: cluster.directory(1) + file)
            var bytes = try Data(contentsOf: url)
            bytes[17] ^= 1
            try bytes.write(to: url)
            let before = try RecordedCluster.files(in: cluster.path)
            let error = await #expect(throws: DqliteNodeError.self) { try await cluster.node(1).run() }
            #expect(error?.message.contains("delete nothing") == true)
            let isUnchanged = try RecordedCluster.files(in: cluster.path) == before
            #expect(isUnchanged)
        }
    }

    @Test func nodeThatJoinedWithWildcardAddressKeepsIt() throws {
        try withTemporaryDirectory { path in
            var configuration = DqliteNodeConfiguration(address: .hostname("0.0.0.0", port: 9002), dataDirectory: path)
            configuration.start = .join([.hostname("127.0.0.1")], role: .voter)
            #expect(throws: DqliteNodeError.self) { try configuration.validate() }
            let directory = try DataDirectory(path: path)
            try directory.setIdentity(nodeID: 2, address: "0.0.0.0:9002")
            directory.unlock()
            try configuration.validate()
        }
    }
}
