/// An entry of the replicated log.
@usableFromInline
package struct Entry: Hashable, Sendable {
    /// The type of an entry's data. The raw values are those of dqlite's Raft.
    @usableFromInline
    package struct Kind: RawRepresentable, Hashable, Sendable {
        @usableFromInline package var rawValue: UInt8

        @inlinable package init(rawValue: UInt8) { self.rawValue = rawValue }

        /// A command for the databases.
        @inlinable package static var command: Self { Self(rawValue: 1) }
        /// An entry without effect, which a new leader appends.
        @inlinable package static var barrier: Self { Self(rawValue: 2) }
        /// A cluster configuration.
        @inlinable package static var configuration: Self { Self(rawValue: 3) }
    }

    /// The position of the entry in the log.
    @usableFromInline package var index: LogIndex
    /// The term of the leader that created the entry.
    @usableFromInline package var term: Term
    /// The type of `data`.
    @usableFromInline package var kind: Kind
    /// The entry's data. The network, the log, and the databases share this buffer without copying it.
    @usableFromInline package var data: [UInt8]

    @inlinable
    package init(index: LogIndex, term: Term, kind: Kind = .command, data: [UInt8]) {
        self.index = index
        self.term = term
        self.kind = kind
        self.data = data
    }
}

extension Entry {
    /// A nonzero checksum of the data. Leaders send this checksum, so that followers can detect an entry that has the
    /// same index and term as the leader's, but other data. The checksum does not protect against attacks.
    package var checksum: UInt64 {
        let hash = self.data.withUnsafeBytes { bytes in
            var hash: UInt64 = 0xcbf2_9ce4_8422_2325
            var offset = 0
            while offset < bytes.count {
                var word: UInt64 = 0
                if offset + 8 <= bytes.count {
                    word = UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
                } else {
                    for byte in bytes[offset...].reversed() { word = word << 8 | UInt64(byte) }
                }
                hash = (hash ^ word) &* 0x100_0000_01b3
                hash ^= hash >> 32
                offset += 8
            }
            return hash
        }
        return max(1, hash)
    }
}
