import Foundation
import NodeProcess
import TestSupport
import TortureChecks

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// A node in a separate process, behind a proxy.
actor TortureNode {
    let number: Int
    let proxy: Proxy
    let port: Int
    let disk: Disk?
    private let directory: String
    private let logLevel: String
    /// The ports of all nodes' proxies. These nodes form a cluster together.
    private var members: [Int] = []
    /// The start of the run.
    private var began = ContinuousClock.now
    private var seed: UInt64 = 0
    private var starts = 0
    /// The journals of the clients in this node's processes, one for each start with clients.
    private(set) var journals: [String] = []
    private var mayHaveClients = true
    /// Whether every process has clients, which increment a counter.
    private var runsCounter = false
    /// Whether processes with clients also run a ``ReadClient``.
    private var checksReads = false
    /// Whether the next process has clients, or `nil` if every second one has.
    private var nextHasClients: Bool?
    /// The programs that the node starts with.
    private(set) var programs = Programs.current
    private let routes: RouteTable
    private var process: ChildProcess?
    /// The last process that was asked to stop.
    private var stopping: ChildProcess?
    /// Whether the node's disk is full.
    private var isDiskFull = false
    /// Whether the next process is told that its directory was restored.
    private var isRestored = false
    /// Whether the node's files may be damaged.
    private var expectsAlarms = false
    /// The number of alarms in the log that were already judged.
    private var judgedAlarms = 0
    private var unexpectedAlarms: [String] = []

    init(number: Int, directory: String, disk: Disk?, routes: RouteTable, logLevel: String) async throws {
        self.number = number
        self.directory = directory
        self.logLevel = logLevel
        self.disk = disk
        self.routes = routes
        self.port = LoopbackPort.unassigned()
        self.proxy = try await Proxy(of: number, target: self.port, routes: routes)
    }

    nonisolated var name: String { "node \(self.number + 1)" }
    nonisolated var log: String { self.directory + ".log" }
    nonisolated var dataDirectory: String { self.directory + "/data" }
    /// The path of an older copy of the data directory.
    nonisolated var olderCopy: String { self.directory + ".older" }
    /// The address at which clients and other nodes reach this node.
    nonisolated var address: String { "127.0.0.1:\(self.proxy.port)" }

    var isRunning: Bool { self.process != nil }

    /// Sets the nodes that form a cluster, the start of the run, and its seed. Call this before the first start.
    func form(with nodes: [TortureNode], _ began: ContinuousClock.Instant, seed: UInt64, runsCounter: Bool = false) {
        self.runsCounter = runsCounter
        self.members = nodes.map(\.proxy.port)
        self.began = began
        self.seed = seed
    }

    /// Chooses the programs for all later starts, and optionally whether the next process has clients.
    func use(_ programs: Programs, withClients: Bool? = nil) {
        self.programs = programs
        self.nextHasClients = withClients
    }

    /// Adds a ``ReadClient`` to the processes with clients, which include the next one.
    func checkReads() {
        self.checksReads = true
        self.nextHasClients = true
    }

    /// Returns the arguments of a node without clients in its process.
    func arguments(dataDirectory: String) -> [String] {
        ChildProcess.nodeArguments(id: self.number + 1, port: self.port, members: self.members, in: dataDirectory)
            + ["--advertise", self.address, "--log-level", self.logLevel]
            // Use small segments, because a node notices a full disk only when it creates a segment.
            + ["--maximum-log-size", "256MiB", "--log-segment-size", "1MiB"]
    }

    /// Starts a process, with clients at every second start.
    private func startProcess() throws -> ChildProcess {
        self.starts += 1
        let hasClients =
            self.nextHasClients.take() ?? (self.runsCounter || (self.number + self.starts).isMultiple(of: 2))
        defer { self.isRestored = false }
        guard self.mayHaveClients, hasClients, !self.isRestored else {
            let arguments = self.arguments(dataDirectory: self.dataDirectory) + (self.isRestored ? ["--restored"] : [])
            return try ChildProcess([self.programs.dqlite] + arguments, named: self.name, log: self.log)
        }
        let journal = "\(self.directory).\(self.starts)."
        let settings = NodeWithClients.Settings(
            node: self.number, start: self.starts, port: self.port, members: self.members,
            dataDirectory: self.dataDirectory, journal: journal, began: self.began, seed: self.seed,
            logLevel: self.logLevel, runsCounter: self.runsCounter, checksReads: self.checksReads)
        let json = String(decoding: try JSONEncoder().encode(settings), as: UTF8.self)
        let process = try ChildProcess(
            [self.programs.torture, "node-with-clients", json], named: self.name, log: self.log)
        self.journals.append(journal)
        return process
    }

    /// Whether the clients of the last process that had any have completed an operation on the sets.
    var hasAcknowledgedOperations: Bool {
        let operations = self.journals.last.flatMap {
            try? Journal.entries(TortureChecks.Operation<SetAction>.self, path: $0 + "set.db")
        }
        return operations?.contains { $0.outcome == .acknowledged } ?? false
    }

    /// The journal of the latest process, or `nil` if that process has no clients.
    var currentJournal: String? { self.journals.last.flatMap { $0.hasSuffix(".\(self.starts).") ? $0 : nil } }

    /// Ends the clients in this node's process by restarting it without any.
    ///
    /// - Returns: The journals of all clients that this node's processes have had.
    func endClients() async throws -> [String] {
        self.mayHaveClients = false
        if self.currentJournal != nil {
            try await self.stop()
            try await self.start()
        }
        return self.journals
    }

    /// Starts the node unless it is running, and waits until it is ready.
    func start() async throws {
        guard self.process == nil else { return }
        let process = try self.startProcess()
        self.process = process
        do {
            try await process.ready()
        } catch {
            // Another fault may have ended it. With a full disk, the node may be unable to start.
            guard self.process === process else { return }
            self.process = nil
            if !self.lackedSpaceToStart(process) { throw error }
        }
    }

    /// Returns `true` if a full disk explains the end of a process. A node that has started must wait for space, and no
    /// node may crash.
    private func lackedSpaceToStart(_ process: ChildProcess) -> Bool {
        self.isDiskFull && process.readyLine == nil && process.status.map { $0 & 0x7f } == 0
    }

    private var logText: String { (try? String(contentsOfFile: self.log, encoding: .utf8)) ?? "" }

    /// The number of times that the node noticed that its disk was full.
    var fullDisks: Int { self.count(ofMessage: "The log cannot grow") }

    /// Returns how often the node's processes have logged a message.
    func count(ofMessage message: String) -> Int { self.logText.split(separator: "\n").count { $0.contains(message) } }

    /// Whether the Raft log has lost its first segment. A member without data then needs a snapshot from this node.
    var hasTruncatedLog: Bool {
        !FileManager.default.fileExists(atPath: self.dataDirectory + "/log/segment-0000000000000001")
    }

    /// Kills the process, and removes its data.
    func wipe() {
        self.killAllProcesses()
        try? FileManager.default.removeItem(atPath: self.dataDirectory)
    }

    /// Kills the process, and one that is still stopping.
    func killAllProcesses() {
        self.kill()
        self.stopping.take()?.kill()
    }

    /// Replaces ``olderCopy`` with the files that a crash would leave now. Returns `false` if that fails.
    func copyDirectory() async -> Bool {
        let (directory, copy) = (self.dataDirectory, self.olderCopy)
        let process = self.suspend()
        defer { process?.signal(SIGCONT) }
        // The signal does not stop the threads immediately.
        await pause(.milliseconds(50))
        return await onOwnThread {
            try? FileManager.default.removeItem(atPath: copy)
            if (try? FileManager.default.copyItem(atPath: directory, toPath: copy)) != nil { return true }
            try? FileManager.default.removeItem(atPath: copy)
            return false
        }
    }

    func startNextAsRestored() { self.isRestored = true }

    /// Allows the node to report damage from now on.
    func expectAlarms() {
        self.judgeAlarms()
        self.expectsAlarms = true
    }

    /// Returns `true` if the node has reported damage since ``expectAlarms()``.
    func endExpectingAlarms() -> Bool {
        let before = self.judgedAlarms
        self.judgeAlarms()
        self.expectsAlarms = false
        return self.judgedAlarms > before
    }

    /// Notes if the node replaces its data although it is intact.
    func watchForReplacement() {
        let alarm = "it has moved its files into the folder damaged"
        guard !self.expectsAlarms, DamageAlarms.isReplacingData(in: self.dataDirectory) else { return }
        if !self.unexpectedAlarms.contains(alarm) { self.unexpectedAlarms.append(alarm) }
    }

    /// Returns the alarms that the node has raised while its files were intact.
    func falseAlarms() -> [Violation] {
        self.judgeAlarms()
        return self.unexpectedAlarms.map { Violation(.alarm, "\(self.name) was not damaged, but: \($0)") }
    }

    private func judgeAlarms() {
        let alarms = DamageAlarms.lines(in: self.logText)
        if !self.expectsAlarms { self.unexpectedAlarms += alarms.dropFirst(self.judgedAlarms) }
        self.judgedAlarms = alarms.count
    }

    /// The ID of the data directory, in the format of the log messages, or `nil` if the directory has no ID.
    var directoryID: String? {
        guard let identity = FileManager.default.contents(atPath: self.dataDirectory + "/identity"),
            identity.count >= 32
        else { return nil }
        return String(identity[24..<32].reversed().reduce(0) { $0 << 8 | UInt64($1) }, radix: 16)
    }

    /// Returns `true` if this node has logged that the member whose new data directory has this ID votes again.
    func knowsReplacement(_ directory: String) -> Bool {
        self.logText.split(separator: "\n").contains { line in
            line.contains("has caught up and votes again") && line.contains("dqlite.directory=\(directory)")
        }
    }

    /// Kills the process with SIGKILL.
    func kill() { self.process.take()?.kill() }

    /// Asks the node to stop, and waits until its process has exited.
    func stop() async throws {
        guard let process = self.process else { return }
        self.process = nil
        self.stopping = process
        do {
            try await process.stop()
        } catch {
            // Another fault may have killed the process in the meantime.
            if self.stopping === process, !self.lackedSpaceToStart(process) { throw error }
        }
    }

    /// Suspends the process.
    ///
    /// - Returns: The process, which resumes on SIGCONT, or `nil` if the node is not running.
    func suspend() -> ChildProcess? {
        self.process?.signal(SIGSTOP)
        return self.process
    }

    func fillDisk() {
        self.isDiskFull = true
        self.disk?.fill()
    }

    func emptyDisk() {
        self.disk?.empty()
        self.isDiskFull = false
    }

    /// Checks whether the process has exited unexpectedly. If so, the node can be started again.
    ///
    /// - Returns: A description of the exit, an empty string if the node had no space to start, or `nil` if the process
    ///   is still running or was stopped on purpose.
    func unexpectedExit() -> String? {
        guard let process = self.process, let status = process.status else { return nil }
        self.process = nil
        if self.lackedSpaceToStart(process) { return "" }
        return process.failure("exited unexpectedly (\(exitDescription(status)))").description
    }
}

extension [TortureNode] {
    /// The nodes' addresses, as a value for `--members`.
    var addresses: String { self.map(\.address).joined(separator: ",") }
}
