import DqliteClient
import Foundation
import NodeProcess
import SoakChecks
import TestSupport

/// Saves the databases of each node in files, and checks these with plain SQLite.
struct Copies {
    let run: SoakRun

    private var path: String { self.run.cluster.directory + "/copy.db" }

    /// Checks the main database of one node after the other, until the task is canceled.
    func checkRegularly() async throws {
        while true {
            for node in self.run.cluster.nodes {
                try await Task.sleep(for: .seconds(15))
                let acknowledged = self.run.tally.steps
                try await self.save(SoakRun.database, of: node)
                try await self.checkMain(in: self.path, "the backup of \(node.name)", from: acknowledged)
                self.run.tally.record(.backup)
            }
        }
    }

    /// Checks that every node has exactly the final data. Call this after the last write.
    func checkFinalState(tenants: [Tenants.Tenant]) async throws {
        let steps = self.run.tally.steps
        for node in self.run.cluster.nodes {
            try await self.save(SoakRun.database, of: node)
            try await self.checkMain(in: self.path, "the copy of \(node.name)", from: steps, inFlight: 0)
            let names = try await self.connected(to: node) { try await $0.databaseNames() }
            guard names.sorted() == ([SoakRun.database] + tenants.map(\.name)).sorted() else {
                throw HarnessFailure(
                    "\(node.name) has the databases \(names), but the tenants are \(tenants.map(\.name))")
            }
            for tenant in tenants {
                try await self.save(tenant.name, of: node)
                try await self.inspect(self.path, "the copy of \(node.name)") {
                    try tenant.check($0(Tenants.Tenant.query))
                }
            }
        }
    }

    /// Checks the main database in the backups that the nodes have saved. Call this after the nodes have stopped.
    func checkScheduledBackups() async throws {
        let directory = self.run.cluster.backupDirectory
        let files = try FileManager.default.subpathsOfDirectory(atPath: directory)
            .filter { $0.hasSuffix("Z/\(SoakRun.database).db") }
        guard !files.isEmpty else { throw HarnessFailure("the nodes have saved no backup in \(directory)") }
        for file in files {
            try await self.checkMain(
                in: directory + "/" + file, "the backup \(file)", from: Array(repeating: 0, count: Model.writers))
        }
    }

    /// Checks that the continuous backup has the final data and an intact oldest moment, and that it has not kept
    /// growing. Call this after the nodes have stopped.
    func checkContinuousBackup() async throws {
        let cluster = self.run.cluster
        func restore(_ arguments: [String]) async throws -> String {
            let command = [cluster.program, "restore", "--from", cluster.continuousBackup] + arguments
            let process = try ChildProcess(command)
            guard await process.waitForExit(timeout: .seconds(600)) == 0 else { throw process.failure("has failed") }
            return process.output + process.errors
        }
        _ = try await restore([SoakRun.database, self.path])
        try await self.checkMain(in: self.path, "the newest moment", from: self.run.tally.steps, inFlight: 0)
        let list = try await restore(["--list"])
        guard let oldest = list.firstMatch(of: /oldest +(\S+)/)?.1, !list.contains("missing") else {
            throw HarnessFailure("the continuous backup has gaps: \(list)")
        }
        _ = try await restore(["--time", String(oldest), "--all", cluster.directory + "/oldest"])
        try await self.checkMain(
            in: "\(cluster.directory)/oldest/\(SoakRun.database).db", "the oldest moment",
            from: Array(repeating: 0, count: Model.writers))
        // A round every 10 seconds is kept for the retention period, and for as long again until a base replaces it.
        let rounds = try FileManager.default.subpathsOfDirectory(atPath: cluster.continuousBackup)
            .count { $0.contains("/rounds/") && !$0.contains(".") }
        guard rounds <= Cluster.retention * 2 / 10 + 12 else {
            throw HarnessFailure("the continuous backup has \(rounds) rounds")
        }
    }

    /// Runs `body` on a node that has applied all acknowledged writes.
    private func connected<Value>(
        to node: Cluster.Node, _ body: (DqliteConnection) async throws -> Value
    ) async throws -> Value {
        try await self.run.tally.retrying {
            var configuration = DqliteConnectionConfiguration(encoding: .protobuf)
            configuration.callTimeout = .seconds(60)
            configuration.readConsistency = .stale(maximumLag: .zero)
            return try await DqliteConnection.withConnection(
                to: node.address, database: SoakRun.database, configuration: configuration, logger: SoakRun.logger
            ) { connection in
                _ = try await connection.value("SELECT count(*) FROM progress", as: Int.self)
                return try await body(connection)
            }
        }
    }

    private func save(_ database: String, of node: Cluster.Node) async throws {
        try await self.connected(to: node) { connection in
            try Data().write(to: URL(filePath: self.path))
            let file = try FileHandle(forWritingTo: URL(filePath: self.path))
            // The second file is the WAL, which is empty.
            try await connection.dump(database, options: .defaults) { _, part throws(DqliteError) in
                do { try file.write(contentsOf: part) } catch { throw DqliteError(.cancelled, underlyingError: error) }
            }
            try file.close()
        }
    }

    /// Checks every row of a copy of the main database.
    ///
    /// - Parameters:
    ///   - first: The step of each writer that the copy must contain.
    ///   - inFlight: The number of steps that it may contain beyond the acknowledged ones.
    private func checkMain(in path: String, _ name: String, from first: [Int], inFlight: Int = 1) async throws {
        let (model, last) = (self.run.model, self.run.tally.steps)
        try await self.inspect(path, name) { query in
            for probe in model.completeProbes {
                try model.check(query(probe.sql), of: probe, steps: first[probe.writer]...last[probe.writer] + inFlight)
            }
        }
    }

    /// Checks the integrity of a file, and lets `body` query it.
    private func inspect(
        _ path: String, _ name: String, _ body: @escaping @Sendable ((String) throws -> [String]) throws -> Void
    ) async throws {
        let result = await onOwnThread {
            Result {
                let problems = try runSQLite("PRAGMA integrity_check", in: path)
                guard problems == ["ok"] else { throw HarnessFailure("\(problems.prefix(5))") }
                try body { try runSQLite($0, in: path) }
            }
        }
        if case .failure(let error) = result { throw HarnessFailure("\(name) is wrong: \(error)") }
    }
}
