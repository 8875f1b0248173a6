internal import DqliteFiles
package import DqliteRaft
internal import DqliteThreads

/// The durable log of a node: its entries, its term and vote, and the checkpoint progress of its databases.
///
/// A dedicated thread writes and syncs all records. Records that arrive during a sync share the next one. The thread
/// calls completions in order. A completion must not block or write to the log, because a write may have to wait for
/// that same thread. If the log is closed or cannot save a term, the remaining completions run on the calling thread.
///
/// You can call all methods from any thread. However, only one thread at a time may append entries or truncate the
/// tail, because it must know the last entry. After a failed write or sync, the log can still be read, but methods that
/// write throw ``LogError/failed(_:)``. The log stops in the same way if it finds damage; see ``damage``.
package final class Log: Sendable {
    private struct State: Sendable {
        var machine: LogMachine
        var worker: LogWorker?
        var files: [UInt64: any LogFile]
        var isStopped = false
        /// Whether the log was released without being closed. It must then write nothing.
        var isAbandoned = false
        var damageHandler: (@Sendable (LogError) -> Void)?
        var mayAllocate: @Sendable (Int) -> Bool = { _ in true }
        var syncObserver: (@Sendable (Duration) -> Void)?
    }

    /// The state of a log at one point in time.
    package struct Status: Hashable, Sendable {
        /// The index of the first entry. If the log is empty, the index of the next entry.
        package var firstIndex: LogIndex
        /// The index of the last entry. If the log is empty, the index before ``firstIndex``.
        package var lastIndex: LogIndex
        /// The term of the entry at ``lastIndex``.
        package var lastTerm: Term
        /// The index up to which all entries are synced.
        package var durableIndex: LogIndex
        /// The checkpoint progress of each database, by name. The newest changes may not be durable yet.
        package var checkpoints: [DatabaseKey: CheckpointProgress]
        /// The cluster configurations in the log's entries, and the newest one from before the first entry.
        package var configurations: [StoredConfiguration]
        /// The size of all segments in bytes.
        package var size: Int
    }

    private let state: Monitor<State>
    private let termFiles: Monitor<TermFiles>
    private let witnessWriter: WitnessWriter
    private let logScan = Monitor(LogScan())
    private let logID: UInt64

    /// The size of the torn write that was truncated when the log was opened, in bytes. Zero if there was none.
    package let tornBytes: Int
    /// The state that was saved before the log was opened, or `nil` if there is none.
    package let witnessState: WitnessState?

    /// Opens the log in a directory, or creates one there.
    ///
    /// - Throws: ``LogError/damaged(file:offset:reason:)`` if the files are damaged. In that case, the files are
    ///   unchanged.
    package convenience init(directory: String, configuration: LogConfiguration = LogConfiguration()) throws(LogError) {
        let fileSystem: LogDirectory
        do throws(FileError) {
            fileSystem = try LogDirectory(directory)
        } catch {
            // Only the log's own files can be damaged, and the parent directory is not among them.
            let isOwn = [directory, directory + "/lock"].contains(error.file)
            throw isOwn || error.isDiskFull ? LogError(reading: error) : .failed(error)
        }
        try self.init(fileSystem: fileSystem, configuration: configuration)
    }

    /// Opens the log in a file system, or creates one there.
    package init(
        fileSystem: any LogFileSystem, configuration: LogConfiguration = LogConfiguration()
    ) throws(LogError) {
        let recovered = try LogRecovery.open(
            fileSystem: fileSystem, configuration: configuration, newLogID: .random(in: 1...UInt64.max))
        let state = Monitor(State(machine: recovered.machine, worker: recovered.worker, files: recovered.files))
        self.state = state
        self.termFiles = Monitor(recovered.termFiles)
        self.witnessState = recovered.witnessFiles.state
        self.witnessWriter = WitnessWriter(recovered.witnessFiles)
        self.logID = recovered.machine.logID
        self.tornBytes = recovered.tornBytes
        guard startThread({ Self.run(state) }) else { throw .failed(.noThread) }
    }

    /// Reads the log in a directory without changing the directory. No other log may use it at the same time.
    package static func content(ofDirectory path: String) throws(LogError) -> LogContent {
        let fileSystem: LogDirectory
        do throws(FileError) {
            fileSystem = try LogDirectory(reading: path)
        } catch {
            throw .failed(error)
        }
        return try LogRecovery.content(of: fileSystem)
    }

    /// Stops the log's thread without writing the queued records, like a crash. Their completions are never called.
    deinit {
        self.state.withLock { state in
            _ = state.machine.stop(.closed)
            state.isStopped = true
            state.isAbandoned = true
        }
        self.state.wake()
    }

    private static func run(_ monitor: Monitor<State>) {
        while true {
            let next = monitor.wait { state -> (LogMachine.Action, LogWorker)?? in
                if state.isStopped || state.machine.damage != nil { return .some(nil) }
                guard let worker = state.worker, let action = state.machine.nextAction() else { return nil }
                return (action, worker)
            }
            guard let (action, current) = next else { break }
            var worker = current
            let start = ContinuousClock.now
            let result = worker.result(of: action) { size in
                monitor.withLock { $0.machine.isDesperate ? nil : $0.mayAllocate }?(size) ?? true
            }
            if case .write = action { monitor.withLock { $0.syncObserver }?(.now - start) }
            let outcomes = monitor.withLock { state in
                switch action {
                case .begin(let segment, _): state.files[segment.number] = worker.file
                case .retire(let number): state.files[number] = nil
                case .prepareSpare, .removeSpare, .write, .saveManifest: break
                }
                state.worker = worker
                return state.machine.finished(result)
            }
            monitor.wake()
            for outcome in outcomes { outcome.completion(outcome.result) }
        }
        Self.finish(monitor)
        monitor.withLock { $0.worker = nil }
        monitor.wake()
    }

    /// Saves the manifest for the last time, and reports damage. With this manifest, the next start notices if the
    /// files lack anything that was durable.
    private static func finish(_ monitor: Monitor<State>) {
        var last = monitor.withLock { $0 }
        guard !last.isAbandoned else { return }
        // After a failed sync, nothing is synced again. If the manifest cannot be saved, the older one remains valid.
        if last.machine.failure == .closed || last.machine.damage != nil {
            _ = last.worker?.result(of: .saveManifest(last.machine.manifest))
        }
        guard let damage = last.machine.damage else { return }
        let (outcomes, handler) = monitor.withLock { state in
            defer { state.damageHandler = nil }
            return (state.machine.stop(damage), state.damageHandler)
        }
        for outcome in outcomes { outcome.completion(outcome.result) }
        handler?(damage)
    }

    /// Waits until all accepted records are durable, writes a mark record that proves this, and stops the log's thread.
    package func close() {
        self.witnessWriter.close()
        try? self.submitAndWait(Record(.mark))
        let outcomes = self.state.withLock { state in
            state.isStopped = true
            return state.machine.stop(.closed)
        }
        self.state.wake()
        for outcome in outcomes { outcome.completion(outcome.result) }
        self.state.wait { $0.worker == nil ? () : nil }
        self.state.withLock { $0.files = [:] }
    }

    // MARK: Term and vote

    /// The durable term and vote.
    package var hardState: HardState { self.termFiles.withLock { $0.state } }

    /// Saves the term and vote, which are durable when this method returns. The term must not decrease, and the vote
    /// must not change within a term.
    package func save(_ hardState: HardState) throws(LogError) {
        if let failure = self.state.withLock({ $0.machine.failure }) { throw failure }
        try self.termFiles.withLock { (files) throws(LogError) in
            precondition(hardState.term >= files.state.term, "the term must not decrease")
            precondition(
                hardState.term > files.state.term || files.state.vote == nil || hardState.vote == files.state.vote,
                "the vote must not change within a term")
            do throws(FileError) {
                try files.save(hardState)
            } catch {
                self.stop(.failed(error))
                throw .failed(error)
            }
        }
        self.state.withLock { $0.machine.hardState = hardState }
    }

    /// Begins to save a state on another thread, which calls `completion`. An error does not stop the log.
    package func save(_ state: WitnessState, completion: @escaping @Sendable (LogError?) -> Void) {
        self.witnessWriter.save(state, completion: completion)
    }

    private func stop(_ error: LogError) {
        let outcomes = self.state.withLock { $0.machine.stop(error) }
        self.state.wake()
        for outcome in outcomes { outcome.completion(outcome.result) }
    }

    // MARK: Writing

    /// Appends entries after the last one.
    ///
    /// When this method returns, the entries can be read, and their disk space is allocated, but they may not be
    /// durable yet. The log allocates space ahead of time. If that is not enough, this method waits for more.
    ///
    /// - Parameters:
    ///   - entries: At least one entry. Their terms must not decrease or exceed the term of the saved ``hardState``.
    ///   - completion: Receives the index of the last entry when all entries up to it are durable, except those that
    ///     were truncated after this call. After a failure, the entries may or may not be on disk.
    /// - Throws: An error such as ``LogError/noSpace(_:)`` or ``LogError/queueFull`` if the log rejects the entries. It
    ///   never writes them in that case.
    package func append(
        _ entries: [Entry], completion: @escaping @Sendable (Result<LogIndex, LogError>) -> Void
    ) throws(LogError) {
        precondition(!entries.isEmpty, "a batch must contain at least one entry")
        let record = Record(.entries(entries))
        try self.submit(completion) { Self.check(entries, follow: $0, record) }
    }

    /// Appends entries, and waits until they are durable. Otherwise works like ``append(_:completion:)``.
    package func appendAndWait(_ entries: [Entry]) throws(LogError) {
        precondition(!entries.isEmpty, "a batch must contain at least one entry")
        let record = Record(.entries(entries))
        try self.submitAndWait { Self.check(entries, follow: $0, record) }
    }

    private static func check(_ entries: [Entry], follow machine: borrowing LogMachine, _ record: Record) -> Record {
        var (index, term) = (machine.map.lastIndex, machine.map.lastTerm)
        for entry in entries {
            precondition(entry.index == index.next, "the indexes of entries must be consecutive")
            precondition(
                entry.term >= term && entry.term <= machine.hardState.term,
                "the terms of entries must not decrease or exceed the saved term")
            (index, term) = (entry.index, entry.term)
        }
        return record
    }

    /// Returns `true` if the log has disk space for a batch of entries. Otherwise, the log starts to allocate it, and
    /// ``prepare(_:)`` waits for it.
    ///
    /// - Parameter size: The size of the batch in bytes: 16 for each entry, plus its data.
    /// - Throws: An error such as ``LogError/noSpace(_:)`` if the log cannot allocate the space.
    package func isPrepared(for size: Int) throws(LogError) -> Bool {
        let size = Self.recordSize(ofBatch: size)
        // Usually, the space is already allocated, and the log's thread does not have to wake up.
        if self.state.withLock({ $0.machine.failure == nil && $0.machine.hasSpace(for: size) }) { return true }
        return try self.state.update { (state) throws(LogError) -> Bool? in try state.machine.prepare(size) }
    }

    /// Waits until the log has disk space for a batch of entries.
    ///
    /// - Parameter size: The size of the batch in bytes, as in ``isPrepared(for:)``.
    /// - Throws: An error such as ``LogError/noSpace(_:)`` if the log cannot allocate the space.
    package func prepare(_ size: Int) throws(LogError) {
        try self.state.update { (state) throws(LogError) -> Void? in
            try state.machine.prepare(Self.recordSize(ofBatch: size)) ? () : nil
        }
    }

    /// Like ``prepare(_:)``, but returns `false` if the log has no space after `duration`.
    package func prepare(_ size: Int, atMost duration: Duration) throws(LogError) -> Bool {
        let result = self.state.wait(atMost: duration) { state -> Result<Bool, LogError>? in
            let result = Result { () throws(LogError) in try state.machine.prepare(Self.recordSize(ofBatch: size)) }
            if case .success(false) = result { return nil }
            return result
        }
        return try result?.get() ?? false
    }

    /// Returns `true` if the log accepts a batch of entries without waiting for disk space.
    ///
    /// - Parameter size: The size of the batch in bytes, as in ``isPrepared(for:)``.
    package func hasSpace(for size: Int) -> Bool {
        self.state.withLock { $0.machine.hasSpace(for: Self.recordSize(ofBatch: size)) }
    }

    /// The space that is allocated and not used yet.
    package var space: LogSpace { self.state.withLock { $0.machine.space } }

    /// Returns how much disk space the log could free.
    ///
    /// - Parameter needed: The oldest entry that no checkpoint can release, or `nil` if there is none.
    package func footprint(needing needed: LogIndex?) -> LogFootprint {
        self.state.withLock { $0.machine.footprint(needing: needed) }
    }

    /// Removes the file that was allocated ahead, if the log can do without it. Does not wait for the result.
    package func releaseSpare() { if self.state.withLock({ $0.machine.releaseSpare() }) { self.state.wake() } }

    /// See ``LogConfiguration/deletionReserve``.
    package var deletionReserve: Int { self.state.withLock { $0.machine.configuration.deletionReserve } }

    /// Tries again to allocate space if that has failed. Does not wait for the result.
    package func retryAllocation() { if self.state.withLock({ $0.machine.retryAllocation() }) { self.state.wake() } }

    /// Sets a function that returns whether the log may take this many bytes of the disk. The log's thread calls it.
    package func limitAllocations(_ mayAllocate: @escaping @Sendable (Int) -> Bool) {
        self.state.withLock {
            $0.mayAllocate = mayAllocate
            $0.machine.awaitsAllocationLimit = false
        }
        self.state.wake()
    }

    /// Sets a function that learns how long each group of records took to write and sync. The log's thread calls it.
    package func observeSyncs(_ observer: @escaping @Sendable (Duration) -> Void) {
        self.state.withLock { $0.syncObserver = observer }
    }

    static func recordSize(ofBatch size: Int) -> Int { Record.headerSize + 24 + size }

    /// Removes all entries after `index`, which must be the index of an entry or the one before the first entry.
    /// Readers see the change immediately. It becomes durable no later than the next appended entries.
    package func truncateTail(after index: LogIndex) throws(LogError) {
        try self.submit(nil) { machine in
            guard let term = machine.map.term(of: index) else {
                preconditionFailure("the log must contain the entry before the truncated ones")
            }
            return Record(.cut(lastIndex: index, lastTerm: term))
        }
    }

    /// Removes all entries because a snapshot replaces them. The next entry follows `index`. If the log contains the
    /// entry at `index` with the same term, this method removes only the entries after it. The change is durable when
    /// this method returns.
    package func reset(to index: LogIndex, term: Term) throws(LogError) {
        try self.submitAndWait(Record(.cut(lastIndex: index, lastTerm: term)))
    }

    /// Saves the newest cluster configuration from before the first entry. It is durable when this method returns.
    package func save(_ configuration: StoredConfiguration) throws(LogError) {
        try self.submitAndWait(Record(.configuration(configuration)))
    }

    /// Records that a checkpoint is about to write pages of entries up to `index` to a database file. The record is
    /// durable when this method returns.
    ///
    /// - Parameters:
    ///   - digest: The digest of the database at `index`, or zero if it is not known.
    ///   - definitions: The encoded list of the definitions on which its schema depends at `index`.
    package func beginCheckpoint(
        of database: String, through index: LogIndex, digest: UInt64 = 0, definitions: [UInt8] = []
    ) throws(LogError) {
        try self.saveCheckpoint(of: database) { $0.begin(through: index, digest: digest, definitions: definitions) }
    }

    /// Records that a database file is synced and contains all entries up to `index`. The record is durable when this
    /// method returns.
    ///
    /// - Parameters:
    ///   - needsFile: See ``CheckpointProgress/needsFile``.
    ///   - digest: The digest of the database at `index`, or zero if it is not known.
    package func endCheckpoint(
        of database: String, at index: LogIndex, needsFile: Bool, digest: UInt64 = 0
    ) throws(LogError) {
        try self.saveCheckpoint(of: database) { $0.end(at: index, needsFile: needsFile, digest: digest) }
    }

    /// Removes the checkpoint progress of a database that no longer exists, once the log has no entries that the
    /// checkpoint includes. Does not wait for the disk.
    package func deletedDatabase(_ name: String) { self.state.withLock { $0.machine.deletedDatabase(name) } }

    /// Replaces the checkpoint progress of a database because a snapshot replaces its file. The record is durable when
    /// this method returns.
    ///
    /// - Parameter progress: The new progress. If both of its indexes are zero, the log forgets the database.
    package func saveCheckpoint(of database: String, _ progress: CheckpointProgress) throws(LogError) {
        try self.saveCheckpoint(of: database) { $0 = progress }
    }

    private func saveCheckpoint(of database: String, _ change: @escaping @Sendable (inout CheckpointProgress) -> Void)
        throws(LogError)
    {
        precondition(!database.utf8.contains(0), "the name of a database must not contain NUL")
        try self.submitAndWait { machine in
            var progress = machine.checkpoints[DatabaseKey(database)] ?? CheckpointProgress()
            change(&progress)
            return Record(.checkpoint(database: database, progress))
        }
    }

    private func submit(
        _ completion: LogMachine.Completion?, _ record: (borrowing LogMachine) -> Record
    ) throws(LogError) {
        try self.state.update { (state) throws(LogError) -> Void? in
            try state.machine.accept(record(state.machine), completion: completion) ? () : nil
        }
    }

    private func submitAndWait(_ record: (borrowing LogMachine) -> Record) throws(LogError) {
        let done = Monitor<Result<LogIndex, LogError>?>(nil)
        try self.submit(
            { result in
                done.withLock { $0 = result }
                done.wake()
            }, record)
        _ = try done.wait { $0 }.get()
    }

    private func submitAndWait(_ record: Record) throws(LogError) { try self.submitAndWait { _ in record } }

    /// Removes segments that are no longer needed. The log's thread deletes their files later, and a crash can restore
    /// some of them.
    package func truncateHead(_ retention: LogRetention) -> LogTruncation {
        defer { self.state.wake() }
        return self.state.withLock { $0.machine.truncateHead(retention) }
    }

    // MARK: Reading

    /// The current state of the log.
    package var status: Status { self.state.withLock { $0.machine.status } }

    /// The index of the first entry; see ``Status/firstIndex``.
    package var firstIndex: LogIndex { self.state.withLock { $0.machine.map.previousIndex.next } }

    /// The index of the last entry; see ``Status/lastIndex``.
    package var lastIndex: LogIndex { self.state.withLock { $0.machine.map.lastIndex } }

    /// The index up to which all entries are synced.
    package var durableIndex: LogIndex { self.state.withLock { $0.machine.durableIndex } }

    /// The error that stopped the log, or `nil` if the log works.
    package var failure: LogError? { self.state.withLock { $0.machine.failure } }

    /// Returns the term of the entry at `index`, which can also be the entry before the first one. Returns `nil` for
    /// any other index.
    package func term(of index: LogIndex) -> Term? { self.state.withLock { $0.machine.map.term(of: index) } }

    /// Returns at least one entry from the start of a range, but not necessarily the whole range. The entries may not
    /// be durable yet.
    ///
    /// If the entries are not in memory, this method reads them from disk on the calling thread.
    ///
    /// - Parameter maximumSize: The maximum size of the entries in bytes. The first entry is returned even if it is
    ///   larger.
    /// - Throws: ``LogError/notInLog(_:)`` if the log does not contain the first entry of the range, or
    ///   ``LogError/damaged(file:offset:reason:)``, which also stops the log.
    package func entries(in range: ClosedRange<LogIndex>, maximumSize: Int = 1 << 20) throws(LogError) -> [Entry] {
        enum Source {
            case memory([Entry])
            case disk(any LogFile, SegmentPart)
        }
        let source = try self.state.withLock { (state) throws(LogError) -> Source in
            let machine = state.machine
            guard range.lowerBound > machine.map.previousIndex, range.lowerBound <= machine.map.lastIndex else {
                throw .notInLog(range.lowerBound)
            }
            if let first = machine.recent.first, first <= range.lowerBound {
                return .memory(machine.recent.entries(in: range, maximumSize: maximumSize))
            }
            let part = machine.part(for: range)
            guard let file = state.files[part.segment] else { throw .closed }
            return .disk(file, part)
        }
        switch source {
        case .memory(let entries): return entries
        case .disk(let file, let part):
            do throws(LogError) {
                return try part.read(file, logID: self.logID, maximumSize: maximumSize)
            } catch {
                self.stop(ifDamage: error, in: part.segment)
                throw error
            }
        }
    }

    // MARK: Damage

    /// The damage that has stopped the log, or `nil` if the log works or has stopped for another reason.
    package var damage: LogError? { self.state.withLock { $0.machine.damage } }

    /// Sets a function that the log's thread calls once if damage stops the log. It must not block. If the log has
    /// already stopped because of damage, this method calls it.
    package func whenDamaged(_ handler: @escaping @Sendable (LogError) -> Void) {
        let damage = self.state.withLock { state in
            if state.machine.damage == nil { state.damageHandler = handler }
            return state.machine.damage
        }
        if let damage { handler(damage) }
    }

    /// Stops the log if an error reports damage. The log's thread calls the completions, because a reader may hold
    /// locks that they need.
    ///
    /// - Parameter segment: The segment in which the error occurred, if any.
    /// - Returns: `false` if the error does not matter, because the log has removed the segment in the meantime.
    @discardableResult
    private func stop(ifDamage error: LogError?, in segment: UInt64?) -> Bool {
        defer { self.state.wake() }
        return self.state.withLock { state in
            if let segment, segment < state.machine.segments[0].number { return false }
            if let error, error.isDamage { state.machine.fail(error) }
            return true
        }
    }

    /// Verifies the next synced records, and checks that all files still have their names and sizes. Blocks on disk
    /// I/O, but does not delay writes of records.
    ///
    /// - Parameters:
    ///   - maximumSize: The approximate number of bytes to verify. The method verifies at least one record.
    ///   - stopsAtDamage: Whether damage stops the log.
    /// - Returns: `true` if a pass over the log has ended. The next call starts another one.
    /// - Throws: ``LogError/damaged(file:offset:reason:)``, or the error that has already stopped the log.
    package func scan(maximumSize: Int, stopsAtDamage: Bool = true) throws(LogError) -> Bool {
        try self.scan(maximumSize: maximumSize) { _ in stopsAtDamage }
    }

    /// - Parameter stops: Returns whether damage stops the log. Its argument says whether the damage is in a segment
    ///   that the log no longer writes.
    package func scan(maximumSize: Int, stops: (_ isOld: Bool) -> Bool) throws(LogError) -> Bool {
        let (parts, manifest) = try self.state.withLock { (state) throws(LogError) -> ([LogScan.Part], [any LogFile]) in
            if let failure = state.machine.failure { throw failure }
            let parts = state.machine.segmentsOnDisk.map { segment in
                let isNewest = segment.number == state.machine.newestSegmentOnDisk
                return LogScan.Part(
                    segment: segment.number, file: state.files[segment.number]!,
                    end: isNewest ? state.machine.durableEnd : segment.end)
            }
            return (parts, state.worker?.manifest.map { Array($0.files.values) } ?? [])
        }
        var segment: UInt64?
        do throws(LogError) {
            try self.termFiles.withLock { (files) throws(LogError) in
                // A failed save leaves different contents in the files.
                if let failure = self.failure { throw failure }
                try files.files.verify()
            }
            for file in manifest { try LogScan.checkPlace(of: file) }
            for part in parts {
                segment = part.segment
                try LogScan.checkPlace(of: part.file)
            }
            return try self.logScan.withLock { (scan) throws(LogError) -> Bool in
                defer { segment = scan.segment }
                return try scan.advance(over: parts, logID: self.logID, maximumSize: maximumSize)
            }
        } catch {
            let isOld = parts.dropLast().contains { $0.segment == segment }
            guard self.stop(ifDamage: stops(isOld) ? error : nil, in: segment) else { return false }
            throw error
        }
    }
}
