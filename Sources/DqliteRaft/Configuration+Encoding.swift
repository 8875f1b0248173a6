extension Configuration {
    /// The reason why bytes are not a valid configuration.
    package enum DecodingError: Error, Hashable, Sendable {
        /// The bytes end too early.
        case truncated
        /// The first byte is less than 2.
        case unknownFormat(UInt8)
        /// The cluster has a version that this program does not support.
        case newerVersion(ClusterVersion)
        /// The role of a server is not 0, 1, or 2.
        case unknownRole(UInt8)
        /// The flags of a server contain one that the version lacks.
        case invalidFlag(UInt8)
        /// An address is not UTF-8.
        case invalidAddress
        /// Two servers have the same ID, or a server has ID zero.
        case invalidID(NodeID)
    }

    /// The flags that a server can have: 1 if it awaits a vote, 2 if its role is automatic, and 4 if it has moved.
    private static func knownFlags(of version: ClusterVersion) -> UInt8 {
        version.rawValue >= 6 ? 7 : version.rawValue >= 3 ? 3 : 1
    }

    /// Returns the data of a configuration entry.
    ///
    /// It consists of the version, the time and the number of the cluster ID, the number of servers, and for each
    /// server its ID, its null-terminated address, its role, its directory, and its flags.
    /// Fields are not aligned. Zeros pad the data to a multiple of 8 bytes. The last moves follow, of the servers that
    /// have one.
    package func encoded() -> [UInt8] {
        var bytes: [UInt8] = [self.version.rawValue]
        Self.append(self.cluster?.created ?? 0, to: &bytes)
        Self.append(self.cluster?.number ?? 0, to: &bytes)
        Self.append(UInt64(self.servers.count), to: &bytes)
        var moves: [Move] = []
        for server in self.servers {
            Self.append(server.id.rawValue, to: &bytes)
            bytes.append(contentsOf: server.address.utf8.prefix { $0 != 0 })
            bytes.append(0)
            bytes.append(server.role.rawValue)
            Self.append(server.directory?.rawValue ?? 0, to: &bytes)
            var flags: UInt8 = (server.awaitsVote ? 1 : 0) | (server.isAutomatic ? 2 : 0)
            if server.lastMove != nil { flags |= 4 }
            flags &= Self.knownFlags(of: self.version)
            bytes.append(flags)
            if flags & 4 != 0, let move = server.lastMove { moves.append(move) }
        }
        bytes.append(contentsOf: repeatElement(0, count: (8 - bytes.count % 8) % 8))
        for move in moves { Self.append(move.rawValue, to: &bytes) }
        return bytes
    }

    /// Decodes the data of a configuration entry. The padding can have any value.
    package init(decoding bytes: some Collection<UInt8>) throws(DecodingError) {
        var rest = bytes[...]
        guard let format = rest.popFirst() else { throw .truncated }
        let version = ClusterVersion(rawValue: format)
        guard version >= .oldest else { throw .unknownFormat(format) }
        guard version <= .newestDecodable else { throw .newerVersion(version) }
        let cluster = ClusterID(created: try Self.popWord(from: &rest), number: try Self.popWord(from: &rest))
        let count = try Self.popWord(from: &rest)
        // A server takes at least 19 bytes. Check the count before allocating memory for the servers.
        guard count <= UInt64(rest.count / 19) else { throw .truncated }
        var servers: [Server] = []
        servers.reserveCapacity(Int(count))
        let knownFlags: UInt8 = Self.knownFlags(of: version)
        var moved: [Int] = []
        for _ in 0..<count {
            let id = NodeID(try Self.popWord(from: &rest))
            guard id.rawValue != 0, !servers.contains(where: { $0.id == id }) else { throw .invalidID(id) }
            guard let end = rest.firstIndex(of: 0) else { throw .truncated }
            guard let address = String(validating: rest[..<end], as: UTF8.self) else { throw .invalidAddress }
            rest = rest[rest.index(after: end)...]
            guard let number = rest.popFirst() else { throw .truncated }
            guard let role = Role(rawValue: number) else { throw .unknownRole(number) }
            let directory = try Self.popWord(from: &rest)
            guard let flag = rest.popFirst() else { throw .truncated }
            guard flag <= knownFlags else { throw .invalidFlag(flag) }
            var server = Server(
                id: id, address: address, role: role, directory: directory == 0 ? nil : DirectoryID(rawValue: directory)
            )
            server.awaitsVote = flag & 1 != 0
            server.isAutomatic = flag & 2 != 0
            if flag & 4 != 0 { moved.append(servers.count) }
            servers.append(server)
        }
        rest = rest.dropFirst((8 - (bytes.count - rest.count) % 8) % 8)
        for position in moved { servers[position].lastMove = Move(rawValue: try Self.popWord(from: &rest)) }
        self.init(cluster: cluster.number == 0 ? nil : cluster, servers: servers, version: version)
    }

    private static func append(_ word: UInt64, to bytes: inout [UInt8]) {
        for shift in stride(from: 0, to: 64, by: 8) { bytes.append(UInt8(truncatingIfNeeded: word >> UInt64(shift))) }
    }

    private static func popWord<Bytes: Collection<UInt8>>(
        from rest: inout Bytes
    ) throws(DecodingError) -> UInt64 where Bytes.SubSequence == Bytes {
        var word: UInt64 = 0
        for shift in stride(from: 0, to: 64, by: 8) {
            guard let byte = rest.popFirst() else { throw .truncated }
            word |= UInt64(byte) << UInt64(shift)
        }
        return word
    }
}
