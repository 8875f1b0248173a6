internal import Synchronization

/// The start of the SQL that a session runs or ran last. Any thread may read it.
struct StatementText: ~Copyable, Sendable {
    static let maximumSize = 1024

    private let bytes = Mutex<[UInt8]>([])

    /// Replaces the text. Only the first call allocates memory.
    func set(_ sql: UnsafeRawBufferPointer) {
        var count = min(sql.count, Self.maximumSize)
        // Do not cut a character, which has at most three continuation bytes.
        while count < sql.count, count > Self.maximumSize - 3, sql[count] & 0xc0 == 0x80 { count -= 1 }
        let start = UnsafeRawBufferPointer(rebasing: sql[..<count])
        self.bytes.withLock { bytes in
            bytes.removeAll(keepingCapacity: true)
            bytes.reserveCapacity(Self.maximumSize)
            bytes.append(contentsOf: start)
        }
    }

    /// The text, without the white space before it.
    var text: String {
        self.bytes.withLock { bytes in
            String(decoding: bytes.drop { $0 == 32 || (9...13).contains($0) }, as: UTF8.self)
        }
    }
}
