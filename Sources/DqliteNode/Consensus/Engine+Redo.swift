import DqliteEngine
import DqliteLog
import DqliteRaft

extension Engine {
    /// Applies all entries up to an index that is known to be committed, because the database files may lack the pages
    /// of these entries. Blocks on disk I/O.
    func redo(_ log: Log, through last: LogIndex) throws {
        try log.forEachEntry(through: last) { try self.apply($0) }
        // Set the applied index even if the log does not contain entry `last`. Otherwise, a snapshot for another node
        // could start before the first entry of the log.
        self.skip(last)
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
