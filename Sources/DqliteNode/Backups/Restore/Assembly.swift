import DqliteEngine
import DqliteProtocol
import DqliteRaft

/// Puts databases together from the objects of one moment. It goes from the newest round to the bases, so it reads each
/// object once, and writes each page once.
struct Assembly {
    /// The reason why a database cannot be restored.
    struct Failure: Error {
        var reason: String
        /// The number of the first round for which the reason holds.
        var since: UInt64
    }

    /// A database that is being put together.
    ///
    /// @unchecked: one task uses it, which waits for the thread that adds pages.
    final class Target: @unchecked Sendable {
        let entry: BackupEntry
        /// The file, or `nil` if the pages are only verified.
        let file: PartialFile?
        fileprivate(set) var failure: Failure?
        private var checksums: [UInt32]
        private var isWritten: [Bool]

        init(_ entry: BackupEntry, file: PartialFile?) {
            (self.entry, self.file) = (entry, file)
            self.checksums = Array(repeating: 0, count: Int(entry.pageCount))
            self.isWritten = Array(repeating: false, count: Int(entry.pageCount))
        }

        fileprivate var isIntact: Bool { PageChecksums(values: self.checksums).digest == self.entry.digest }

        /// Writes the pages of which no newer version was added. Blocks on disk I/O.
        fileprivate func add(_ positions: Range<Int>, of records: [UInt8]) throws {
            for position in positions {
                let number: UInt32 = records.integer(at: position * StoredObject.recordSize)
                let slot = Int(number) - 1
                guard self.isWritten.indices.contains(slot), !self.isWritten[slot] else { continue }
                let end = (position + 1) * StoredObject.recordSize
                try records[(end - StoredObject.pageSize)..<end].withUnsafeBytes { page in
                    try self.file?.write(page, at: slot * StoredObject.pageSize)
                    self.checksums[slot] = PageChecksums.checksum(of: page, number: number)
                }
                self.isWritten[slot] = true
            }
        }
    }

    let storage: any DqliteBackupStorage
    let history: History
    let targets: [Target]
    /// Receives the number of bytes that were read.
    var progress: (Int) -> Void = { _ in }

    /// Fills the targets. If an object is missing or damaged, only those that need it fail.
    func run() async throws {
        var wanted: [History.ID: [Target]] = [:]
        func follow(_ link: BackupLink, for target: Target) {
            if let id = link.id, link.index > target.entry.fullCopy.index { wanted[id, default: []].append(target) }
        }
        for target in self.targets {
            if target.entry.incompleteSince == 0 {
                follow(target.entry.changes, for: target)
            } else {
                target.failure = Failure(
                    reason: "the leader had not stored a whole copy of it yet, which a later moment may have",
                    since: target.entry.incompleteSince)
            }
        }
        while let id = wanted.keys.max(), let targets = wanted.removeValue(forKey: id) {
            guard let round = self.history.round(id) else {
                let name = self.history.name(ofMissing: id, in: "rounds")
                for target in targets { target.failure = Failure(reason: "\(name) is missing", since: id.number) }
                continue
            }
            for (target, link) in try await self.add(self.history.name(of: round), id, to: targets, since: id.number)
            where link.number < id.number {
                follow(link, for: target)
            }
        }
        for target in self.targets where target.failure == nil {
            let since = target.entry.fullCopySince
            if let id = target.entry.fullCopy.id {
                guard let parts = self.history.bases[id] else {
                    let name = self.history.name(ofMissing: id, in: "bases")
                    target.failure = Failure(reason: "\(name) is missing", since: since)
                    continue
                }
                _ = try await self.add(self.history.name(ofBase: id, parts: parts), id, to: [target], since: since)
            }
            guard target.failure == nil, !target.isIntact else { continue }
            target.failure = Failure(reason: "its pages do not match its digest", since: since)
        }
    }

    /// Adds the pages of an object. Returns the targets that have not failed, with the link to their earlier changes.
    private func add(_ name: String, _ id: History.ID, to targets: [Target], since: UInt64) async throws -> [(
        Target, BackupLink
    )] {
        var remaining = Dictionary(targets.map { (DatabaseKey($0.entry.name), $0) }) { first, _ in first }
        var done: [(Target, BackupLink)] = []
        var reason = "\(name) lacks its pages"
        do {
            let object = try await self.storage.object(name, id: id)
            var part: (number: Int, records: [UInt8]) = (-1, [])
            var end = 0
            for entry in object.content.databases {
                end += Int(entry.storedPages)
                guard let target = remaining.removeValue(forKey: DatabaseKey(entry.name)) else { continue }
                do {
                    try await self.add(end - Int(entry.storedPages)..<end, of: object, name, to: target, &part)
                    done.append((target, entry.earlierChanges))
                } catch let error as UnusableObject {
                    target.failure = Failure(reason: error.description, since: since)
                }
            }
        } catch let error as UnusableObject {
            reason = error.description
        }
        for target in remaining.values { target.failure = Failure(reason: reason, since: since) }
        return done
    }

    /// - Parameter part: The last part that was read.
    private func add(
        _ positions: Range<Int>, of object: StoredObject, _ name: String, to target: Target,
        _ part: inout (number: Int, records: [UInt8])
    ) async throws {
        let (size, parts) = (Int(object.content.pagesPerPart), object.content.partChecksums.count)
        var position = positions.lowerBound
        while position < positions.upperBound {
            try Task.checkCancellation()
            let number = min(position / size, parts)
            if part.number != number {
                part = (
                    number,
                    number == parts ? object.rest : try await self.storage.part(number, of: name, object.content)
                )
                self.progress(part.records.count)
            }
            let end = number == parts ? positions.upperBound : min(positions.upperBound, (number + 1) * size)
            let range = position - number * size..<end - number * size
            try await DqliteNode.blocking { [records = part.records] in try target.add(range, of: records) }
            position = end
        }
    }
}
