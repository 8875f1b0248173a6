import DqliteEngine
import DqliteRaft
import Foundation

/// Disk space (rule 21).
extension EngineDatabase {
    /// The bytes with which page 1 of every SQLite database begins.
    private static let magic = Array("SQLite format 3\0".utf8)

    func hastenCheckpoints(through index: LogIndex) { self.engine?.hastenCheckpoints(through: index) }

    /// Checks that the node has reserved the growth of the files for entries that its log has just accepted.
    func checkSpace(for entries: [Entry]) {
        guard let engine = self.engine, !self.host.isDamaged else { return }
        for entry in entries where entry.index > self.applied {
            // The pages of a command are at its end.
            let starts = stride(from: entry.data.count - self.pageSize, through: 0, by: -self.pageSize)
            guard let start = starts.first(where: { entry.data[$0...].starts(with: Self.magic) }),
                let key = entry.change?.database, engine.damage[key] == nil
            else { continue }
            let pages = entry.data[start + 28..<start + 32].reduce(0) { $0 << 8 | Int($1) }
            var status = stat()
            let size = stat(self.host.directory.database(key.name), &status) == 0 ? Int(status.st_size) : 0
            // Only the shared database never shrinks. The ledger sees a cut and the space that it frees a bit later.
            guard key.name == DatabaseFiles.database else { continue }
            if engine.space.promised < pages * self.pageSize - size {
                self.cluster.checks.report(
                    "node \(self.number) stores entry \(entry.index) without space for its pages")
            }
        }
    }
}
