import ArgumentParser
import CDqliteSQLite
import DqliteClient
import Foundation
import Logging
import NodeProcess
import TestSupport

/// Repeatedly kills a node under random load, restarts it, and checks its databases.
@main
struct CrashTest: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "crash-test",
        abstract: "Repeatedly kills a node under load, and checks that it loses no acknowledged transaction.",
        discussion: """
            After each kill, the node restarts. Every acknowledged transaction must exist, no transaction may exist \
            partially, and PRAGMA integrity_check must succeed. At the end, the node stops, and its database files \
            must be equal to a replay of its whole log. The node must never report damage.
            """)

    @Option(help: "The number of kills.") var kills = 200
    @Option(help: "The seed for the load and for the times of the kills.") var seed: UInt64 = .random(in: 1...1_000_000)
    @Flag(
        help: "Test the check itself: expect a transaction that never ran. The run must fail and report it.")
    var plantLostWrite = false

    func run() async throws {
        let directory = FileManager.default.temporaryDirectory.appending(path: "crash-test-\(UUID().uuidString)")
        try FileManager.default.createDirectory(
            at: directory.appending(path: "archive"), withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: directory) }
        let command = "scripts/crash-test --kills \(self.kills) --seed \(self.seed)"
        print(command)
        let trial = CrashTrial(directory: directory, seed: self.seed)
        let began = ContinuousClock.now
        var planted: String?
        do {
            for kill in 1...self.kills {
                try await trial.round()
                if self.plantLostWrite, kill == self.kills { planted = await trial.workers[0].plantLostWrite() }
                if kill.isMultiple(of: 20) { print("\(kill) kills") }
            }
            print(try await trial.finish())
        } catch {
            if let planted, (error as? CheckFailure)?.problems == [planted] {
                print("FOUND THE PLANTED DEFECT: \(planted)")
                throw ExitCode.failure
            }
            print("FAILED: \(error)")
            let lines = trial.errorText.split(separator: "\n").suffix(20)
            if !lines.isEmpty { print("The node's last output:\n\(lines.joined(separator: "\n"))") }
            print("Run it again with: \(command)")
            print("The exact times of the kills vary, so the failure may not occur every time.")
            throw ExitCode.failure
        }
        print("No loss, damage, or false alarm after \(self.kills) kills (\(began.duration(to: .now))).")
    }
}

/// The problems that a check found.
struct CheckFailure: Error, CustomStringConvertible {
    var problems: [String]
    var description: String {
        let rest = self.problems.count > 20 ? "\n(and \(self.problems.count - 20) more problems)" : ""
        return self.problems.prefix(20).joined(separator: "\n") + rest
    }
}

/// A node and its clients. The clients remember their transactions when the node's process is killed.
final class CrashTrial {
    static let databases = ["one.db", "two.db"]

    private let directory: URL
    private var random: SeededRandom
    let workers: [Worker]
    private var killsDuringStartup = 0

    init(directory: URL, seed: UInt64) {
        self.directory = directory
        self.random = SeededRandom(seed: seed)
        self.workers = (0..<6).map {
            Worker(number: $0, database: Self.databases[$0 / 3], seed: seed)
        }
    }

    private var data: URL { self.directory.appending(path: "data") }
    private var archive: URL { self.directory.appending(path: "archive") }

    private func start() throws -> ChildProcess {
        let arguments = ChildProcess.nodeArguments(in: self.data.path) + ["--log-archive", self.archive.path]
        return try ChildProcess([ChildProcess.program("dqlite")] + arguments, errors: self.errors.path)
    }

    /// The standard error of all processes.
    private var errors: URL { self.directory.appending(path: "errors") }
    var errorText: String { String(decoding: (try? Data(contentsOf: self.errors)) ?? Data(), as: UTF8.self) }

    /// Throws an error if the node has mistaken the traces of a kill for damage.
    private func checkForAlarms() throws {
        var alarms = DamageAlarms.lines(in: self.errorText)
        if DamageAlarms.isReplacingData(in: self.data.path(percentEncoded: false)) {
            alarms.append("the node has moved its files into the folder damaged")
        }
        if !alarms.isEmpty { throw CheckFailure(problems: alarms.map { "false alarm: " + $0 }) }
    }

    /// Starts the node, checks its databases, lets the workers write, and kills the node.
    func round() async throws {
        // Sometimes, kill the node before it is ready.
        if self.random.below(8) == 0 {
            try await self.killDuringStartup(after: .milliseconds(self.random.below(60)))
        }
        let node = try await self.start().ready()
        // End the process even if the check fails.
        defer { node.kill() }
        try await self.check(port: node.port)
        let delay = Duration.milliseconds(self.random.below(10) == 0 ? 800 : 10 + self.random.below(250))
        await Self.write(self.workers, node, for: delay)
        try self.checkForAlarms()
    }

    private static func write(_ workers: [Worker], _ node: ChildProcess, for delay: Duration) async {
        let port = node.port
        await withTaskGroup(of: Void.self) { group in
            for worker in workers { group.addTask { await worker.run(port: port) } }
            // The node must be killed at a random time, so do not wait for an event.
            try? await Task.sleep(for: delay)
            node.kill()
        }
    }

    private func killDuringStartup(after delay: Duration) async throws {
        let process = try self.start()
        try? await Task.sleep(for: delay)
        process.kill()
        self.killsDuringStartup += 1
    }

    private func check(port: Int) async throws {
        var problems: [String] = []
        for database in Self.databases {
            try await DqliteConnection.withConnection(
                to: .hostname("127.0.0.1", port: port), database: database, logger: Logger(label: "crash-test")
            ) { connection in
                _ = try await connection.execute(DqliteQuery(unsafeSQL: Worker.schema))
                var rows: [Int64: Int] = [:]
                for try await row in try await connection.query("SELECT number, count(*) FROM part GROUP BY number") {
                    let (number, count) = try row.decode((Int64, Int).self)
                    rows[number] = count
                }
                problems += try await self.checkTables(connection, database, rows)
            }
        }
        if !problems.isEmpty { throw CheckFailure(problems: problems) }
    }

    private func checkTables(
        _ connection: DqliteConnection, _ database: String, _ rows: [Int64: Int]
    ) async throws -> [String] {
        var problems: [String] = []
        var tables: Set<Int64> = []
        for try await row in try await connection.query("SELECT name FROM sqlite_schema WHERE name GLOB 'table_*'") {
            let name = try row.decode(String.self)
            if let number = Int64(name.dropFirst("table_".count)) { tables.insert(number) }
        }
        for (sql, expected) in [
            ("SELECT CAST(sum(balance) AS TEXT) FROM bank", "800"), ("PRAGMA integrity_check", "ok"),
        ] {
            for try await row in try await connection.query(
                DqliteQuery(unsafeSQL: sql), options: .init(timeout: .seconds(60)))
            {
                let value = try row.decode(String.self)
                if value != expected { problems.append("\(database): \(sql) returned \(value) instead of \(expected)") }
            }
        }
        for worker in self.workers where worker.database == database {
            let own = rows.filter { $0.key / 1_000_000_000 == worker.number }
            problems += await worker.check(rows: own, tables: tables)
        }
        return problems
    }

    /// Checks the databases one last time, stops the node, and compares its files with a replay of its log.
    ///
    /// - Returns: A summary of the run.
    func finish() async throws -> String {
        let node = try await self.start().ready()
        defer { node.kill() }
        try await self.check(port: node.port)
        try await node.stop()
        try self.checkForAlarms()
        let (files, entries) = try Replay.databases(
            of: [self.archive, self.data.appending(path: "log")], scratch: self.directory.appending(path: "replay"))
        var problems: [String] = []
        var sizes: [String] = []
        for database in Self.databases {
            let file = try Data(contentsOf: self.data.appending(path: "databases").appending(path: database))
            guard let replayed = files[database] else {
                problems.append("\(database): the log has no entries for this database")
                continue
            }
            sizes.append("\(database) \(file.count) bytes")
            if file == replayed { continue }
            let pages = stride(from: 0, to: min(file.count, replayed.count), by: Replay.pageSize).filter {
                file[$0..<$0 + Replay.pageSize] != replayed[$0..<$0 + Replay.pageSize]
            }.map { $0 / Replay.pageSize + 1 }
            problems.append(
                "\(database): the file has \(file.count) bytes, a replay of the log has \(replayed.count); "
                    + "first different pages: \(pages.prefix(10))"
            )
        }
        if !problems.isEmpty { throw CheckFailure(problems: problems) }
        var outcomes: [String: Int] = [:]
        for worker in self.workers {
            for transaction in await worker.model.transactions.values {
                outcomes["\(transaction.outcome)", default: 0] += 1
            }
        }
        let archived = try FileManager.default.contentsOfDirectory(atPath: self.archive.path(percentEncoded: false))
            .count
        return
            "\(entries) log entries, \(archived) archived segments, \(self.killsDuringStartup) kills during startup; "
            + "transactions: \(outcomes.map { "\($0.value) \($0.key)" }.sorted().joined(separator: ", ")); "
            + "files that are equal to a replay of the log: \(sizes.joined(separator: ", "))"
    }
}
