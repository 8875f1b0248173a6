import DqliteClient
import DqliteProtocol
import DqliteTesting
import Foundation
import Logging
import NodeProcess
import Synchronization
import TestSupport
import Testing

@testable import DqliteNode

/// The storage of a test: a directory, or a server of S3 if the variable MINIO names its program.
final class BackupSite: DqliteBackupStorage {
    struct Fault: Error {}

    struct State {
        /// The method and the name of each request of a node.
        var requests: [(method: String, name: String)] = []
        /// Requests with these methods fail after they have taken effect, except for deletions.
        var failing: Set<String> = []
        var hangs = false
        /// Whether the storage accepts no object before the next deletion.
        var isFull = false
        /// Returns `true` for the names that the storage does not accept.
        var refuses: @Sendable (String) -> Bool = { _ in false }
        /// If this is not `nil`, requests to store a round fail, and a test can deliver them later.
        var delayedRounds: [String: [UInt8]]?
        var server: ChildProcess?
    }

    static let keys = (id: "test-account", secret: "test/secret+key")
    static let minio = ProcessInfo.processInfo.environment["MINIO"]
    static let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    let path: String
    /// Names the real storage, without the counters and the faults.
    let settings: DqliteNodeConfiguration.ContinuousBackup
    let base: any DqliteBackupStorage
    let state = Mutex(State())
    private let port = BackupSite.minio == nil ? 0 : LoopbackPort.unassigned()

    private init(path: String) throws {
        self.path = path
        var settings = DqliteNodeConfiguration.ContinuousBackup(location: path + "/site/backup")
        if Self.minio != nil {
            settings.location = "s3://bucket/a prefix/ä&+"
            settings.s3.endpoint = "http://127.0.0.1:\(self.port)"
            settings.s3.keys = { .init(id: Self.keys.id, secret: Self.keys.secret) }
        }
        self.settings = settings
        self.base = try settings.makeStorage()
    }

    static func with(_ body: (BackupSite) async throws -> Void) async throws {
        try await withTemporaryDirectoryAsync { path in
            let site = try BackupSite(path: path)
            try FileManager.default.createDirectory(atPath: path + "/site.down", withIntermediateDirectories: false)
            do {
                try await site.comeUp()
                try await body(site)
            } catch {
                site.state.withLock { $0.server }?.kill()
                throw error
            }
            site.state.withLock { $0.server }?.kill()
        }
    }

    /// Kills the server, or takes the parent of the directory away.
    func goDown() async throws {
        self.state.withLock { $0.server.take() }?.kill()
        try FileManager.default.moveItem(atPath: self.path + "/site", toPath: self.path + "/site.down")
    }

    func comeUp() async throws {
        try FileManager.default.moveItem(atPath: self.path + "/site.down", toPath: self.path + "/site")
        guard let program = Self.minio else { return }
        // By default, MinIO listens on all addresses, serves a console, and looks for updates.
        let command = [
            "-i", "PATH=\(ProcessInfo.processInfo.environment["PATH"] ?? "")", "HOME=\(self.path)", "MINIO_UPDATE=off",
            "MINIO_BROWSER=off", "MINIO_ROOT_USER=\(Self.keys.id)",
            "MINIO_ROOT_PASSWORD=\(Self.keys.secret)", program, "server", "--address", "127.0.0.1:\(self.port)",
            self.path + "/site",
        ]
        let server = try ChildProcess(["/usr/bin/env"] + command, log: self.path + "/minio.log")
        self.state.withLock { $0.server = server }
        var bucket = self.settings
        bucket.location = "s3://bucket"
        let root = try bucket.makeStorage()
        try await Self.wait {
            // A request without a name creates the bucket.
            try? await root.put("", bytes: [])
            return (try? await root.list(prefix: "none")) != nil
        }
    }

    static func wait(until condition: () async throws -> Bool) async throws {
        while try await !condition() { try await Task.sleep(for: .milliseconds(20)) }
    }

    // MARK: Requests of nodes

    private func request<Value>(_ method: String, _ name: String, _ body: () async throws -> Value) async throws
        -> Value
    {
        self.state.withLock { $0.requests.append((method, name)) }
        try await Self.wait { !self.state.withLock { $0.hangs } }
        let fails = self.state.withLock { $0.failing.contains(method) }
        if fails, method == "delete" { throw Fault() }
        if method == "put", self.state.withLock({ $0.isFull || $0.refuses(name) }) { throw Fault() }
        let value = try await body()
        if method == "delete" { self.state.withLock { $0.isFull = false } }
        if fails { throw Fault() }
        return value
    }

    func put(_ name: String, bytes: [UInt8]) async throws {
        if name.contains("/rounds/"), !name.contains(".") {
            try self.state.withLock { state in
                state.delayedRounds?[name] = bytes
                if state.delayedRounds != nil { throw Fault() }
            }
        }
        try await self.request("put", name) { try await self.base.put(name, bytes: bytes) }
    }
    func get(_ name: String) async throws -> [UInt8]? {
        try await self.request("get", name) { try await self.base.get(name) }
    }
    func list(prefix: String) async throws -> [String] {
        try await self.request("list", prefix) { try await self.base.list(prefix: prefix) }
    }
    func delete(_ name: String) async throws {
        try await self.request("delete", name) { try await self.base.delete(name) }
    }

    var requests: [(method: String, name: String)] { self.state.withLock { $0.requests } }

    func objects(in folder: String = "") async throws -> [String] {
        try await self.base.list(prefix: "history-").filter { folder.isEmpty || $0.contains("/\(folder)/") }.sorted()
    }

    /// Returns `true` if an object has a text, as it is stored or in a compressed block.
    func contains(_ text: String) async throws -> Bool {
        for name in try await self.objects() {
            guard let bytes = try await self.base.get(name) else { continue }
            if Data(bytes).has(text) { return true }
            guard let object = try? StoredObject(bytes: bytes) else { continue }
            for block in object.blocks where block.isCompressed {
                let isPart: Bool = block.part < object.content.partChecksums.count
                let part: [UInt8]? =
                    isPart ? try await self.base.get(History.name(ofPart: block.part, of: name)) : object.rest
                if let part, Data(try block.records(in: part) ?? []).has(text) { return true }
            }
        }
        return false
    }

    // MARK: Clusters

    func configure(_ configuration: inout DqliteNodeConfiguration) {
        configuration.storage.logSegmentSize = 1 << 20
        configuration.continuousBackup.storage = self
        configuration.continuousBackup.interval = .milliseconds(100)
        configuration.continuousBackup.sizes = .small
    }

    /// Runs a cluster that backs up to this site, and a client of its database `ledger`.
    func withCluster(
        nodes: Int = 3, logger: Logger = BackupSite.logger,
        configure: @escaping @Sendable (inout DqliteNodeConfiguration) -> Void = { _ in },
        _ body: (DqliteTestCluster, DqliteClient) async throws -> Void
    ) async throws {
        try await DqliteTestCluster.with(nodes: nodes, logger: logger) { configuration in
            self.configure(&configuration)
            configure(&configuration)
        } _: { cluster in
            var configuration = DqliteClientConfiguration(seeds: cluster.addresses, database: "ledger")
            configuration.callTimeout = .seconds(30)
            try await DqliteClient.withClient(configuration: configuration, logger: Self.logger) {
                try await body(cluster, $0)
            }
        }
    }

    /// Restores a database, and returns the path of the file.
    func restore(_ name: String = "ledger", at time: DqliteBackupTime? = nil) async throws -> String {
        try await DqliteBackupReader(self.settings).restore(name, at: time, to: self.path + "/out.db")
        return self.path + "/out.db"
    }

    /// Compares the ledger of every moment that has it with plain SQLite. Returns the last transaction of each.
    func checkAllMoments(of history: String? = nil) async throws -> [Int] {
        var (ledger, steps) = (try Ledger(path: self.path + "/plain.db"), [Int]())
        let backup = try await DqliteBackupReader(self.settings, cluster: history)
        #expect(backup.gaps.isEmpty)
        for moment in backup.timeline {
            let backup = try backup.selecting(moment: moment.number)
            guard try await backup.databases().databases.first(where: { $0.name == "ledger" })?.isCurrent == true
            else { continue }
            try await backup.restore("ledger", to: self.path + "/out.db")
            steps.append(try ledger.check(self.path + "/out.db"))
        }
        #expect(steps == steps.sorted())
        return steps
    }
}

extension Data {
    /// Returns `true` if the bytes contain a text. Foundation's own search is too slow for the files of a log.
    func has(_ text: String) -> Bool {
        let wanted = [UInt8](text.utf8)
        return self.withUnsafeBytes { (memory: UnsafeRawBufferPointer) -> Bool in
            var rest: UnsafeRawBufferPointer = memory
            while let start = rest.baseAddress, let found = memchr(start, CInt(wanted[0]), rest.count) {
                let position: Int = UnsafeRawPointer(found) - start
                if rest.count - position >= wanted.count, memcmp(found, wanted, wanted.count) == 0 { return true }
                rest = UnsafeRawBufferPointer(rebasing: rest[(position + 1)...])
            }
            return false
        }
    }
}

extension DqliteTestCluster {
    /// The state of the leader's backup.
    func backup() async throws -> ContinuousBackupReport {
        while true {
            let node = self.node(try await self.leader())
            if node?.member.withLock({ $0 })?.backup.status.current.isLeading == true, let report = await node?.report()
            {
                return try #require(report.continuousBackup)
            }
            try await Task.sleep(for: .milliseconds(20))
        }
    }

    /// Waits until the storage has all changes.
    func waitForBackup() async throws { try await BackupSite.wait { try await self.backup().lagMilliseconds == 0 } }
}

extension DqliteClient {
    /// Commits transactions of the ledger, also if the leader changes.
    func write(_ numbers: ClosedRange<Int>) async throws {
        for number in numbers {
            try await BackupSite.wait {
                do {
                    try await self.withConnection {
                        _ = try await $0.execute(DqliteQuery(unsafeSQL: Ledger.transaction(number)))
                    }
                    return true
                } catch {
                    return "\(error)".contains("UNIQUE")
                }
            }
        }
    }
}
