import DqliteEngine
import DqliteProtocol
import DqliteRaft

/// Puts databases together from the objects of one moment. It goes from the newest round to the bases, so it writes
/// each page once.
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
        /// Receives each version of each page, if the database is wanted at earlier moments too.
        let versions: PageVersions?
        fileprivate(set) var failure: Failure?
        private var pages: PageTally

        init(_ entry: BackupEntry, file: PartialFile?, versions: PageVersions? = nil) {
            self.entry = entry
            self.versions = versions
            self.file = file
            self.pages = PageTally(pageCount: entry.pageCount)
        }

        fileprivate var isIntact: Bool { self.pages.digest == self.entry.digest }

        fileprivate func fail(_ reason: String, since: UInt64) {
            self.failure = self.failure ?? Failure(reason: reason, since: since)
        }

        fileprivate func reset() {
            self.failure = nil
            self.versions?.removeAll()
            self.pages = PageTally(pageCount: self.entry.pageCount)
        }

        /// Writes the pages of which no newer version was added. Blocks on disk I/O.
        ///
        /// - Parameter round: The number of the round that has the pages, or zero for a base.
        fileprivate func add(_ records: [UInt8], from round: UInt64) throws {
            for position in 0..<records.count / StoredObject.recordSize {
                let number: UInt32 = records.integer(at: position * StoredObject.recordSize)
                let end = (position + 1) * StoredObject.recordSize
                try records[(end - StoredObject.pageSize)..<end].withUnsafeBytes { page in
                    try self.versions?.add(page, number: number, from: round)
                    guard self.pages.add(page, number: number) else { return }
                    try self.file?.write(page, at: (Int(number) - 1) * StoredObject.pageSize)
                }
            }
        }
    }

    /// The wanted pages in a part of an object, or in the object itself.
    private struct Piece: Sendable {
        var name: String
        var object: StoredObject
        /// The position of the part. The pages in the object itself count as the last one.
        var part: Int
        /// The block of each target, in order.
        var shares: [(target: Target, block: PageBlock)]
        /// The number of the first round that needs the piece.
        var since: UInt64
        var isOfBase = false

        var isPart: Bool { self.part < self.object.content.partChecksums.count }
        /// The name under which the storage has the piece.
        var source: String { self.isPart ? History.name(ofPart: self.part, of: self.name) : self.name }
    }

    /// The number of objects that are read at once. Each can have 8 MiB.
    private static let width = 4

    let storage: any DqliteBackupStorage
    let history: History
    let targets: [Target]
    /// If the rounds have other databases too: the likely size of their lists. Only these lists and the pages of the
    /// targets are then read, and the digests stand in for the checksums of the objects.
    var listSize: Int?
    /// Receives the size of the pages that were read.
    var progress: (Int) -> Void = { _ in }

    /// Fills the targets. If an object is missing or damaged, only those that need it fail.
    func run() async throws {
        for target in self.targets where target.entry.incompleteSince != 0 {
            target.fail(
                "the leader had not stored a whole copy of it yet, which a later restore point may have",
                since: target.entry.incompleteSince)
        }
        try await self.addRounds()
        try await self.addBases()
        for target in self.targets where !target.isIntact {
            target.fail("its pages do not match its digest", since: target.entry.fullCopySince)
        }
        let failed = self.targets.filter { $0.failure != nil }
        guard self.listSize != nil, !failed.isEmpty else { return }
        // Only the checksums of whole objects tell which one is damaged.
        for target in failed { target.reset() }
        try await Self(
            storage: self.storage, history: self.history, targets: failed, progress: self.progress
        ).run()
    }

    private func addRounds() async throws {
        var wanted: [History.ID: [Target]] = [:]
        func follow(_ link: BackupLink, for target: Target) {
            if let id = target.entry.needs(link) { wanted[id, default: []].append(target) }
        }
        for target in self.targets where target.failure == nil { follow(target.entry.changes, for: target) }
        let oldest = self.targets.map(\.entry.changesSince).filter { $0 > 0 }.min() ?? 1
        var (objects, pieces) = ([History.ID: Result<StoredObject, UnusableObject>](), [Piece]())
        var last: UInt64 = 0
        while let id = wanted.keys.max(), let targets = wanted.removeValue(forKey: id) {
            guard let round = self.history.round(id) else {
                let name = self.history.name(ofMissing: id, in: "rounds")
                for target in targets { target.fail("\(name) is missing", since: id.number) }
                continue
            }
            if objects[id] == nil {
                // Only a round tells which one comes before it. But a database that is busy has usually been so before.
                let count = id.number + 1 == last ? Self.width - 1 : 0
                let earlier = stride(from: id.number - 1, through: oldest, by: -1).prefix(count)
                let rounds = [round] + earlier.compactMap(self.history.round(numbered:))
                let results = try await self.read(rounds.map { (self.history.name(of: $0), $0.id) }, self.listSize)
                objects = Dictionary(uniqueKeysWithValues: zip(rounds.map(\.id), results))
            }
            last = id.number
            guard let object = objects.removeValue(forKey: id) else { continue }
            let links = self.plan(object, self.history.name(of: round), for: targets, since: id.number, in: &pieces)
            for (target, link) in links where link.number < id.number { follow(link, for: target) }
            if pieces.count >= Self.width { try await self.add(exchange(&pieces, with: [])) }
        }
        try await self.add(pieces)
    }

    private func addBases() async throws {
        var bases: [(name: String, id: History.ID, target: Target)] = []
        for target in self.targets where target.failure == nil {
            guard let id = target.entry.fullCopy.id else { continue }
            if let parts = self.history.bases[id] {
                bases.append((self.history.name(ofBase: id, parts: parts), id, target))
            } else {
                let name = self.history.name(ofMissing: id, in: "bases")
                target.fail("\(name) is missing", since: target.entry.fullCopySince)
            }
        }
        for first in stride(from: 0, to: bases.count, by: Self.width) {
            let group = bases[first...].prefix(Self.width)
            var pieces: [Piece] = []
            for (base, object) in zip(group, try await self.read(group.map { ($0.name, $0.id) }, nil)) {
                self.plan(object, base.name, for: [base.target], since: base.target.entry.fullCopySince, in: &pieces)
            }
            for position in pieces.indices { pieces[position].isOfBase = true }
            try await self.add(pieces)
        }
    }

    /// Appends the pieces of an object. Returns the targets that it has, with the link to their earlier changes.
    @discardableResult
    private func plan(
        _ result: Result<StoredObject, UnusableObject>, _ name: String, for targets: [Target], since: UInt64,
        in pieces: inout [Piece]
    ) -> [(Target, BackupLink)] {
        var remaining = Dictionary(targets.map { (DatabaseKey($0.entry.name), $0) }) { first, _ in first }
        var links: [(Target, BackupLink)] = []
        switch result {
        case .failure(let error): for target in targets { target.fail(error.description, since: since) }
        case .success(let object):
            var wanted: [Int: Target] = [:]
            for (position, entry) in object.content.databases.enumerated() {
                guard let target = remaining.removeValue(forKey: DatabaseKey(entry.name)) else { continue }
                links.append((target, entry.earlierChanges))
                wanted[position] = target
            }
            for block in object.blocks {
                guard let target = wanted[block.database] else { continue }
                if pieces.last?.name != name || pieces.last?.part != block.part {
                    pieces.append(Piece(name: name, object: object, part: block.part, shares: [], since: since))
                }
                pieces[pieces.count - 1].shares.append((target, block))
            }
            for target in remaining.values { target.fail("\(name) lacks its pages", since: since) }
        }
        return links
    }

    /// Adds the pages of some pieces, the newest first.
    private func add(_ pieces: [Piece]) async throws {
        for first in stride(from: 0, to: pieces.count, by: Self.width) {
            let group = Array(pieces[first...].prefix(Self.width))
            let results = try await Self.concurrently(group) { [storage] in try await Self.bytes(of: $0, storage) }
            for (piece, result) in zip(group, results) {
                switch result {
                case .failure(let error):
                    for share in piece.shares { share.target.fail(error.description, since: piece.since) }
                case .success(let (start, bytes)):
                    self.progress(piece.shares.reduce(0) { $0 + $1.block.size })
                    try await blocking {
                        for (target, block) in piece.shares {
                            if let records = try block.records(in: bytes, from: start) {
                                try target.add(records, from: piece.isOfBase ? 0 : piece.since)
                            } else {
                                target.fail("\(piece.source) is damaged", since: piece.since)
                            }
                        }
                    }
                }
            }
        }
    }

    /// Returns stored bytes that include the blocks of a piece, and their position in the part.
    private static func bytes(of piece: Piece, _ storage: any DqliteBackupStorage) async throws -> (Int, [UInt8]) {
        if let rest = piece.object.rest {
            return (0, piece.isPart ? try await storage.part(piece.part, of: piece.name, piece.object) : rest)
        }
        let offset: Int = piece.isPart ? 0 : piece.object.offset
        let (start, end) = (piece.shares[0].block.range.lowerBound, piece.shares.last?.block.range.upperBound ?? 0)
        let bytes = try await storage.range(offset + start..<offset + end, of: piece.source)
        guard bytes.count == end - start else { throw UnusableObject(description: "\(piece.source) is damaged") }
        return (start, bytes)
    }

    private func read(_ objects: [(name: String, id: History.ID)], _ listSize: Int?) async throws
        -> [Result<StoredObject, UnusableObject>]
    {
        try await Self.concurrently(objects) { [storage] object in
            guard let listSize else { return try await storage.object(object.name, id: object.id) }
            return try await storage.start(of: object.name, id: object.id, size: listSize)
        }
    }

    private static func concurrently<Item: Sendable, Value: Sendable>(
        _ items: [Item], _ read: @escaping @Sendable (Item) async throws -> Value
    ) async throws -> [Result<Value, UnusableObject>] {
        try Task.checkCancellation()
        return try await withThrowingTaskGroup(of: (Int, Result<Value, UnusableObject>).self) { group in
            for (position, item) in items.enumerated() {
                group.addTask {
                    do {
                        return (position, .success(try await read(item)))
                    } catch let error as UnusableObject {
                        return (position, .failure(error))
                    }
                }
            }
            var results: [(Int, Result<Value, UnusableObject>)] = []
            for try await result in group { results.append(result) }
            return results.sorted { $0.0 < $1.0 }.map(\.1)
        }
    }
}
