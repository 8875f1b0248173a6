import DqliteLog
import DqliteRaft

/// A node's log, which the node writes and Raft reads.
///
/// `@unchecked Sendable`: A simulation runs one event at a time.
final class NodeLog: RaftLogReader, @unchecked Sendable {
    var log: SteppedLog
    /// Returns `true` to simulate a read from disk that has not finished yet.
    var isSlow: () -> Bool = { false }
    /// Called if the log cannot be read.
    var failed: (LogError) -> Void = { _ in }

    init(_ log: SteppedLog) { self.log = log }

    var firstIndex: LogIndex { self.log.firstIndex }
    var lastIndex: LogIndex { self.log.lastIndex }
    func term(at index: LogIndex) -> Term? { self.log.term(of: index) }

    func entries(in range: Range<LogIndex>, maximumSize: Int) -> [Entry] {
        guard range.lowerBound >= self.firstIndex, range.lowerBound <= self.lastIndex else { return [] }
        if self.log.isOnDiskOnly(range.lowerBound), self.isSlow() { return [] }
        do throws(LogError) {
            return try self.log.entries(
                in: range.lowerBound...range.upperBound.previous, maximumSize: maximumSize)
        } catch {
            self.failed(error)
            return []
        }
    }

    var configurations: [(index: LogIndex, configuration: Configuration)] {
        self.log.configurations.compactMap { stored in
            (try? Configuration(decoding: stored.data)).map { (stored.index, $0) }
        }
    }
}

extension SteppedLog {
    /// Returns the newest checkpoint record of a database.
    func checkpoint(of name: String = DatabaseFiles.database) -> CheckpointProgress {
        self.checkpoints[DatabaseKey(name)] ?? CheckpointProgress()
    }

    /// The index of the newest entry whose pages any file may contain.
    var newestIntent: LogIndex { self.checkpoints.values.map(\.intent).max() ?? .zero }

    /// Performs all pending actions.
    mutating func finishAll() throws(LogError) {
        while self.beginAction() { _ = self.finishAction() }
        if let failure = self.failure { throw failure }
    }

    /// Offers a write until the log accepts it, and makes it durable.
    mutating func offerNow(_ offer: (inout SteppedLog) throws(LogError) -> Bool) throws(LogError) {
        while !(try offer(&self)) {
            guard self.beginAction() else {
                preconditionFailure("the log rejects a write although it has nothing else to do")
            }
            _ = self.finishAction()
        }
        try self.finishAll()
    }
}
