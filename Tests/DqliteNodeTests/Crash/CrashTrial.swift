import Dispatch
import DqliteLog
import DqliteProtocol
import DqliteRaft
import Foundation
import LogSimulation
import TestSupport

@testable import DqliteEngine
@testable import DqliteNode

/// Clients write to two databases of a node until it crashes. The node restarts and crashes again, sometimes during
/// recovery.
///
/// A seed determines the operations and the disk step at which the node crashes. It does not determine how the threads
/// of the engine and the log run, so a failure may need several runs of its seed to occur again.
final class CrashTrial {
    /// The outcome that the node reported for a write.
    enum Outcome { case acknowledged, dropped, unknown }

    struct Result: Sendable {
        var problems: [String] = []
        var outcomes: [Outcome: Int] = [:]
        var crashes = 0
        /// The number of crashes that interrupted the start of the node.
        var crashesWhileStarting = 0
        var entries = 0
        var segmentsRetired = 0
        /// The number of times that the files were compared with a replay.
        var comparisons = 0
        var files = SimulatedDatabaseFiles.Counts()
    }

    private final class Client {
        let client: SimulatedClient
        var pending: (response: CollectedResponse, ended: (EngineError?) -> Void)?
        /// The remaining requests of a transaction.
        var rest: [() throws -> Void] = []

        init(_ client: SimulatedClient) { self.client = client }

        var isInTransaction: Bool { !self.rest.isEmpty }
    }

    static let databases = ["one.db", "two.db"]

    private var random: SeededRandom
    private let node: SimulatedNode
    private var load: CrashLoad
    private var clients: [Client] = []
    /// Whether each transaction ends before the next one starts.
    private let isSerial: Bool
    private let peersCommit: Bool
    private var outcomes: [Int64: (outcome: Outcome, database: String)] = [:]
    private var replay = NaiveReplay()
    /// The index of the last entry that the replay contains.
    private var replayed = LogIndex.zero
    private var result = Result()
    /// Whether failed requests are expected.
    private var isCrashing = false
    private let requestEnded = DispatchSemaphore(value: 0)

    /// - Parameter peersCommit: Whether peers commit entries before the node's own log has them. A crash can lose
    ///   those entries.
    init(seed: UInt64, peersCommit: Bool = false, defect: CrashDefect? = nil) {
        self.random = SeededRandom(seed: seed)
        self.load = CrashLoad(seed: seed &* 7)
        self.isSerial = self.random.once(in: 2)
        self.peersCommit = peersCommit
        let segmentSize = [16, 64, 256].randomElement(using: &self.random)! << 10
        let checkpointPages = [1, 4, 16, 64].randomElement(using: &self.random)!
        let inFlight = [1, 1, 3].randomElement(using: &self.random)!
        self.node = SimulatedNode(seed: seed) {
            $0.segmentSize = segmentSize
            $0.recentEntriesSize = segmentSize / 4
        } engine: {
            $0.checkpointPages = checkpointPages
            $0.batchesInFlight = inFlight
        }
        self.node.peersCommit = peersCommit
        self.node.defect = defect
    }

    func run() throws -> Result {
        for _ in 0..<3 + self.random.next() % 3 {
            if self.random.once(in: 2) {
                // Crash during a checkpoint.
                let writes = [4, 15, 60].randomElement(using: &self.random)!
                self.node.files.faults.writesToCrash = Int.random(in: 0...writes, using: &self.random)
            } else {
                let steps = [20, 100, 400].randomElement(using: &self.random)!
                self.node.disk.faults.stepsToCrash = Int.random(in: 0...steps, using: &self.random)
            }
            if try self.start() {
                self.check()
                if self.random.once(in: 4), try self.compare() { continue }
                try self.work(5 + Int(self.random.next() % 40))
            }
            try self.crash()
            if !self.result.problems.isEmpty { return self.result }
        }
        self.disarm()
        guard try self.start() else { throw CrashTrialError("the node does not start") }
        self.check()
        try self.work(10)
        try self.drain()
        _ = try self.compare()
        try self.compareWithArchive()
        self.result.entries = self.replay.entries
        self.result.segmentsRetired = self.node.disk.retired.count
        self.result.files = self.node.files.counts
        for (outcome, _) in self.outcomes.values { self.result.outcomes[outcome, default: 0] += 1 }
        return self.result
    }

    // MARK: Starts and crashes

    /// - Returns: `true` if the node runs, or `false` if it crashed during the start.
    private func start() throws -> Bool {
        do {
            try self.node.start { try self.follow($0) }
        } catch {
            guard self.node.disk.isCrashed, !(error is CrashTrialError) else { throw error }
            self.result.crashesWhileStarting += 1
            return false
        }
        let count = self.isSerial ? 1 : 2
        for database in Self.databases {
            for _ in 0..<count { self.clients.append(Client(try self.node.session(database))) }
        }
        return true
    }

    /// Adds the durable entries of the opened log to the replay.
    private func follow(_ log: Log) throws {
        let status = log.status
        for (database, done) in self.node.files.unfinished
        where status.checkpoints[DatabaseKey(database)]?.intent ?? .zero <= done {
            throw CrashTrialError("the log has no intent record for pages that were written into \(database)")
        }
        guard status.lastIndex >= self.replayed else {
            throw CrashTrialError("the log ends at \(status.lastIndex), but was durable up to \(self.replayed)")
        }
        var index = max(status.firstIndex, self.replayed.next)
        var commands: [(LogIndex, [UInt8])] = []
        while index <= status.lastIndex {
            for entry in try log.entries(in: index...status.lastIndex, maximumSize: 4 << 20) {
                if entry.kind == .command { commands.append((entry.index, entry.data)) }
                index = entry.index.next
            }
        }
        let first = status.firstIndex
        try self.advance(self.committed.filter { $0.key < first }.sorted { $0.key < $1.key } + commands)
        self.replayed = status.lastIndex
        self.committed = [:]
    }

    /// Committed commands that the replay does not contain yet.
    private var committed: [LogIndex: [UInt8]] = [:]

    private func advance(_ commands: [(LogIndex, [UInt8])]) throws {
        for (index, command) in commands where index > self.replayed { try self.replay.apply(command) }
    }

    private func crash() throws {
        let replicator = self.node.replicator
        let killed = self.random.once(in: 4)
        self.isCrashing = true
        defer { self.isCrashing = false }
        try self.node.crash(killed: killed)
        self.committed.merge(replicator?.committed ?? [:]) { $1 }
        self.collect()
        if self.clients.contains(where: { $0.pending != nil }) {
            self.result.problems.append("a client got no response")
        }
        self.clients = []
        self.disarm()
        self.result.problems += self.node.files.violations
        self.result.crashes += 1
    }

    // MARK: Work

    private func collect() {
        for client in self.clients {
            guard let pending = client.pending, pending.response.now.isEnded else { continue }
            client.pending = nil
            pending.ended(pending.response.now.failure)
        }
    }

    private func waitForResponse() {
        if self.requestEnded.wait(timeout: .now() + 30) == .timedOut {
            self.result.problems.append("a client got no response")
        }
        self.collect()
    }

    private func work(_ count: Int) throws {
        for _ in 0..<count {
            if self.node.disk.isCrashed || !self.result.problems.isEmpty { return }
            self.collect()
            while !self.clients.contains(where: { $0.pending == nil }) {
                self.waitForResponse()
                if !self.result.problems.isEmpty { return }
            }
            let client = self.clients.filter { $0.pending == nil }.randomElement(using: &self.random)!
            try self.act(client)
            if self.isSerial { try self.drain() }
        }
        if self.random.once(in: 2) { try self.drain() }
    }

    /// Finishes all open transactions.
    private func drain() throws {
        while true {
            self.collect()
            for client in self.clients where client.pending == nil && client.isInTransaction {
                try client.rest.removeFirst()()
            }
            guard self.clients.contains(where: { $0.pending != nil }), self.result.problems.isEmpty else { return }
            self.waitForResponse()
        }
    }

    private func act(_ client: Client) throws {
        if client.isInTransaction { return try client.rest.removeFirst()() }
        let work = self.load.next()
        guard work.requests.count > 1 else {
            return try self.request(client, work.requests[0]) { [self] error in self.decide(client, work, error) }
        }
        for (position, sql) in work.requests.enumerated() {
            client.rest.append { [self] in
                try self.request(client, sql) { error in
                    if error != nil { client.rest = [] }
                    if error != nil || position == work.requests.count - 1 { self.decide(client, work, error) }
                }
            }
        }
        try client.rest.removeFirst()()
    }

    private func request(_ client: Client, _ sql: String, _ ended: @escaping (EngineError?) -> Void) throws {
        let response = CollectedResponse { [requestEnded] in requestEnded.signal() }
        client.pending = (try client.client.startExec(sql, response), ended)
    }

    private func decide(_ client: Client, _ work: CrashLoad.Work, _ error: EngineError?) {
        if let error, !self.isCrashing, !self.node.disk.isCrashed {
            self.result.problems.append("\(work.requests.joined(separator: "; ")) failed: \(error)")
        }
        guard let ticket = work.ticket else { return }
        var outcome = work.isRolledBack ? Outcome.dropped : .acknowledged
        // A crash can stop a request just as its commit is applied. That outcome binds like an acknowledgment.
        if let error, error.outcome == .committed {
            if work.isRolledBack { self.result.problems.append("ticket \(ticket): \(error)") }
        } else if let error {
            outcome = error.outcome == .notCommitted || work.isRolledBack ? .dropped : .unknown
        }
        self.outcomes[ticket] = (outcome, client.client.database)
    }

    // MARK: Checks

    private func check() {
        for database in Self.databases {
            do {
                let client = try self.node.session(database)
                defer { client.close() }
                try self.check(client)
            } catch {
                self.result.problems.append("\(database) cannot be read: \(error)")
            }
        }
    }

    private func check(_ client: SimulatedClient) throws {
        let database = client.database
        let exists = try client.query("SELECT 1 FROM sqlite_schema WHERE name = 'ledger'").count > 0
        let ledger = exists ? try client.query(CrashLoad.ledger) : []
        var present: Set<Int64> = []
        for row in ledger {
            guard case .integer(let ticket) = row[0] else { continue }
            present.insert(ticket)
            if row[1] != row[2] {
                self.result.problems.append("\(database): ticket \(ticket) has \(row[2]) parts, not \(row[1])")
            }
        }
        // With `peersCommit`, this node may have lost entries that its peers have. In a cluster, the peers would send
        // them again.
        for (ticket, (outcome, home)) in self.outcomes where home == database {
            if outcome == .acknowledged, !self.peersCommit, !present.contains(ticket) {
                self.result.problems.append("\(database): ticket \(ticket) was acknowledged but is missing")
            }
            if outcome == .dropped, present.contains(ticket) {
                self.result.problems.append("\(database): ticket \(ticket) was discarded but exists")
            }
        }
        if exists {
            for (sql, expected) in CrashLoad.invariants {
                let rows = try client.query(sql)
                if rows != [[expected]] { self.result.problems.append("\(database): \(sql): \(rows)") }
            }
        }
        let integrity = try client.query("PRAGMA integrity_check")
        if integrity != [[.text("ok")]] { self.result.problems.append("\(database): \(integrity)") }
    }

    /// Stops the node and compares its files with the replay.
    ///
    /// - Returns: `false` if the node had already crashed.
    private func compare() throws -> Bool {
        self.disarm()
        if self.node.disk.isCrashed { return false }
        if !self.clients.allSatisfy({ $0.pending == nil }) { try self.drain() }
        let replicator = self.node.replicator
        self.node.stop()
        self.collect()
        self.clients = []
        self.committed.merge(replicator?.committed ?? [:]) { $1 }
        let committed = self.committed.sorted { $0.key < $1.key }
        try self.advance(committed)
        if let last = committed.last { self.replayed = max(self.replayed, last.key) }
        self.committed = [:]
        if let differences = self.replay.differences(from: try self.node.files.contents()) {
            self.result.problems.append("the files differ from the replay: \(differences)")
        }
        self.result.problems += self.node.files.violations
        self.result.comparisons += 1
        return true
    }

    /// Cancels the planned crash.
    private func disarm() {
        self.node.disk.faults.stepsToCrash = nil
        self.node.files.faults.writesToCrash = nil
    }

    /// Replays the log together with all segments that were removed from it, and compares the files again.
    private func compareWithArchive() throws {
        let disk = SimulatedDisk(seed: 1)
        disk.files = self.node.disk.retired.merging(self.node.disk.files) { $1 }
        var configuration = LogConfiguration()
        configuration.segmentSize = 4096
        let log = try Log(fileSystem: disk, configuration: configuration)
        defer { log.close() }
        guard log.status.firstIndex == LogIndex(1) else {
            self.result.problems.append("the archived log begins at \(log.status.firstIndex), not at 1")
            return
        }
        var replay = NaiveReplay()
        try replay.apply(log)
        if let differences = replay.differences(from: try self.node.files.contents()) {
            self.result.problems.append("the files differ from the replay of the archive: \(differences)")
        }
    }
}

/// A violation that the trial finds while the node starts.
struct CrashTrialError: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}
