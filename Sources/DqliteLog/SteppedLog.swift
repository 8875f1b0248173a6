internal import DqliteFiles
package import DqliteRaft
internal import Synchronization

/// A log without a thread, for simulations. The caller decides when each action starts and finishes.
///
/// It makes the same decisions and performs the same file operations as ``Log``. If a method that writes returns
/// `false`, the log has not accepted the record. Call the method again after the next action finishes.
package struct SteppedLog: Sendable {
    /// The outcome of an accepted record.
    package struct Outcome: Sendable {
        package var ticket: UInt64
        package var result: Result<LogIndex, LogError>
    }

    private final class Outcomes: Sendable {
        let list = Mutex<[Outcome]>([])
    }

    private var machine: LogMachine
    private var worker: LogWorker
    private var termFiles: TermFiles
    private var witnessFiles: WitnessFiles
    private var files: [UInt64: any LogFile]
    private var action: LogMachine.Action?
    private let outcomes = Outcomes()

    /// Opens the log in a file system, or creates one there.
    package init(
        fileSystem: any LogFileSystem, configuration: LogConfiguration, newLogID: UInt64
    ) throws(LogError) {
        let recovered = try LogRecovery.open(fileSystem: fileSystem, configuration: configuration, newLogID: newLogID)
        self.machine = recovered.machine
        self.worker = recovered.worker
        self.termFiles = recovered.termFiles
        self.witnessFiles = recovered.witnessFiles
        self.files = recovered.files
    }

    // MARK: Writing

    package var hardState: HardState { self.termFiles.state }

    /// Saves the term and vote, which are durable when this method returns.
    package mutating func save(_ hardState: HardState) throws(LogError) {
        if let failure = self.machine.failure { throw failure }
        do throws(FileError) {
            try self.termFiles.save(hardState)
        } catch {
            self.call(self.machine.stop(.failed(error)))
            throw .failed(error)
        }
        self.machine.hardState = hardState
    }

    package var witnessState: WitnessState? { self.witnessFiles.state }

    /// Saves a state, which is durable when this method returns. An error does not stop the log.
    package mutating func save(_ state: WitnessState) throws(LogError) {
        do throws(FileError) { try self.witnessFiles.save(state) } catch { throw .failed(error) }
    }

    /// Appends entries after the last one.
    package mutating func append(_ entries: [Entry], ticket: UInt64) throws(LogError) -> Bool {
        try self.accept(Record(.entries(entries)), ticket)
    }

    /// Removes all entries after `index`. If the log does not contain the entry at `index` with this term, removes all
    /// entries, and the next entry follows `index`.
    package mutating func truncate(after index: LogIndex, term: Term, ticket: UInt64) throws(LogError) -> Bool {
        try self.accept(Record(.cut(lastIndex: index, lastTerm: term)), ticket)
    }

    /// Saves the checkpoint progress of a database.
    package mutating func saveCheckpoint(
        of database: String, _ progress: CheckpointProgress, ticket: UInt64
    ) throws(LogError) -> Bool {
        try self.accept(Record(.checkpoint(database: database, progress)), ticket)
    }

    /// See ``Log/deletedDatabase(_:)``.
    package mutating func deletedDatabase(_ name: String) { self.machine.deletedDatabase(name) }

    /// Saves the newest cluster configuration from before the first entry.
    package mutating func save(_ configuration: StoredConfiguration, ticket: UInt64) throws(LogError) -> Bool {
        try self.accept(Record(.configuration(configuration)), ticket)
    }

    private mutating func accept(_ record: Record, _ ticket: UInt64) throws(LogError) -> Bool {
        try self.machine.accept(record) { [outcomes] result in
            outcomes.list.withLock { $0.append(Outcome(ticket: ticket, result: result)) }
        }
    }

    /// Returns `true` if the log has disk space for a batch of entries. Otherwise, the log starts to allocate it.
    ///
    /// - Parameter size: The size of the batch in bytes, as in ``Log/isPrepared(for:)``.
    package mutating func isPrepared(for size: Int) throws(LogError) -> Bool {
        try self.machine.prepare(Log.recordSize(ofBatch: size))
    }

    /// See ``Log/hasSpace(for:)``.
    package func hasSpace(for size: Int) -> Bool { self.machine.hasSpace(for: Log.recordSize(ofBatch: size)) }

    /// See ``Log/space``.
    package var space: LogSpace { self.machine.space }

    /// See ``Log/footprint(needing:)``.
    package func footprint(needing needed: LogIndex?) -> LogFootprint { self.machine.footprint(needing: needed) }

    /// See ``Log/releaseSpare()``.
    package mutating func releaseSpare() { _ = self.machine.releaseSpare() }

    /// See ``Log/retryAllocation()``.
    package mutating func retryAllocation() { _ = self.machine.retryAllocation() }

    /// Removes the segments that are no longer needed.
    package mutating func truncateHead(_ retention: LogRetention) -> LogTruncation {
        self.machine.truncateHead(retention)
    }

    // MARK: Actions

    /// Starts the next action. Returns `false` if there is none, another one is in progress, or the log has failed.
    package mutating func beginAction() -> Bool {
        guard let action = self.machine.nextAction() else { return false }
        self.action = action
        return true
    }

    /// Performs the action that was started.
    ///
    /// - Parameter mayAllocate: See ``Log/limitAllocations(_:)``.
    /// - Returns: The outcomes of records that are now durable or have failed.
    package mutating func finishAction(mayAllocate: (Int) -> Bool = { _ in true }) -> [Outcome] {
        guard let action = self.action else { preconditionFailure("no action was started") }
        self.action = nil
        let isDesperate = self.machine.isDesperate
        let result = self.worker.result(of: action) { isDesperate || mayAllocate($0) }
        switch action {
        case .begin(let segment, _): self.files[segment.number] = self.worker.file
        case .retire(let number): self.files[number] = nil
        case .prepareSpare, .removeSpare, .write, .saveManifest: break
        }
        self.call(self.machine.finished(result))
        return self.outcomes.list.withLock { list in
            defer { list = [] }
            return list
        }
    }

    private func call(_ outcomes: [LogMachine.Outcome]) {
        for outcome in outcomes { outcome.completion(outcome.result) }
    }

    /// The error that stopped the log, or `nil` if the log works.
    package var failure: LogError? { self.machine.failure }

    // MARK: Reading

    /// The current state of the log.
    package var status: Log.Status { self.machine.status }
    /// The index of the first entry. If the log is empty, the index of the next entry.
    package var firstIndex: LogIndex { self.machine.map.previousIndex.next }
    /// The index of the last entry. If the log is empty, the index before ``firstIndex``.
    package var lastIndex: LogIndex { self.machine.map.lastIndex }
    /// The index up to which all entries are synced.
    package var durableIndex: LogIndex { self.machine.durableIndex }
    /// The checkpoint progress of each database, by name.
    package var checkpoints: [DatabaseKey: CheckpointProgress] { self.machine.checkpoints }
    /// The cluster configurations in the log's entries, and the newest one from before the first entry.
    package var configurations: [StoredConfiguration] { self.machine.configurations.elements }

    /// Returns the term of the entry at `index`, which can also be the entry before the first one. Returns `nil` for
    /// any other index.
    package func term(of index: LogIndex) -> Term? { self.machine.map.term(of: index) }

    /// Returns `true` if reading the entry requires disk access.
    package func isOnDiskOnly(_ index: LogIndex) -> Bool { self.machine.recent.first.map { index < $0 } ?? true }

    /// Returns at least one entry from the start of a range, but not necessarily the whole range.
    package func entries(in range: ClosedRange<LogIndex>, maximumSize: Int) throws(LogError) -> [Entry] {
        guard range.lowerBound > self.machine.map.previousIndex, range.lowerBound <= self.lastIndex else {
            throw .notInLog(range.lowerBound)
        }
        if !self.isOnDiskOnly(range.lowerBound) {
            return self.machine.recent.entries(in: range, maximumSize: maximumSize)
        }
        let part = self.machine.part(for: range)
        guard let file = self.files[part.segment] else { throw .closed }
        return try part.read(file, logID: self.machine.logID, maximumSize: maximumSize)
    }
}
