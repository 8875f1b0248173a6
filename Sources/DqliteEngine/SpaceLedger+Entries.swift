internal import CReplicaPager
package import DqliteRaft
internal import Synchronization

/// Reserves the space for entries before the log stores them, and so before the node acknowledges them (rule 21).
extension SpaceLedger {
    /// Decides what happens to an entry for which the disk has no space.
    package enum Urgency: Sendable {
        /// It waits, because its acknowledgment would promise the space.
        case ordinary
        /// It blocks the cluster, or a deletion that would make room. Once the log has nothing left to free, it stores
        /// the entry, and the checkpoints of the database wait instead.
        case overdue
        /// It is stored, because this node has proposed or acknowledged it.
        case certain
    }

    /// Reserves the growth of the files, and the spill files, for as many entries as possible.
    ///
    /// - Parameters:
    ///   - entries: The next entries of the log. They replace those that were passed with the same indexes.
    ///   - urgency: Returns the urgency of an entry.
    ///   - applied: The index up to which the stored entries are applied.
    ///   - mayWait: Whether the call may block on disk I/O.
    /// - Returns: The number of entries that the log may store, or `nil` if the call would have blocked.
    package func store(_ entries: [Entry], urgency: (Entry) -> Urgency, applied: LogIndex, mayWait: Bool) -> Int? {
        #if PlantedDefects
            if self.ignoresEntries.load(ordering: .relaxed) { return entries.count }
        #endif
        guard let first = entries.first else { return 0 }
        func store(in state: inout SpaceAccount) -> Int? {
            defer { self.publish(state) }
            state.truncate(after: first.index.previous)
            state.settle(through: applied)
            for (position, entry) in entries.enumerated() {
                guard let fits = self.store(entry, urgency(entry), mayWait: mayWait, in: &state) else {
                    return nil
                }
                guard fits else { return position }
                state.storedIndex = entry.index
            }
            return entries.count
        }
        if mayWait { return self.state.withLock { store(in: &$0) } }
        return self.state.withLockIfAvailable { store(in: &$0) } ?? nil
    }

    /// Records that the log ends at `index`.
    package func truncate(after index: LogIndex) {
        #if PlantedDefects
            if self.ignoresEntries.load(ordering: .relaxed) { return }
        #endif
        self.change { $0.truncate(after: index) }
    }

    /// Reserves the spill file's space for a part that is being applied.
    ///
    /// - Returns: `nil` if the part needs none, or has had it since it was stored. A node can apply an entry first.
    func reserveSpill(of part: Part, pages: Int, at index: LogIndex) throws(Shortage) -> Reservation? {
        let size = self.spill(of: part, pages: pages)
        guard size > 0, self.state.withLock({ index > $0.storedIndex || index <= $0.lastUnreservedSpill }) else {
            return nil
        }
        return try self.reserve(size)
    }

    /// Returns the bytes of a part that go to a spill file on a node that has not proposed it.
    func spill(of part: Part, pages: Int) -> Int {
        // The parts of a commit group differ by at most one page.
        part.count > 1 && (part.position + 1) * (pages + 1) > self.memoryPages ? pages * Int(RP_PAGE_SIZE) : 0
    }

    /// - Returns: Whether the space is reserved, or `nil` if the call would have blocked.
    private func store(_ entry: Entry, _ urgency: Urgency, mayWait: Bool, in state: inout SpaceAccount) -> Bool? {
        if entry.kind == .barrier { state.unfinishedGroups.removeAll() }
        guard let change = entry.sizeChange else { return true }
        let (key, part) = (change.database, change.part)
        var spill = self.spill(of: part, pages: change.pageCount)
        if spill > 0 || change.fileSize != nil, !self.node.skips(key) {
            if !mayWait, change.fileSize != nil, state[key] == nil { return nil }
            func need(_ state: borrowing SpaceAccount) -> (size: Int, file: SpaceAccount.File?) {
                guard let target = change.fileSize else { return (spill, nil) }
                let file = self.file(key, in: state)
                return (spill + file.growth(to: target), file)
            }
            var (size, file) = need(state)
            if urgency != .certain, state.measured == nil || !state.fits(size) {
                // Somebody may just have freed space.
                guard mayWait else { return nil }
                self.measure(&state)
                (size, file) = need(state)
                if !state.fits(size) {
                    guard state.mayOverdraw(urgency) else { return false }
                    file?.isOverdrawn = true
                    if exchange(&spill, with: 0) > 0 { state.lastUnreservedSpill = entry.index }
                }
            }
            state.add(
                SpaceAccount.Need(index: entry.index, database: key, target: change.fileSize, spill: spill), file: file)
        }
        if !part.isLast, change.pageCount > 0 {
            if part.isFirst || state.unfinishedGroups[key] == nil { state.unfinishedGroups[key] = entry.index }
        } else if !state.unfinishedGroups.isEmpty {
            state.unfinishedGroups[key] = nil
        }
        return true
    }
}

extension Entry {
    /// The effect of a command on the size of its database, or `nil` for any other entry. The size of the file is `nil`
    /// if the command lacks page 1 (rule 9).
    fileprivate var sizeChange: (database: DatabaseKey, part: Part, pageCount: Int, fileSize: Int?)? {
        guard self.kind == .command else { return nil }
        return self.data.withUnsafeBytes { bytes in
            guard let frames = try? FramesView(bytes) else { return nil }
            let pages = frames.header.map { UnsafeRawPointer($0 + 28).loadUnaligned(as: UInt32.self).bigEndian }
            let size = pages.map { Database.fileSize(pages: Int($0)) }
            return (DatabaseKey(frames.database), frames.part, frames.pages.count, size)
        }
    }
}
