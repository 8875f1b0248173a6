internal import DqliteFiles
internal import DqliteProtocol
package import DqliteRaft
internal import Synchronization

/// Finds damaged files, and describes the databases for comparisons with other nodes (rule 44).
extension Engine {
    /// The position of a scan, which reads all pages of all files.
    package struct Scan: Sendable {
        /// The databases that are left, or `nil` before the first step. The last one is being read.
        fileprivate var keys: [DatabaseKey]?
        fileprivate var page = 0
        package fileprivate(set) var pagesRead = 0

        package init() {}

        package var isComplete: Bool { self.keys?.isEmpty == true }
    }

    /// The problem of each damaged database.
    package var damage: [DatabaseKey: String] { self.parts.damaged.problems }

    /// Verifies up to `count` more pages of one file, and returns the new position. May wait for the disk. Damage
    /// causes an event.
    package func advanced(_ position: Scan, pages count: Int) -> Scan {
        var scan = position
        scan.keys = scan.keys ?? self.state.withLock { $0.keys.sorted(by: >) }
        guard let key = scan.keys?.last else { return scan }
        if let database = try? self.beginUse(of: key) {
            defer { self.endUse(of: database) }
            if scan.page == 0 { database.checkName() }
            let pages = scan.page..<max(scan.page, min(scan.page + count, database.storedPages))
            scan.page += count
            scan.pagesRead += pages.count
            if (try? database.readStored(pages)) != nil, pages.count == count { return scan }
        }
        scan.keys?.removeLast()
        scan.page = 0
        return scan
    }

    /// Returns the digests of the databases after all entries up to `index`, which must be applied. Leaves out empty
    /// and damaged databases. Returns `nil` if the engine does not know that state, or has not recovered yet.
    package func digests(at index: LogIndex) -> [DatabaseKey: UInt64]? {
        self.state.withLock { state in
            let damage = self.damage
            guard !state.isRecovering, state.closeReason == nil, index >= state.oldestKnownIndex else { return nil }
            var digests: [DatabaseKey: UInt64] = [:]
            for key in state.keys where damage[key] == nil {
                guard let digest = state.digest(of: key, at: index) else { return nil }
                if digest != DigestHistory.blank { digests[key] = digest }
            }
            return digests
        }
    }

    /// Returns the digest of a database after all entries up to `index`, which must be applied. Returns `nil` if it is
    /// not known, or if the database is damaged or was empty.
    package func digest(of key: DatabaseKey, at index: LogIndex) -> UInt64? {
        let digest = self.state.withLock { self.damage[key] == nil ? $0.digest(of: key, at: index) : nil }
        return digest == DigestHistory.blank ? nil : digest
    }

    /// Stops serving and changing a database, because it differs from the other copies.
    package func reject(_ key: DatabaseKey, because problem: String) {
        self.parts.damaged.record(key, problem)
        self.state.withLock { $0.databases[key]?.database }?.setDamaged(problem)
    }

    /// Opens each file once. If its checksums are missing, this reads the whole file, which must not happen later on a
    /// client's thread. Records the digests of files that an earlier release or an import has written.
    ///
    /// - Throws: SQLITE_CORRUPT if a file is damaged, no other node has a copy, and no recovery has accepted that.
    func checkFiles() throws(EngineError) {
        let checkpoints = self.state.withLock { $0.checkpoints }
        if let directory = self.configuration.checksumDirectory {
            // Errors do no harm, because these files are only a cache.
            try? Files.makeDirectory(directory)
            for key in (try? Self.files(in: directory)) ?? [] where checkpoints[key] == nil {
                try? Files.remove("\(directory)/\(key)")
            }
        }
        for (key, recorded) in checkpoints.sorted(by: { $0.key < $1.key }) {
            let progress = self.state.withLock { state in
                _ = try? self.database(named: key.name, &state)
                if recorded.intent == recorded.done { _ = Self.closeIfComplete(key, &state) }
                Self.forgetUnused(key, &state)
                return state.progress(of: key)
            }
            guard let progress, progress.digest != recorded.digest else { continue }
            // If the disk is full, the next start tries again.
            try? self.parts.replicator.endCheckpoint(
                of: key.name, at: progress.done, needsFile: progress.needsFile, digest: progress.digest)
        }
        let problems = self.damage.filter { key, _ in
            // No file that an operator could put back would restore a lost database.
            checkpoints[key]?.isLost != true
                && self.configuration.acceptedDamage[key] != checkpoints[key]?.done ?? .zero
        }.values
        guard let problem = problems.min(), !self.parts.replicator.hasOtherCopies else { return }
        _ = self.closeDatabases()
        throw EngineError(code: FailureCode.corrupt, message: problem)
    }
}

extension Engine.State {
    fileprivate func digest(of key: DatabaseKey, at index: LogIndex) -> UInt64? {
        var digest: UInt64?
        if let open = self.databases[key] {
            digest = open.database.state.withLock { $0.digests.digest(at: index) }
        } else if let progress = self.checkpoints[key], progress.intent <= index {
            digest = progress.needsFile ? progress.digest : DigestHistory.blank
        }
        return digest == 0 ? nil : digest
    }
}
