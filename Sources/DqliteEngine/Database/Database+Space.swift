internal import CReplicaPager
internal import DqliteProtocol
package import DqliteRaft
internal import Synchronization

/// The space that a database has claimed in the ``SpaceLedger``.
struct SpaceClaim {
    /// The size of the database after the newest commit group that is proposed or applied.
    var pages = 0
    /// The space in the log for the parts of a large group that are not proposed yet.
    var log: SpaceLedger.Reservation?
    /// The time since which groups have waited for the log to free space.
    var waitingSince: Instant?
}

/// Reserves disk space for groups (rule 21).
extension Database {
    /// How long a group waits for the log to free space.
    private static let reclaimingLimit = Duration.seconds(2)

    /// Returns the size in bytes that a file must reach. That of a deleted database disappears instead.
    static func fileSize(pages: Int) -> Int { pages > 1 ? pages * Int(RP_PAGE_SIZE) : 0 }

    /// Throws an error unless this node has space for a group, both in the log and in the file. The log itself
    /// allocates the space for a small one.
    func reserveSpace(for group: CommitGroup) throws(ProposalRejection) {
        let (configuration, pages) = (self.parts.configuration, group.commitSize)
        // A deletion leaves a single page.
        guard pages > 1 else { return self.recordSize(pages) }
        #if PlantedDefects
            if configuration.defects.contains(.reservesNoSpace) {
                let size = 2 * group.pageCount * Int(RP_PAGE_SIZE)
                guard size > self.parts.space.available ?? .max else { return }
            }
        #endif
        // The checkpoints are failing, so more pages would halt the lane. The database could then not even be deleted.
        if self.state.withLock({ $0.checkpoint.isFailing }),
            self.pager.statistics.memory >= configuration.hardMemoryLimit
        {
            throw .noSpace("too many pages wait for \(self.path), which the node cannot write")
        }
        let (size, isLarge) = (group.pageCount * Int(RP_PAGE_SIZE), group.pageCount > configuration.memoryPages)
        try self.claim.withLock { claim throws(ProposalRejection) in
            guard pages != claim.pages || isLarge else { return }
            do throws(SpaceLedger.Shortage) {
                claim.log = try self.parts.space.reserve(
                    file: DatabaseKey(self.name), size: Self.fileSize(pages: pages), logSize: isLarge ? size : 0)
                claim.pages = pages
                claim.waitingSince = nil
            } catch {
                let now = self.parts.clock.now
                claim.waitingSince = error.isTemporary ? claim.waitingSince ?? now : nil
                if let since = claim.waitingSince, now - since < Self.reclaimingLimit { throw .queueFull }
                throw .noSpace(error.text(for: "the transaction"))
            }
        }
    }

    /// Returns the space that a follower needs for a part of a group.
    func demand(of part: Part, of group: CommitGroup) -> SpaceDemand {
        let (configuration, pageSize) = (self.parts.configuration, Int(RP_PAGE_SIZE))
        #if PlantedDefects
            if configuration.defects.contains(.reservesNoSpace) { return SpaceDemand() }
        #endif
        // This also counts the growth by a group in flight, which has its own demand. At worst, this group then waits
        // until that one is committed.
        let committed = self.exists ? Self.fileSize(pages: Int(self.pager.statistics.pages)) : 0
        let growth = max(0, Self.fileSize(pages: group.commitSize) - committed)
        let spill = self.parts.space.spill(of: part, pages: (group.pageCount + part.count - 1) / part.count)
        let spilled = max(0, group.pageCount - configuration.memoryPages) * pageSize
        // The log can remove no part before the last one has arrived.
        let pinned = part.count > 1 && growth + spilled > 0 ? group.pageCount * pageSize : 0
        let total = part.isFirst ? growth + (part.count > 1 ? spilled : 0) + pinned : 0
        #if PlantedDefects
            if configuration.defects.contains(.reservesOnlyWhenApplied) {
                // Only the growth of this group alone is compared with the reports.
                return SpaceDemand(total: part.isFirst ? growth : 0)
            }
        #endif
        return SpaceDemand(entry: spill + (part.isLast ? growth : 0), total: total)
    }

    /// Records that the log has accepted a part of a group.
    func usedLog(_ size: Int, isLast: Bool) { self.claim.withLock { $0.log?.release(isLast ? .max : size) } }

    /// Reduces the claim to what the committed view needs, unless a group may still be committed.
    func releaseUnusedSpace() {
        self.claim.withLock { claim in
            guard self.state.withLock({ $0.inFlight == 0 && $0.held == nil }) else { return }
            claim.log = nil
            self.record(self.exists ? Int(self.pager.statistics.pages) : 0, at: nil, in: &claim)
        }
    }

    /// Records the size of the database in pages, whether or not the disk has the space.
    ///
    /// - Parameter index: The applied entry that has set the size, if any.
    func recordSize(_ pages: Int, at index: LogIndex? = nil) {
        self.claim.withLock { self.record(pages, at: index, in: &$0) }
    }

    private func record(_ pages: Int, at index: LogIndex?, in claim: inout SpaceClaim) {
        #if PlantedDefects
            if self.parts.configuration.defects.contains(.reservesNoSpace) { return }
        #endif
        guard exchange(&claim.pages, with: pages) != pages else { return }
        self.parts.space.record(file: DatabaseKey(self.name), size: Self.fileSize(pages: pages), at: index)
    }
}

extension Entry {
    /// Whether the entry deletes a database.
    package var isDeletion: Bool {
        self.kind == .command && self.data.count >= Int(RP_PAGE_SIZE) && Self.freesSpace(self.data)
    }

    /// Returns `true` if a command frees disk space, because it deletes a database, or has no pages and discards an
    /// unfinished group. The pages of a command are at its end.
    package static func freesSpace(_ command: [UInt8]) -> Bool {
        let pageSize = Int(RP_PAGE_SIZE)
        guard command.count >= pageSize else { return true }
        return command.count < 2 * pageSize
            && command.withUnsafeBufferPointer { rp_header_is_blank($0.baseAddress! + $0.count - pageSize) }
    }
}
