import DqliteProtocol
import DqliteRaft

/// The reason why a stored object is of no use. Repeating the request would not help.
struct UnusableObject: Error, CustomStringConvertible {
    var description: String
}

/// Reads and verifies objects. The methods throw ``UnusableObject`` if one is missing or damaged.
extension DqliteBackupStorage {
    /// Reads the list of a round. Returns `nil` if it is missing or damaged.
    func content(of round: History.Round, in history: History) async throws -> BackupObject? {
        do {
            return try await self.start(of: history.name(of: round), id: round.id).content
        } catch is UnusableObject {
            return nil
        }
    }

    /// Follows the rounds that have the pages of some databases, with a request for each.
    ///
    /// - Returns: These rounds, and the databases that need one that is missing or unreadable.
    func chains(of entries: [BackupEntry], in history: History) async throws -> (
        rounds: Set<History.ID>, broken: [BackupEntry]
    ) {
        var wanted: [History.ID: [BackupEntry]] = [:]
        var (rounds, broken): (Set<History.ID>, [BackupEntry]) = ([], [])
        for entry in entries { if let id = entry.needs(entry.changes) { wanted[id, default: []].append(entry) } }
        while let id = wanted.keys.max(), let entries = wanted.removeValue(forKey: id) {
            rounds.insert(id)
            guard let round = history.round(id), !history.lackParts.rounds.contains(round),
                let stored = try await self.content(of: round, in: history)?.databases.byKey
            else {
                broken += entries
                continue
            }
            for entry in entries {
                guard let link = stored[DatabaseKey(entry.name)]?.earlierChanges, link.number < id.number,
                    let earlier = entry.needs(link)
                else { continue }
                wanted[earlier, default: []].append(entry)
            }
        }
        return (rounds, broken)
    }

    /// Returns the databases of which an object is missing. It sends requests only if the rounds have gaps.
    func losses(among entries: [BackupEntry], in history: History) async throws -> [BackupEntry] {
        let doubtful = entries.filter { history.hasBase(of: $0) && !history.hasAllRounds(of: $0) }
        return try await entries.filter { !history.hasBase(of: $0) } + self.chains(of: doubtful, in: history).broken
    }

    /// Reads a round or a base.
    func object(_ name: String, id: History.ID) async throws -> StoredObject {
        try await self.read(name) { bytes in
            do throws(StoredObject.Failure) {
                let object = try StoredObject(bytes: bytes)
                return object.content.link.id == id ? object : nil
            } catch {
                guard case .newer(let format) = error else { return nil }
                throw DqliteNodeError(.backup, "\(name) has format \(format), which needs a newer version of dqlite")
            }
        }
    }

    /// Reads a round or a base without its pages, if its list can be verified without them.
    ///
    /// - Parameter size: The likely size of the list. A larger one needs a second request.
    func start(of name: String, id: History.ID, size: Int = 1024) async throws -> StoredObject {
        var bytes = try await self.range(0..<size, of: name)
        if let end = StoredObject.endOfList(in: bytes), end > bytes.count {
            bytes += try await self.range(bytes.count..<end, of: name)
        }
        if let object = StoredObject(start: bytes), object.content.link.id == id { return object }
        return try await self.object(name, id: id)
    }

    /// Reads bytes that the caller has to verify.
    func range(_ range: Range<Int>, of name: String) async throws -> [UInt8] {
        guard let bytes = try await self.get(name, range: range) else {
            throw UnusableObject(description: "\(name) is missing")
        }
        return bytes
    }

    func part(_ part: Int, of name: String, _ object: StoredObject) async throws -> [UInt8] {
        try await self.read(History.name(ofPart: part, of: name)) { bytes in
            bytes.count == object.partSizes[part]
                && StoredObject.checksum(of: bytes) == object.content.partChecksums[part] ? bytes : nil
        }
    }

    /// A response can break off, so an object is damaged only if two responses in a row have the same wrong bytes.
    private func read<Value>(_ name: String, verify: ([UInt8]) throws -> Value?) async throws -> Value {
        var last: [UInt8]?
        for _ in 0..<4 {
            guard let bytes = try await self.get(name) else { throw UnusableObject(description: "\(name) is missing") }
            if let value = try verify(bytes) { return value }
            guard bytes != last else { throw UnusableObject(description: "\(name) is damaged") }
            last = bytes
        }
        throw DqliteNodeError(.backup, "the storage returns other bytes for \(name) each time")
    }
}

extension BackupEntry {
    /// Returns the round to which a link leads, or `nil` if there is none or the base has its changes.
    func needs(_ link: BackupLink) -> History.ID? { link.index > self.fullCopy.index ? link.id : nil }
}

extension [BackupEntry] {
    var byKey: [DatabaseKey: BackupEntry] { Dictionary(self.map { (DatabaseKey($0.name), $0) }) { first, _ in first } }

    var digests: [DatabaseKey: UInt64] { self.byKey.mapValues(\.digest) }
}
