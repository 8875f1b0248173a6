import DqliteProtocol

/// The reason why a stored object is of no use. Repeating the request would not help.
struct UnusableObject: Error, CustomStringConvertible {
    var description: String
}

/// Reads and verifies objects. The methods throw ``UnusableObject`` if one is missing or damaged.
extension DqliteBackupStorage {
    func history(of cluster: String) async throws -> History {
        History(cluster: cluster, names: try await self.list(prefix: History(cluster: cluster).folder))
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

    func part(_ part: Int, of object: String, _ content: BackupObject) async throws -> [UInt8] {
        try await self.read(History.name(ofPart: part, of: object)) { bytes in
            bytes.count == Int(content.pagesPerPart) * StoredObject.recordSize
                && StoredObject.checksum(of: bytes) == content.partChecksums[part] ? bytes : nil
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
