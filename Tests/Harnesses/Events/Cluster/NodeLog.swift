import DqliteLog
import DqliteNode
import DqliteRaft
import TestSupport

/// A node's log, whose thread is replaced by events of the simulation.
///
/// The driver must not block while it has its lock. If a real log would block it, this one reports a full queue, and
/// later lets the driver try again.
///
/// `@unchecked Sendable`: A simulation runs one event at a time.
final class NodeLog: MemberLog, @unchecked Sendable {
    /// Offers a record to the log, and returns `true` if the log has accepted it.
    typealias Offer = (inout SteppedLog, _ ticket: UInt64) throws(LogError) -> Bool
    typealias Completion = (Result<Void, LogError>) -> Void

    unowned var node: Node!
    private(set) var log: SteppedLog
    /// The last error of a method that waits for the disk.
    private(set) var lastError: (any Error)?
    private var lastTicket: UInt64 = 0
    private var completions: [UInt64: Completion] = [:]
    private var offers: [(offer: Offer, completion: Completion)] = []
    /// The last term and vote that the driver has saved.
    private var saved: HardState?
    private var retry: (() -> Void)?
    private var damageHandler: ((LogError) -> Void)?

    init(on host: Host, configuration: LogConfiguration) throws(LogError) {
        self.log = try SteppedLog(
            fileSystem: host.logDisk, configuration: configuration, newLogID: UInt64(host.index) + 7)
    }

    private var cluster: Cluster { self.node.cluster }

    func end() { (self.completions, self.offers, self.retry) = ([:], [], nil) }

    /// Passes waiting records to the log, and starts its next action.
    func pump() {
        while let (offer, completion) = self.offers.first {
            let result = Result { () throws(LogError) in try self.accept(offer, completion) }
            if case .success(false) = result { break }
            self.offers.removeFirst()
            if case .failure(let error) = result { completion(.failure(error)) }
        }
        guard !self.node.isBusy(.log), self.log.beginAction() else { return }
        self.node.work(on: .log) {
            self.log.finishAction()
        } then: { outcomes in
            self.cluster.checks.copies.record(self.log, of: self.node.id)
            for outcome in outcomes {
                self.completions.removeValue(forKey: outcome.ticket)?(outcome.result.map { _ in })
            }
            self.retry.take()?()
        }
    }

    private func accept(_ offer: Offer, _ completion: Completion?) throws(LogError) -> Bool {
        guard try offer(&self.log, self.lastTicket + 1) else { return false }
        self.lastTicket += 1
        self.completions[self.lastTicket] = completion
        return true
    }

    // MARK: Reading

    var status: Log.Status { self.log.status }
    var hardState: HardState { self.log.hardState }
    var witnessState: WitnessState? { self.log.witnessState }
    var firstIndex: LogIndex { self.log.firstIndex }
    var lastIndex: LogIndex { self.log.lastIndex }
    var durableIndex: LogIndex { self.log.durableIndex }
    func term(of index: LogIndex) -> Term? { self.log.term(of: index) }
    func whenDamaged(_ handler: @escaping @Sendable (LogError) -> Void) { self.damageHandler = handler }

    func entries(in range: ClosedRange<LogIndex>, maximumSize: Int) throws(LogError) -> [Entry] {
        // Raft must cope with a read from the disk that has not finished yet. Redo waits for it.
        if self.log.isOnDiskOnly(range.lowerBound), self.node.host.node != nil, Fiber.current == nil,
            self.cluster.injectsFaults, self.cluster.random.once(in: 10)
        {
            return []
        }
        do throws(LogError) {
            return try self.log.entries(in: range, maximumSize: maximumSize)
        } catch {
            switch error {
            case .notInLog: break
            case .damaged where self.node.host.isDamaged: self.damageHandler.take()?(error)
            default: self.cluster.checks.report("node \(self.node.id) cannot read its log: \(error)")
            }
            throw error
        }
    }

    // MARK: Space

    var space: LogSpace { self.log.space }
    /// The log has a disk of its own, so it neither claims nor frees space of the databases.
    func footprint(needing needed: LogIndex?) -> LogFootprint { LogFootprint() }
    func limitAllocations(_ mayAllocate: @escaping @Sendable (Int) -> Bool) {}
    var deletionReserve: Int { self.node.plan.usesEngine ? self.node.plan.log.deletionReserve : 0 }
    func hasSpace(for size: Int) -> Bool { self.log.hasSpace(for: size) }
    func isPrepared(for size: Int) throws(LogError) -> Bool { try self.log.isPrepared(for: size) }
    func prepare(_ size: Int, atMost duration: Duration) throws(LogError) -> Bool { try self.isPrepared(for: size) }
    func retryAllocation() { self.log.retryAllocation() }
    func truncateHead(_ retention: LogRetention) -> LogTruncation { self.log.truncateHead(retention) }

    func releaseSpare() {
        self.cluster.checks.count("waits for the growth of files")
        self.log.releaseSpare()
    }

    // MARK: Writes of the driver

    func perform(
        _ step: RaftStorage.Step, completion: @escaping @Sendable (Result<UInt64, LogError>) -> Void
    ) throws(LogError) {
        if self.node.isAlive, try self.accepts(step, completion) { return }
        // No write has the number zero.
        self.retry = { completion(.success(0)) }
        throw .queueFull
    }

    func save(_ state: WitnessState, completion: @escaping @Sendable (LogError?) -> Void) {
        func save() -> LogError? {
            do throws(LogError) { try self.log.save(state) } catch { return error }
            return nil
        }
        if self.node.isAlive {
            self.node.work(on: .witness, save, then: completion)
        } else if self.node.endsCleanly {
            completion(save())
        }
    }

    private func accepts(
        _ step: RaftStorage.Step, _ completion: @escaping (Result<UInt64, LogError>) -> Void
    ) throws(LogError) -> Bool {
        switch step {
        case .save(let hardState):
            if let failure = self.log.failure { throw failure }
            if hardState == self.saved || hardState.term < self.hardState.term { return true }
            if self.node.isBusy(.term) { return false }
            let forgets = self.cluster.defect == .forgetsVotes
            self.node.work(on: .term) {
                if !forgets { try? self.log.save(hardState) }
            } then: {
                self.saved = hardState
                completion(.success(0))
            }
            return false
        case .truncate(let index):
            guard let term = self.term(of: index) else {
                self.cluster.checks.report("node \(self.node.id) must truncate its log to missing entry \(index)")
                return false
            }
            return try self.accept(
                { (log, ticket) throws(LogError) in try log.truncate(after: index, term: term, ticket: ticket) }, nil)
        case .append(let entries, let write):
            let before = self.term(of: entries[0].index.previous)
            let offer: Offer = { (log, ticket) throws(LogError) in try log.append(entries, ticket: ticket) }
            let isAccepted = try self.accept(offer) { result in completion(result.map { write ?? 0 }) }
            guard isAccepted else { return false }
            self.cluster.checks.wrote(entries, termBefore: before)
            (self.node.database as? EngineDatabase)?.checkSpace(for: entries)
            return true
        }
    }

    // MARK: Writes that wait for the disk

    func submit(_ offer: @escaping Offer, completion: @escaping Completion) { self.offers.append((offer, completion)) }

    /// Makes a record durable. This takes simulated time on a fiber, and none while the node starts.
    private func submitAndWait(_ offer: @escaping Offer) throws(LogError) {
        try self.waiting { () throws(LogError) in
            guard let fiber = Fiber.current else {
                return try self.log.offerNow { (log) throws(LogError) in try offer(&log, 0) }
            }
            // A canceled checkpoint must not stop the node.
            try (fiber.wait { self.submit(offer, completion: $0) } ?? .failure(.queueFull)).get()
        }
    }

    private func waiting(_ body: () throws(LogError) -> Void) throws(LogError) {
        do throws(LogError) {
            try body()
        } catch {
            self.lastError = error
            if let installer = self.node.installer, installer === Fiber.current { self.node.fail("\(error)") }
            throw error
        }
    }

    private func saveCheckpoint(of name: String, _ change: @escaping (inout CheckpointProgress) -> Void)
        throws(LogError)
    {
        try self.submitAndWait { (log, ticket) throws(LogError) in
            var progress = log.checkpoint(of: name)
            change(&progress)
            return try log.saveCheckpoint(of: name, progress, ticket: ticket)
        }
    }

    func beginCheckpoint(
        of name: String, through index: LogIndex, digest: UInt64, definitions: [UInt8]
    ) throws(LogError) {
        try self.saveCheckpoint(of: name) { $0.begin(through: index, digest: digest, definitions: definitions) }
    }

    func endCheckpoint(of name: String, at index: LogIndex, needsFile: Bool, digest: UInt64) throws(LogError) {
        (self.node.database as? EngineDatabase)?.checkFile(name, afterCheckpointAt: index)
        try self.saveCheckpoint(of: name) { $0.end(at: index, needsFile: needsFile, digest: digest) }
    }

    func deletedDatabase(_ name: String) {
        if (self.node.database as? EngineDatabase)?.removeFile(name) == true { self.log.deletedDatabase(name) }
    }

    func save(_ hardState: HardState) throws(LogError) {
        try self.waiting { () throws(LogError) in try self.log.save(hardState) }
    }

    func reset(to index: LogIndex, term: Term) throws(LogError) {
        self.cluster.checks.installing(at: index, term: term, on: self.node.id)
        self.node.host.installs(through: index)
        try self.submitAndWait { (log, ticket) throws(LogError) in
            try log.truncate(after: index, term: term, ticket: ticket)
        }
    }

    func save(_ configuration: StoredConfiguration) throws(LogError) {
        try self.submitAndWait { (log, ticket) throws(LogError) in try log.save(configuration, ticket: ticket) }
    }

    func saveCheckpoint(of name: String, _ progress: CheckpointProgress) throws(LogError) {
        self.node.host.installs(through: progress.intent)
        try self.saveCheckpoint(of: name) { $0 = progress }
    }
}

extension SteppedLog {
    /// Returns the newest checkpoint record of a database.
    func checkpoint(of name: String = DatabaseFiles.database) -> CheckpointProgress {
        self.checkpoints[DatabaseKey(name)] ?? CheckpointProgress()
    }

    /// The index of the newest entry whose pages any file may contain.
    var newestIntent: LogIndex { self.checkpoints.values.map(\.intent).max() ?? .zero }

    /// Offers a write until the log accepts it, and makes it durable.
    mutating func offerNow(_ offer: (inout SteppedLog) throws(LogError) -> Bool) throws(LogError) {
        while !(try offer(&self)) {
            guard self.beginAction() else { preconditionFailure("an idle log rejects a write") }
            _ = self.finishAction()
        }
        while self.beginAction() { _ = self.finishAction() }
        if let failure = self.failure { throw failure }
    }
}
