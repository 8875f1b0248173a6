import DqliteClient
import Foundation
import Logging
import NodeProcess
import TestSupport
import TortureChecks

/// The machines of a simulated run. It starts their processes again and again, and reads their logs.
actor SimulatedCluster {
    struct Machine {
        var disk: SimulatedDisk
        var process: ChildProcess?
        /// Whether its node should run, unless a fault keeps it down.
        var isWanted = false
        /// The number of faults that keep it down.
        var holds = 0
        var starts = 0
        var port = 9001
        var hasFullDisk = false
        /// Whether its disk has been full since the process started.
        var hadFullDisk = false
        /// Whether the node of the process has run, or has begun to replace its data. It must then wait for space.
        var hasRun = false
        /// The number of faults that let calls of its disk fail.
        var diskErrors = 0
        /// The number of calls of its disk that have failed, and the time of the last one in the current process.
        var failedCalls: (count: Int, last: Duration?) = (0, nil)
        var isStopping = false
        /// Whether its settings say that its directory was restored.
        var isRestored = false
        /// Whether its files may be damaged.
        var mayRaiseAlarm = false
        /// Whether its damage may need more than the repair of single databases.
        var mayReplaceData = true
        /// Whether the process may be writing to a log file that a fault has deleted. Only its next scan shows that.
        var lacksLogFile = false
        /// The journals of the clients in its processes, and whether the last one belongs to the current process.
        var journals: [String] = []
        var hasClients = false
        var bytesReadFromLog = 0

        var log: String { self.disk.path + ".log" }
    }

    /// The machine on which commands run.
    static let workstation = 9

    let plan: SimulationPlan
    let run: RunState
    let directory: String
    let logger = Logger(label: "simulation") { _ in SwiftLogNoOpLogHandler() }
    private let seed: UInt64
    private let traceFile: FileHandle
    private var random: SeededRandom
    var machines: [Int: Machine] = [:]
    private(set) var situations: [Situation: Int] = [:]
    /// The number of faults of each kind that have happened.
    var faults: [Fault.Kind: Int] = [:]
    /// The last time at which a node has logged a rare situation.
    private(set) var lastMessage: (number: Int, time: Duration)?
    let routes = RouteTable()
    /// The number of times that a fault has destroyed durable data.
    var losses = 0
    /// The databases that are never deleted.
    let lastingDatabases = ["list.db", "bank.db", "set.db", ReadClient.database, SimulatedRun.marks]
    /// The inodes of the database files that a fault has damaged.
    var spoiledFiles: Set<UInt64> = []
    /// The databases of which the last damage has left a good file.
    var guardedDatabases: [String] = []
    /// The databases whose entries a full log has removed. Snapshots pass on their damage.
    var abandonedDatabases: Set<String> = []
    /// Whether processes support the invented version, to which the cluster then rises.
    var isUpgraded = false
    /// The version of the ``TenantDefinitions`` with which processes start.
    var release = 1
    /// Whether the current damage has reached a limit of repairs that `docs/recovery.md` names.
    var mayNeedOperator = false
    /// Whether an operator has hidden objects of the continuous backup.
    var hasMovedBackup = false

    init(seed: UInt64, duration: Duration?, directory: String) throws {
        (self.seed, self.directory) = (seed, directory)
        try Data().write(to: URL(filePath: directory + "/trace"))
        self.traceFile = try FileHandle(forWritingTo: URL(filePath: directory + "/trace"))
        (self.plan, self.random) = (SimulationPlan(seed: seed, duration: duration), SeededRandom(seed: ~seed))
        self.run = RunState(pace: self.plan.pace)
        try FileManager.default.createDirectory(atPath: directory + "/site", withIntermediateDirectories: false)
        for number in Self.numbers {
            let disk = try SimulatedDisk(path: "\(directory)/node\(number)", machine: number)
            self.machines[number] = Machine(disk: disk, isWanted: SimulationPlan.founders.contains(number))
        }
    }

    static let numbers = Array(SimulationPlan.founders.lowerBound...SimulationPlan.guests.upperBound)

    static func address(_ number: Int) -> DqliteAddress { .hostname("127.0.0.\(number)", port: 9001) }

    private static let founders = SimulationPlan.founders.map { address($0).description }.joined(separator: ",")

    nonisolated func configuration(_ database: String) -> DqliteClientConfiguration {
        DqliteClientConfiguration(seeds: Self.numbers.map(Self.address), database: database)
    }

    nonisolated var administration: DqliteCluster {
        DqliteCluster(members: Self.numbers.map(Self.address), logger: self.logger)
    }

    /// The machines whose nodes should run.
    var wanted: [Int] { Self.numbers.filter { self.machines[$0]!.isWanted } }

    /// Every run writes its trace, because a run without one would take another course.
    nonisolated func trace(_ text: String) {
        let line = "\(self.run.clock.now.text) \(text.replacingOccurrences(of: self.directory, with: ""))\n"
        self.traceFile.write(Data(line.utf8))
    }

    nonisolated func report(_ kind: Violation.Kind, _ message: String) {
        self.trace("violation: \(message)")
        self.run.report(Violation(kind, "at \(self.run.clock.now.text), \(message)"))
    }

    func count(_ situation: Situation, _ count: Int = 1) { self.situations[situation, default: 0] += count }

    // MARK: Processes

    /// Keeps the nodes running, until the task is canceled or a violation is found.
    func supervise() async throws {
        while !Task.isCancelled, self.run.violations.isEmpty {
            for number in Self.numbers {
                self.readLog(of: number)
                self.collect(number)
                let machine = self.machines[number]!
                // A node that fails at each start must not take all the time of the run.
                guard machine.isWanted, machine.holds == 0, machine.process == nil,
                    !machine.hadFullDisk && machine.diskErrors == 0 || self.random.once(in: 20)
                else { continue }
                try self.start(number)
            }
            self.checkGoodCopies()
            await pause(.milliseconds(100))
        }
    }

    /// Forgets a process that has ended, and reports it unless a fault explains that.
    private func collect(_ number: Int) {
        let (errors, now) = (SimulatedSystem.diskErrors(of: number), self.run.clock.now)
        if errors != self.machines[number]!.failedCalls.count { self.machines[number]!.failedCalls = (errors, now) }
        guard let machine = self.machines[number], let status = machine.process?.status else { return }
        self.machines[number]!.process = nil
        self.readLog(of: number)
        self.trace("node \(number) ends with \(exitDescription(status))")
        // A program that is just starting has no handler for the signal yet.
        if status == SIGTERM, machine.isStopping { return }
        // A pause and a hanging disk can each delay the end.
        let hadDiskError = machine.failedCalls.last.map { now - $0 < self.plan.longestFault * 2 + .seconds(30) } == true
        let mayFail = hadDiskError || machine.hadFullDisk && !self.machines[number]!.hasRun
        guard status == 0 ? !machine.isStopping : status & 0x7f != 0 || !mayFail else { return }
        let lines = ((try? String(contentsOfFile: machine.log, encoding: .utf8)) ?? "").split(separator: "\n")
        self.report(.node, "node \(number) ended with \(exitDescription(status)) after: \(lines.last ?? "")")
    }

    /// Starts `dqlite node`, or a program with a node and clients.
    private func start(_ number: Int) throws {
        var machine = self.machines[number]!
        let (file, disk) = (machine.disk.path + ".settings", machine.disk.path)
        let role = number == SimulationPlan.guests.lowerBound ? "standby" : "voter"
        let address = "127.0.0.\(number):\(machine.port)"
        let members: String = Self.founders.replacing(Self.address(number).description, with: address)
        let own =
            ["ID=\(number)", "ADDRESS=\(address)", "DATA=\(disk)/data"]
            + ["BACKUP_DIR=\(self.directory)/backups\(number)", "BACKUP_COUNT=1"]
            + [
                "BACKUP_TO=\(self.backupSite)/backup",
                "BACKUP_TO_INTERVAL=\(self.plan.backupInterval.components.seconds)s",
            ]
            + (SimulationPlan.founders.contains(number)
                ? ["MEMBERS=\(members)"] : ["JOIN=\(Self.founders)", "ROLE=\(role)"])
            + (machine.isRestored ? ["RESTORED=yes"] : [])
        let lines = own.map { "DQLITE_" + $0 } + self.plan.settings
        try Data(lines.joined(separator: "\n").utf8).write(to: URL(filePath: file))
        machine.starts += 1
        machine.hasClients = self.isUpgraded || self.random.chance(75)
        (machine.hadFullDisk, machine.isStopping, machine.lacksLogFile) = (machine.hasFullDisk, false, false)
        machine.failedCalls.last = nil
        machine.hasRun = ["damaged-moving", "damaged", "installing"].contains {
            FileManager.default.fileExists(atPath: "\(disk)/data/\($0)")
        }
        var command = [Programs.current.dqlite, "node", "--settings-file", file]
        if machine.hasClients {
            machine.journals.append("\(disk).\(machine.starts).")
            let settings = NodeWithClients.Settings(
                node: number - 1, start: machine.starts, port: 0, members: Self.numbers, dataDirectory: "",
                journal: machine.journals.last!, began: self.run.clock.began, seed: self.seed, logLevel: "info",
                checksReads: self.plan.loads.contains(.reads),
                simulation: .init(
                    file: file, pace: self.plan.pace, databases: self.plan.loads.map { "\($0).db" },
                    logSize: self.plan.logSize, isUpgraded: self.isUpgraded, release: self.release))
            let json = String(decoding: try JSONEncoder().encode(settings), as: UTF8.self)
            command = [Programs.current.torture, "node-with-clients", json]
        }
        self.trace("node \(number) starts \(machine.hasClients ? "with" : "without") clients")
        SimulatedSystem.use(number, disk: disk)
        // The extremes are the most likely to break a lease.
        let drift = self.plan.drift * self.random.pick([-1, 1, Double.random(in: -1...1, using: &self.random)])
        SimulatedSystem.setClock(of: number, aheadBy: .seconds(self.random.below(100_000)), drift: drift)
        machine.process = try ChildProcess(command, log: machine.log)
        self.machines[number] = machine
    }

    /// Kills the process of a machine, if it has one.
    func kill(_ number: Int) {
        self.collect(number)
        guard let process = self.machines[number]!.process.take() else { return }
        process.signal(SIGKILL)
        _ = process.status
    }

    func losePower(_ number: Int) throws {
        self.collect(number)
        SimulatedSystem.turnOff(number)
        _ = self.machines[number]!.process.take()?.status
        let lost = try self.machines[number]!.disk.losePower(&self.random)
        if lost != (0, 0) { self.trace("node \(number) loses \(lost)") }
        self.count(.lostUnsyncedName, lost.names)
        self.count(.lostUnsyncedData, lost.files)
    }

    /// Asks the process of a machine to stop, and waits until it has.
    func stop(_ number: Int) async {
        guard let process = self.machines[number]!.process else { return }
        self.machines[number]!.isStopping = true
        process.signal(SIGTERM)
        let end = self.run.clock.now + .seconds(180)
        while self.machines[number]!.process === process, !Task.isCancelled {
            guard self.run.clock.now < end else { return self.report(.node, "node \(number) does not stop") }
            await pause(.milliseconds(50))
            self.collect(number)
        }
    }

    /// Keeps the nodes of some machines from starting while a closure runs.
    func holding(_ numbers: [Int], _ body: () async throws -> Void) async rethrows {
        for number in numbers { self.machines[number]!.holds += 1 }
        defer { for number in numbers { self.machines[number]!.holds -= 1 } }
        try await body()
    }

    /// Runs `dqlite verify`, and returns its output unless all copies are intact and equal.
    func verify() async throws -> String? {
        let output = self.directory + "/verify.log"
        try? FileManager.default.removeItem(atPath: output)
        SimulatedSystem.use(Self.workstation, disk: "")
        let process = try ChildProcess([Programs.current.dqlite, "verify", "--members", Self.founders], log: output)
        let end = self.run.clock.now + .seconds(30)
        while process.status == nil, self.run.clock.now < end, !Task.isCancelled { await pause(.milliseconds(50)) }
        process.signal(SIGKILL)
        return process.status == 0 ? nil : try String(contentsOfFile: output, encoding: .utf8)
    }

    // MARK: Logs

    func readLog(of number: Int) {
        let machine = self.machines[number]!
        var status = stat()
        guard stat(machine.log, &status) == 0, status.st_size > machine.bytesReadFromLog,
            let file = FileHandle(forReadingAtPath: machine.log),
            (try? file.seek(toOffset: UInt64(machine.bytesReadFromLog))) != nil,
            let rest = try? file.readToEnd(), let end = rest.lastIndex(of: UInt8(ascii: "\n"))
        else { return }
        self.machines[number]!.bytesReadFromLog += end + 1
        let text = String(decoding: rest[..<end], as: UTF8.self)
        for line in text.split(separator: "\n") {
            self.trace("node \(number): \(line.split(separator: " ", maxSplits: 1).last ?? "")")
            self.noteLimitOfRepairs(in: line)
            // Nothing else deletes or damages its objects, and no directory is put back.
            if !self.hasMovedBackup,
                ["does not continue a history", "databases again"].contains(where: { (text: String) in
                    strstr(String(line), text) != nil
                })
            {
                self.report(.alarm, "node \(number) distrusts the backup: \(line)")
            }
            let whole = String(line)
            if strstr(whole, "Shutting down") != nil || strstr(whole, "Moved this node's data aside") != nil {
                self.machines[number]!.hasRun = true
            }
            for situation in Situation.allCases where situation.message.flatMap({ strstr(whole, $0) }) != nil {
                self.count(situation)
                self.lastMessage = (number, self.run.clock.now)
                guard situation == .replacedData else { continue }
                self.machines[number]!.lacksLogFile = false
                if machine.mayReplaceData { continue }
                self.report(.lost, "node \(number) has given up all its data because of a database")
            }
        }
        let alarm = DamageAlarms.lines(in: text).first { line in !self.abandonedDatabases.contains { line.contains($0) }
        }
        guard !machine.mayRaiseAlarm, let alarm else { return }
        self.report(.alarm, "node \(number) was not damaged, but: \(alarm)")
    }
}
