import DqliteEngine
import DqliteFiles
import DqliteLog
import DqliteRaft

/// Completes checkpoint records that do not say whether their files must exist. Earlier releases write such records,
/// and so does the installation of a snapshot.
extension Log {
    /// Returns the checkpoint progress with which the engine opens the files in a directory, and saves what was
    /// missing. Blocks on disk I/O.
    func checkpoints(ofFilesIn directory: String) throws -> [DatabaseKey: CheckpointProgress] {
        var checkpoints = self.status.checkpoints
        let separated = try self.separatedSpellings(in: directory)
        for key in Set(checkpoints.keys).union(separated.keys).sorted() {
            let recorded = checkpoints[key] ?? CheckpointProgress()
            if recorded.needsFile { continue }
            let file = try DatabaseFile(path: "\(directory)/\(key)")
            if !file.hasContent, try self.provesContent(of: key, at: recorded.done) {
                // The engine reports the loss. Save nothing, because the operator may still find the file.
                checkpoints[key]?.needsFile = true
                continue
            }
            var progress = separated[key] ?? recorded
            // Until the first checkpoint is done, the log has everything that the file contains.
            progress.needsFile = file.hasContent && (recorded.done > .zero || separated[key] != nil)
            if progress != recorded {
                checkpoints[key] = progress
                do throws(LogError) {
                    try self.saveCheckpoint(of: key.name, progress)
                } catch {
                    // A node must start even if its disk is full. The next start saves the record.
                    guard case .noSpace = error, separated[key] == nil else { throw error }
                }
            }
            if !file.exists { self.deletedDatabase(key.name) }
        }
        return checkpoints
    }

    /// Returns `true` if the log shows that a database had content at an index. A deletion is a transaction that leaves
    /// a blank page, and the last checkpoint of a deleted database has the index of that transaction.
    private func provesContent(of key: DatabaseKey, at index: LogIndex) throws -> Bool {
        let status = self.status
        if index == Self.importIndex, index < status.firstIndex { return true }
        guard index >= status.firstIndex, index <= status.lastIndex,
            let change = try self.entries(in: index...index, maximumSize: 1).first?.change
        else { return false }
        return change.database == key && change.part.isLast && !change.leavesBlank
    }

    /// Earlier releases kept one record for all Unicode forms of a name, so such a record can claim more than its file
    /// contains. For each of these databases, returns a progress with which redo applies all of its entries again.
    private func separatedSpellings(in directory: String) throws -> [DatabaseKey: CheckpointProgress] {
        let status = self.status
        let files = try Files.exists(directory) ? Files.names(in: directory) : []
        let keys = Set(status.checkpoints.keys).union(files.map { DatabaseKey($0) })
        var separated: [DatabaseKey: CheckpointProgress] = [:]
        for spellings in Dictionary(grouping: keys, by: \.name).values where spellings.count > 1 {
            let records = spellings.compactMap { status.checkpoints[$0] }
            // A higher intent comes from a snapshot, and needs entries that the log has not received yet.
            guard records.contains(where: { !$0.needsFile }), let intent = records.map(\.intent).max(),
                intent <= status.lastIndex
            else { continue }
            let start = status.firstIndex.previous
            for key in spellings { separated[key] = CheckpointProgress(intent: start, done: start) }
            try self.forEachEntry(through: intent) { entry in
                guard let change = entry.change, change.part.isLast, spellings.contains(change.database) else { return }
                separated[change.database]?.intent = entry.index
            }
        }
        return separated
    }
}
