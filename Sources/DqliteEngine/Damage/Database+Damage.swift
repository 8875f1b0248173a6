internal import CReplicaPager
internal import DqliteProtocol
internal import DqliteRaft
internal import Synchronization

/// Turns what the pager has found into reports and errors.
extension Database {
    /// Throws the error for requests if the pager has found damage. The database must be open.
    func checkDamage() throws(EngineError) {
        if let error = self.error(for: self.pager.damage) { throw error }
    }

    var isDamaged: Bool { self.pager.damage.kind != RP_DAMAGE_NONE }

    private func error(for damage: rp_damage) -> EngineError? {
        let reason: String
        switch damage.kind {
        case RP_DAMAGE_NONE: return nil
        case RP_DAMAGE_CHECKSUM: reason = "page \(damage.page) does not match its checksum"
        case RP_DAMAGE_READ: reason = "page \(damage.page) is missing or cannot be read"
        default: reason = "its content is not what this node has written"
        }
        return self.setDamaged("the file \(self.path) is damaged: \(reason)")
    }

    /// Stops serving and changing the database.
    ///
    /// - Returns: The error for requests.
    @discardableResult
    func setDamaged(_ problem: String) -> EngineError {
        let error = self.parts.damaged.record(DatabaseKey(self.name), problem)
        self.pager.ifOpen { rp_set_damaged($0) }
        self.state.withLock { $0.checkpoint.stop() }
        self.lane.wake()
        self.notifyWatchersOfDamage()
        return error
    }

    /// The number of pages in the file, or zero if there is no file.
    var storedPages: Int { Int(self.pager.ifOpen { rp_stored_pages($0) } ?? 0) }

    /// Reads and verifies pages of the file while checkpoints continue. May wait for the disk.
    ///
    /// - Parameter pages: The positions of the pages. The first page is at position 0.
    func readStored(_ pages: Range<Int>) throws(EngineError) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: pages.count * Int(RP_PAGE_SIZE))
        let damage = self.pager.ifOpen { handle in
            rp_read_stored(handle, UInt32(pages.lowerBound + 1), UInt32(pages.count), &bytes)
            return rp_get_damage(handle)
        }
        guard let damage else { throw EngineError(code: FailureCode.cannotOpen, message: "the engine is closed") }
        if let error = self.error(for: damage) { throw error }
        return bytes
    }

    /// Reports it if the open file has lost its name, so that the next start would not find it.
    func checkName() {
        guard self.pager.ifOpen({ rp_is_displaced($0) }) == true else { return }
        if self.parts.replicator.hasOtherCopies {
            self.setDamaged("the file \(self.path) is damaged: it was removed or replaced")
        } else if self.state.withLock({ !exchange(&$0.checkpoint.isFileRemoved, with: true) }) {
            // Continue, because stopping would discard the only copy.
            self.parts.events(.fileRemoved(path: self.path))
        }
    }
}
