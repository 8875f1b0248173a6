import DqliteEngine
import DqliteLog
import DqliteRaft

extension Engine {
    /// How long redo waits for one entry. After that, the node starts, so that it votes and reports the problem.
    private static let redoPatience = Duration.seconds(3)

    /// Applies all entries up to an index that is known to be committed, because the database files may lack the pages
    /// of these entries. Blocks on disk I/O.
    ///
    /// - Returns: `false` if an entry has to wait. The ``Applier`` then continues after ``appliedIndex``.
    @discardableResult
    func redo(_ log: Log, through last: LogIndex) throws -> Bool {
        struct Postponed: Error {}
        do {
            try log.forEachEntry(through: last) { entry in
                let end = ContinuousClock.now + Self.redoPatience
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

extension Log {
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
