internal import CReplicaPager
internal import DqliteProtocol
package import DqliteRaft
internal import Synchronization

/// The space that a database has claimed in the ``SpaceLedger``.
struct SpaceClaim {
    /// The size of the database after the newest batch that is proposed or applied.
    var pages = 0
    /// The space in the log for the parts of a large batch that are not proposed yet.
    var log: SpaceLedger.Reservation?
}

/// Reserves disk space for batches (rule 21).
extension Database {
    /// Throws an error unless this node and a majority have space for a batch, both in the log and in the file. The log
    /// itself allocates the space for a small one.
    func reserveSpace(for batch: Batch) throws(ProposalRejection) {
        let (configuration, pages) = (self.parts.configuration, batch.commitSize)
        // A deletion leaves a single page.
        guard pages > 1 else { return self.recordSize(pages) }
        #if PlantedDefects
            if configuration.defects.contains(.reservesNoSpace) {
                let size = 2 * batch.pageCount * Int(RP_PAGE_SIZE)
                guard size > self.parts.space.available ?? .max else { return }
            }
        #endif
        // More pages would halt the lane, and the database could not even be deleted.
        if self.state.withLock({ $0.checkpoint.isFailing }),
            self.pager.statistics.memory >= configuration.hardMemoryLimit
        {
            throw .noSpace("too many pages wait for \(self.path), which the node cannot write")
        }
        let (size, isLarge) = (batch.pageCount * Int(RP_PAGE_SIZE), batch.pageCount > configuration.memoryPages)
        do throws(SpaceLedger.Shortage) {
            try self.claim.withLock { claim throws(SpaceLedger.Shortage) in
                guard pages != claim.pages || isLarge else { return }
                claim.log = try self.parts.space.reserve(
                    file: self.path, size: pages * Int(RP_PAGE_SIZE), batchSize: size, isLarge: isLarge)
                claim.pages = pages
            }
        } catch {
            if !error.isOnOthers { configuration.lacksSpace() }
            throw .noSpace(error.text(for: "the transaction"))
        }
        // The others owe their files as much as this node does, and have no spill file yet.
        if isLarge, let shortage = configuration.shortageOnOthers(self.parts.space.promised + size) {
            throw .noSpace(shortage)
        }
    }

    /// Records that the log has accepted a part of a batch.
    func usedLog(_ size: Int, isLast: Bool) { self.claim.withLock { $0.log?.use(isLast ? .max : size) } }

    /// Reduces the claim to what the committed view needs, unless a batch may still be committed.
    func releaseUnusedSpace() {
        self.claim.withLock { claim in
            guard self.state.withLock({ $0.inFlight == 0 && $0.held == nil }) else { return }
            claim.log = nil
            self.record(self.exists ? Int(self.pager.statistics.pages) : 0, in: &claim)
        }
    }

    /// Records the size of the database in pages, whether or not the disk has the space.
    func recordSize(_ pages: Int) { self.claim.withLock { self.record(pages, in: &$0) } }

    private func record(_ pages: Int, in claim: inout SpaceClaim) {
        #if PlantedDefects
            if self.parts.configuration.defects.contains(.reservesNoSpace) { return }
        #endif
        guard exchange(&claim.pages, with: pages) != pages else { return }
        // The file of a deleted database disappears, so it would lack its page forever.
        self.parts.space.record(file: self.path, size: pages > 1 ? pages * Int(RP_PAGE_SIZE) : 0)
    }
}

extension Entry {
    /// Returns `true` if a command frees disk space, because it deletes a database, or has no pages and discards an
    /// unfinished batch. The pages of a command are at its end.
    package static func freesSpace(_ command: [UInt8]) -> Bool {
        let pageSize = Int(RP_PAGE_SIZE)
        guard command.count >= pageSize else { return true }
        return command.count < 2 * pageSize
            && command.withUnsafeBufferPointer { rp_header_is_blank($0.baseAddress! + $0.count - pageSize) }
    }
}
