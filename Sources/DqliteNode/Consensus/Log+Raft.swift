import DqliteLog
import DqliteRaft

extension Log {
    /// Returns `true` if the log accepts a step without blocking.
    func isPrompt(_ step: RaftStorage.Step) -> Bool {
        guard case .append(let entries, _) = step else { return false }
        return self.hasSpace(for: entries.reduce(0) { $0 + $1.data.count + 16 })
    }

    /// Performs a step, which may block on disk I/O.
    ///
    /// - Parameter completion: Called with the number of a write whose entries are durable, or with an error if the log
    ///   has failed. It runs on the log's thread, or on a thread that is calling a method of the log.
    func perform(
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
    let log: Log

    var firstIndex: LogIndex { self.log.firstIndex }
    var lastIndex: LogIndex { self.log.lastIndex }

    func term(at index: LogIndex) -> Term? { self.log.term(of: index) }

    func entries(in range: Range<LogIndex>, maximumSize: Int) -> [Entry] {
        guard !range.isEmpty else { return [] }
        // If the entries are damaged, the log stops and reports that itself.
        return (try? self.log.entries(in: range.lowerBound...range.upperBound.previous, maximumSize: maximumSize)) ?? []
    }
}
