package import DqliteLog
package import DqliteRaft

/// The calls of the driver and of snapshots to the log; see `Log`. The simulator's log has no thread.
package protocol MemberLog: AnyObject, Sendable {
    var status: Log.Status { get }
    var hardState: HardState { get }
    var witnessState: WitnessState? { get }
    var firstIndex: LogIndex { get }
    var lastIndex: LogIndex { get }
    var durableIndex: LogIndex { get }
    func term(of index: LogIndex) -> Term?
    func entries(in range: ClosedRange<LogIndex>, maximumSize: Int) throws(LogError) -> [Entry]
    func whenDamaged(_ handler: @escaping @Sendable (LogError) -> Void)

    var space: LogSpace { get }
    var deletionReserve: Int { get }
    func hasSpace(for size: Int) -> Bool
    func isPrepared(for size: Int) throws(LogError) -> Bool
    func prepare(_ size: Int, atMost duration: Duration) throws(LogError) -> Bool
    func footprint(needing needed: LogIndex?) -> LogFootprint
    func retryAllocation()
    func releaseSpare()
    func limitAllocations(_ mayAllocate: @escaping @Sendable (Int) -> Bool)

    /// Performs a step, which may block on disk I/O.
    ///
    /// - Parameter completion: Called with the number of a write whose entries are durable, or with an error if the log
    ///   has failed. It runs on the log's thread, or on a thread that is calling a method of the log.
    func perform(
        _ step: RaftStorage.Step, completion: @escaping @Sendable (Result<UInt64, LogError>) -> Void
    ) throws(LogError)
    /// Begins to save a state without blocking. `completion` may run on any thread, including the calling one.
    func save(_ state: WitnessState, completion: @escaping @Sendable (LogError?) -> Void)
    func truncateHead(_ retention: LogRetention) -> LogTruncation

    func beginCheckpoint(
        of database: String, through index: LogIndex, digest: UInt64, definitions: [UInt8]
    ) throws(LogError)
    func endCheckpoint(of database: String, at index: LogIndex, needsFile: Bool, digest: UInt64) throws(LogError)
    func deletedDatabase(_ name: String)

    func save(_ hardState: HardState) throws(LogError)
    func reset(to index: LogIndex, term: Term) throws(LogError)
    func save(_ configuration: StoredConfiguration) throws(LogError)
    func saveCheckpoint(of database: String, _ progress: CheckpointProgress) throws(LogError)
}

extension MemberLog {
    /// Returns `true` if the log accepts a step without blocking.
    func isPrompt(_ step: RaftStorage.Step) -> Bool {
        guard case .append = step else { return false }
        return self.hasSpace(for: step.size)
    }

    /// The state with which Raft starts. Entries up to the newest checkpoint intent are known to be committed, because
    /// only committed pages are written to database files.
    package var start: Raft.Start {
        get throws {
            let status = self.status
            let intent = status.checkpoints.values.map(\.intent).max() ?? .zero
            let applied = min(max(intent, status.firstIndex.previous), status.lastIndex)
            let configurations = try status.configurations.map { (index: $0.index, configuration: try $0.decoded()) }
            return Raft.Start(
                hardState: self.hardState, applied: applied, configurations: configurations,
                witnessState: self.witnessState)
        }
    }
}

extension Log: MemberLog {
    package func perform(
        _ step: RaftStorage.Step, completion: @escaping @Sendable (Result<UInt64, LogError>) -> Void
    ) throws(LogError) {
        switch step {
        case .save(let hardState): try self.save(hardState)
        case .truncate(let index): try self.truncateTail(after: index)
        case .append(let entries, let write):
            try self.append(entries) { result in
                switch result {
                case .success: if let write { completion(.success(write)) }
                case .failure(let error): completion(.failure(error))
                }
            }
        }
    }
}

/// Lets Raft read entries from the log.
struct LogReader: RaftLogReader {
    let log: any MemberLog

    var firstIndex: LogIndex { self.log.firstIndex }
    var lastIndex: LogIndex { self.log.lastIndex }

    func term(at index: LogIndex) -> Term? { self.log.term(of: index) }

    func entries(in range: Range<LogIndex>, maximumSize: Int) -> [Entry] {
        var (found, next, room) = ([Entry](), range.lowerBound, maximumSize)
        // The log reads only a small part of a segment at a time. If that is damaged, it stops and reports that itself.
        while next < range.upperBound, found.isEmpty || room > 0,
            let part = try? self.log.entries(in: next...range.upperBound.previous, maximumSize: room), !part.isEmpty
        {
            for entry in part {
                room -= entry.size
                if room < 0, !found.isEmpty { return found }
                found.append(entry)
                next = entry.index.next
            }
        }
        return found
    }
}
