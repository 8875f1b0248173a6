package import DqliteEngine
import DqliteLog
package import DqliteRaft

extension Engine {
    /// Applies the entries up to `last` like ``redo(_:through:patience:)``, and finishes the recovery if it can. After
    /// a snapshot, the log may still lack entries that the files contain partially. The ``Applier`` then finishes it.
    package func recover(from log: any MemberLog, through last: LogIndex, patience: Duration = .seconds(3)) throws {
        let isRedone = try self.redo(log, through: last, patience: patience)
        if isRedone, self.recoveryTarget <= last { try self.finishRecovery() }
        self.reserveSpace(forEntriesOf: log, after: isRedone ? last : self.appliedIndex)
    }

    /// Reserves the space for the entries that the node may have acknowledged before it started (rule 21).
    private func reserveSpace(forEntriesOf log: any MemberLog, after applied: LogIndex) {
        var next = max(applied.next, log.firstIndex)
        // If the entries are damaged, the log stops and reports that itself.
        while next <= log.lastIndex, let entries = try? log.entries(in: next...log.lastIndex, maximumSize: 4 << 20),
            let last = entries.last
        {
            _ = self.space.store(entries, urgency: { _ in .certain }, applied: applied, mayWait: true)
            next = last.index.next
        }
        self.space.truncate(after: log.lastIndex)
    }

    /// Applies all entries up to an index that is known to be committed, because the database files may lack the pages
    /// of these entries. Blocks on disk I/O.
    ///
    /// - Parameter patience: How long to wait for one entry. After that, the node starts, so that it votes and reports
    ///   the problem.
    /// - Returns: `false` if an entry has to wait. The ``Applier`` then continues after ``appliedIndex``.
    @discardableResult
    func redo(_ log: any MemberLog, through last: LogIndex, patience: Duration = .seconds(3)) throws -> Bool {
        struct Postponed: Error {}
        do {
            try log.forEachEntry(through: last) { entry in
                let end = ContinuousClock.now + patience
                while let obstacle = try self.attempt(entry) {
                    // A node must not start with data that only a newer version can read (rule 43).
                    guard entry.isApplicable else { return try self.apply(entry) }
                    guard ContinuousClock.now < end else { throw Postponed() }
                    obstacle.wait()
                }
            }
        } catch is Postponed {
            return false
        }
        // Set the applied index even if the log does not contain entry `last`. Otherwise, a snapshot for another node
        // could start before the first entry of the log.
        self.skip(last)
        return true
    }
}

extension MemberLog {
    /// Calls `body` with all entries up to an index, in order. Blocks on disk I/O.
    func forEachEntry(through last: LogIndex, _ body: (Entry) throws -> Void) throws {
        var index = self.firstIndex
        while index <= last {
            for entry in try self.entries(in: index...last, maximumSize: 4 << 20) {
                try body(entry)
                index = entry.index.next
            }
        }
    }
}
