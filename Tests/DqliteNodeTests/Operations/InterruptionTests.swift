import DqliteClient
import DqliteProtocol
import DqliteTesting
import Foundation
import NodeProcess
import Synchronization
import TestSupport
import TestTraits
import Testing

@testable import DqliteNode

/// Sends signals to commands just before and after they create, rename, or remove a file (rule 77).
@Suite(.exclusive, .enabled(if: isTimeSimulated, "needs the simulated system"), .timeLimit(.minutes(30)))
struct InterruptionTests {
    private static let names = ["a", "b", "c"]

    private static func call<Function>(_ name: String) -> Function {
        unsafeBitCast(dlsym(dlopen(nil, RTLD_NOW), name), to: Function.self)
    }

    /// Runs a command again and again in an empty folder `path/disk`, with a signal at a later point each time.
    ///
    /// - Parameter check: Receives the signal, and whether the command has succeeded.
    private func interrupt(
        _ arguments: [String], in path: String, prepare: () async throws -> Void = {},
        check: (CInt, _ hasSucceeded: Bool) async throws -> Void
    ) async throws {
        let use: @convention(c) (CInt, UnsafePointer<CChar>) -> Void = Self.call("simulated_use_machine")
        let pauseAtName: @convention(c) (CInt, CInt) -> CInt = Self.call("simulated_pause_at_name")
        let machine: CInt = 31
        var points = 0
        for signal in [SIGKILL, SIGINT] {
            var point: CInt = 1
            while true {
                for folder in [path + "/disk", path + "/disk.unsynced"] {
                    try? FileManager.default.removeItem(atPath: folder)
                    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: false)
                }
                try await prepare()
                use(machine, path + "/disk")
                var rest = point
                _ = pauseAtName(machine, rest)
                let process = try Tool.start(arguments)
                while rest > 0, process.isRunning {
                    try await Task.sleep(for: .milliseconds(20))
                    rest = pauseAtName(machine, 0)
                    _ = pauseAtName(machine, rest)
                }
                _ = pauseAtName(machine, 0)
                if rest == 0 { for number in [signal, SIGCONT] { process.signal(number) } }
                let end = await process.end()
                #expect([0, 128 + signal].contains(end.status), "\(end) at \(point)")
                try await check(signal, end.status == 0)
                if rest > 0 { break }
                (point, points) = (point + sized(3 * point + 1, full: 1), points + 1)
            }
        }
        #expect(points >= 2)
    }

    /// Creates a backup of three databases in `path/files`.
    private func withFiles(_ body: (String) async throws -> Void) async throws {
        try await withTemporaryDirectoryAsync { path in
            try FileManager.default.createDirectory(atPath: path + "/files", withIntermediateDirectories: false)
            for name in Self.names {
                try PlainSQLite.rows(in: "\(path)/files/\(name).db", "CREATE TABLE t AS SELECT '\(name)'")
            }
            try BackupFolder.writeList(of: Self.names, in: path + "/files")
            try await body(path)
        }
    }

    private func add(_ databases: [(name: String, path: String)], to directory: String) async throws {
        var configuration = DqliteNodeConfiguration(address: .hostname("127.0.0.1", port: 0), dataDirectory: directory)
        configuration.storage.logSegmentSize = 1 << 20
        _ = try await DqliteNode(configuration: configuration, logger: BackupSite.logger).importDatabases(databases)
    }

    /// Returns the databases that a node serves from a directory, or `nil` if it refuses to.
    private func served(from directory: String) async throws -> [String]? {
        let names = Mutex<[String]?>(nil)
        do {
            try await withNode(in: directory) { node in
                let report = await node.node.report()
                names.withLock { $0 = report?.databases.map(\.name) }
            }
        } catch let error as DqliteNodeError {
            #expect(error.message.contains("did not finish"))
        }
        return names.withLock { $0 }
    }

    /// Returns the files in a folder, after checking that each database among them is whole.
    private func files(in folder: String) throws -> [String] {
        let files = ((try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []).sorted()
        for file in files where file.hasSuffix(".db") {
            #expect(try PlainSQLite.rows(in: "\(folder)/\(file)", "SELECT * FROM t") == [String(file.prefix(1))])
        }
        return files
    }

    @Test(arguments: sampled([[], ["z"]])) func directoryGetsAllDatabasesOrNone(earlier: [String]) async throws {
        try await self.withFiles { path in
            let directory = path + "/disk/node"
            try await self.interrupt(["import", "--data-dir", directory, "--all", path + "/files"], in: path) {
                try await self.add(earlier.map { ($0, path + "/files/a.db") }, to: directory)
            } check: { signal, hasSucceeded in
                if let names = try await self.served(from: directory) {
                    #expect(
                        names == Self.names + earlier
                            ? hasSucceeded || signal == SIGKILL : names == earlier && !hasSucceeded)
                    return
                }
                #expect(signal == SIGKILL)
                try await self.add(try BackupFolder.databases(in: path + "/files"), to: directory)
                #expect(try await self.served(from: directory) == Self.names + earlier)
            }
        }
    }

    @Test func importIntoAClusterStopsAndNamesWhatItHasReplaced() async throws {
        try await self.withFiles { path in
            let list = (10..<40).map { "a.db\ttenant\($0)\n" }
            try Data(list.joined().utf8).write(to: URL(filePath: path + "/files/databases.txt"))
            for count in 1...sized(2, full: 10) {
                try await withNode(in: "\(path)/node\(count)") { node in
                    let process = try Tool.start([
                        "import", "--members", "\(node.address)", "--replace", "--all", path + "/files",
                    ])
                    while process.isRunning, process.output.count(where: \.isNewline) < count {
                        try await Task.sleep(for: .microseconds(100))
                    }
                    process.signal(SIGINT)
                    let end = await process.end()
                    let named = end.output.matches(of: /database (\w+) is imported/).map { String($0.1) }
                    let found = await node.node.report()?.databases.map(\.name) ?? []
                    #expect(end.status == 130 && end.errors.contains("Imported \(named.count) of 30"), "\(end)")
                    #expect(found == named || found.dropLast() == named && end.output.contains("may or may not"))
                }
            }
        }
    }

    @Test func savedFilesAreWholeAndAFolderSaysIfItIsNot() async throws {
        try await self.withFiles { path in
            let (out, all) = (path + "/disk/out", Self.names.map { $0 + ".db" })
            try await self.add(try BackupFolder.databases(in: path + "/files"), to: path + "/node")
            try await withNode(in: path + "/node") {
                $0.continuousBackup.location = path + "/backup"
            } _: { node in
                try await self.interrupt(
                    ["backup", "--members", "\(node.address)", "a", path + "/disk/a.db"], in: path
                ) { signal, hasSucceeded in
                    let files = try self.files(in: path + "/disk")
                    #expect(signal == SIGKILL || files == (hasSucceeded ? ["a.db"] : []))
                }
            }
            try await self.interrupt(["restore", "--from", path + "/backup", "--all", out], in: path) {
                _, hasSucceeded in
                let files = try self.files(in: out)
                guard hasSucceeded || files.contains("databases.txt") else { return }
                #expect(try BackupFolder.databases(in: out).map(\.name) == Self.names)
            }
            try await self.interrupt(["salvage", "--data-dir", path + "/node", out], in: path) { _, hasSucceeded in
                let files = try self.files(in: out)
                #expect(
                    Set(files) == Set(all).union(["databases.txt"])
                        || !hasSucceeded && (files.isEmpty || files.contains { $0.hasPrefix("unfinished") }))
            }
        }
    }

    @Test func recoveryCanBeRepeated() async throws {
        try await self.withFiles { path in
            let arguments = ["recover", "--data-dir", path + "/disk/node"]
            try await self.interrupt(arguments, in: path) {
                try await self.add(try BackupFolder.databases(in: path + "/files"), to: arguments[2])
                _ = try await self.served(from: arguments[2])
                try Data("10.0.0.1:9001".utf8).write(to: URL(filePath: arguments[2] + "/copy-of"))
            } check: { _, hasSucceeded async throws in
                if !hasSucceeded { #expect(try await Tool.run(arguments).status == 0) }
                #expect(try await self.served(from: arguments[2]) == Self.names)
            }
        }
    }

    #if TLS
        @Test func controlCSeparatesNoKeyFromItsCertificate() async throws {
            try await withTemporaryDirectoryAsync { path in
                try await self.interrupt(["certificates", path + "/disk/tls", "--client", "app"], in: path) {
                    signal, _ in
                    let files = try self.files(in: path + "/disk/tls")
                    #expect(signal == SIGKILL || files == ["app.crt", "app.key", "ca.crt", "ca.key"])
                }
            }
        }
    #endif
}
